package main

import (
	"encoding/binary"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// versions are the newest ones without tagged fields in the header of an answer.
var versions = map[kmsg.Key]int16{
	kmsg.ApiVersions: 3, kmsg.CreateTopics: 4, kmsg.InitProducerID: 1, kmsg.ListOffsets: 5, kmsg.Metadata: 8, kmsg.Produce: 8,
}

// broker is node 0, and leads all partitions. It only counts their records.
type broker struct {
	address *net.TCPAddr

	mu   sync.Mutex
	ends map[string][]int64 // the next offsets, by topic and partition
}

func (b *broker) respond(request kmsg.Request) kmsg.Response {
	b.mu.Lock()
	defer b.mu.Unlock()
	response := request.ResponseKind()
	switch r := response.(type) {
	case *kmsg.ProduceResponse:
		for _, t := range request.(*kmsg.ProduceRequest).Topics {
			r.Topics = append(r.Topics, b.count(t))
		}
	case *kmsg.ApiVersionsResponse:
		for key, version := range versions {
			r.ApiKeys = append(r.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: version})
		}
	case *kmsg.InitProducerIDResponse:
		r.ProducerID = 1
	case *kmsg.CreateTopicsResponse:
		for _, t := range request.(*kmsg.CreateTopicsRequest).Topics {
			b.ends[t.Topic] = make([]int64, t.NumPartitions)
			r.Topics = append(r.Topics, kmsg.CreateTopicsResponseTopic{Topic: t.Topic})
		}
	case *kmsg.MetadataResponse:
		r.ControllerID = 0
		r.Brokers = []kmsg.MetadataResponseBroker{{Host: b.address.IP.String(), Port: int32(b.address.Port)}}
		for _, t := range request.(*kmsg.MetadataRequest).Topics {
			r.Topics = append(r.Topics, b.describe(*t.Topic))
		}
	case *kmsg.ListOffsetsResponse:
		for _, t := range request.(*kmsg.ListOffsetsRequest).Topics {
			r.Topics = append(r.Topics, b.listEnds(t.Topic))
		}
	}
	return response
}

func (b *broker) count(t kmsg.ProduceRequestTopic) kmsg.ProduceResponseTopic {
	const atCount = 57 // in a batch
	ends := b.ends[t.Topic]
	results := make([]kmsg.ProduceResponseTopicPartition, len(t.Partitions))
	for i, p := range t.Partitions {
		results[i].Default()
		results[i].Partition = p.Partition
		results[i].BaseOffset = ends[p.Partition]
		ends[p.Partition] += int64(binary.BigEndian.Uint32(p.Records[atCount:]))
	}
	return kmsg.ProduceResponseTopic{Topic: t.Topic, Partitions: results}
}

func (b *broker) describe(topic string) kmsg.MetadataResponseTopic {
	t := kmsg.MetadataResponseTopic{Topic: &topic}
	for n := range b.ends[topic] {
		t.Partitions = append(t.Partitions, kmsg.MetadataResponseTopicPartition{Partition: int32(n)})
	}
	return t
}

func (b *broker) listEnds(topic string) kmsg.ListOffsetsResponseTopic {
	t := kmsg.ListOffsetsResponseTopic{Topic: topic}
	for n, end := range b.ends[topic] {
		t.Partitions = append(t.Partitions, kmsg.ListOffsetsResponseTopicPartition{Partition: int32(n), Offset: end})
	}
	return t
}
