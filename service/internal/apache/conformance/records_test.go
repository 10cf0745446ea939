package conformance

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const appendTime, transactional, control = 1 << 3, 1 << 4, 1 << 5 // attributes of a batch

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)

	// yesterday is the first timestamp of records. Kafka would begin a segment for those a week apart.
	yesterday = started.Add(-24*time.Hour).UnixMilli() / 1e6 * 1e6

	compressors = func() (all []kgo.Compressor) {
		for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()} {
			c, _ := kgo.DefaultCompressor(codec)
			all = append(all, c)
		}
		return all
	}()
)

// stream is the batches of one producer in one partition.
type stream struct {
	partition
	producer int64
}

// sequence is the last batch that a stream has appended.
type sequence struct {
	epoch int16
	next  int32
	bytes []byte
}

func (e *episode) record(n int32) (r kmsg.Record) {
	r.OffsetDelta, r.TimestampDelta64 = n, e.Int64N(50)*int64(min(n, 1))
	r.Key, r.Value = pick(e, []byte("k"), []byte("l"), []byte{}), pick(e, []byte("tea"), []byte{0xff, 0}, []byte{}, nil)
	if e.IntN(4) == 0 {
		r.Headers = []kmsg.Header{{Key: pick(e, "h", ""), Value: pick(e, []byte("v"), nil)}, {Key: "h"}}
	}
	if e.odd(40) {
		e.trait("keyless")
		r.Key = nil
	} else if e.odd(20) { // above the lowest max.message.bytes, unless it is compressed
		r.Value = bytes.Repeat([]byte("a"), 5000)
	}
	return r
}

// damages lacks a batch that is null, since Kafka never answers that.
var damages = strings.Fields(`checksum magic count empty delta offsets base codec garbage tail short two control transactional
	stamp maxtime future epoch sequence zero`)

// batch returns a batch for a partition, which may be damaged.
func (e *episode) batch(at partition, damage string) []byte {
	codec := e.IntN(len(compressors))
	b := kmsg.RecordBatch{Magic: 2, Attributes: int16(codec), NumRecords: 1 + e.Int32N(3), PartitionLeaderEpoch: pick[int32](e, -1, 0, 5),
		FirstTimestamp: yesterday + e.Int64N(1000), ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1}
	if e.coin() && damage != "plain" {
		b.ProducerID = pick(e, e.producers...)
		last := e.sequences[stream{at, b.ProducerID}]
		if e.trait("idempotent"); e.refused[stream{at, b.ProducerID}] {
			e.trait("refused")
		}
		if last.bytes != nil && damage == "" && e.IntN(5) == 0 {
			return last.bytes
		}
		if last.bytes == nil && e.refused[stream{at, b.ProducerID}] {
			last.next = 3
		}
		b.ProducerEpoch, b.FirstSequence = mostly(e, last.epoch, last.epoch+1, max(last.epoch-1, 0)), mostly(e, last.next, 0, 0, last.next+1, max(last.next-1, 0))
		if b.FirstSequence > 0 && b.ProducerEpoch > 0 {
			e.trait("bumped")
		}
	}
	if damage == "future" {
		b.FirstTimestamp += 3 * 24 * time.Hour.Milliseconds()
	} else if damage == "empty" {
		b.NumRecords = 0
	}
	for n := range b.NumRecords {
		r := e.record(n)
		if damage == "offsets" {
			r.OffsetDelta += 2
		}
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		b.Records, b.MaxTimestamp = r.AppendTo(b.Records), max(b.MaxTimestamp, b.FirstTimestamp+r.TimestampDelta64)
	}
	if b.LastOffsetDelta = b.NumRecords - 1; damage == "tail" {
		b.Records = append(b.Records, 0)
	}
	if codec > 0 {
		b.Records, _ = compressors[codec].Compress(new(bytes.Buffer), b.Records)
	}
	return e.seal(b, damage)
}

func (e *episode) seal(b kmsg.RecordBatch, damage string) []byte {
	switch damage {
	case "magic":
		b.Magic = pick[int8](e, 1, 3)
	case "count":
		b.NumRecords, b.LastOffsetDelta = b.NumRecords+1, b.LastOffsetDelta+1
	case "delta":
		b.LastOffsetDelta++
	case "base":
		b.FirstOffset = 5
	case "codec":
		b.Attributes |= 7
	case "garbage":
		b.Records = bytes.Repeat([]byte{0x7f}, 20)
	case "control":
		b.Attributes |= control
	case "transactional":
		b.Attributes |= transactional
	case "stamp":
		b.Attributes |= appendTime
	case "maxtime":
		e.history["maxtime"] = true
		b.MaxTimestamp += pick[int64](e, -100, 100)
	case "epoch":
		b.ProducerID, b.ProducerEpoch, b.FirstSequence = 9, -1, 0
	case "zero":
		b.ProducerID, b.ProducerEpoch, b.FirstSequence = 0, 0, 0
	case "sequence":
		b.ProducerID, b.ProducerEpoch, b.FirstSequence = 9, 0, -1
	}
	b.Length = int32(49 + len(b.Records))
	sealed := b.AppendTo(nil)
	binary.BigEndian.PutUint32(sealed[17:], crc32.Checksum(sealed[21:], castagnoli))
	switch damage {
	case "checksum":
		sealed[17]++
	case "short":
		return sealed[:pick(e, 0, 10, 30, len(sealed)-1)]
	case "two":
		return append(sealed, sealed...)
	}
	return sealed
}

func (e *episode) produce(v int16) {
	if v < 3 && !e.odd(5) {
		v = 3
	}
	if e.IntN(20) == 0 {
		e.produceSilently(v)
		return
	}
	sent, damage := map[partition][]byte{}, ""
	if e.odd(3) {
		damage = pick(e, damages...)
		e.trait(damage)
	}
	req := &kmsg.ProduceRequest{Version: v, Acks: mostly(e, pick[int16](e, -1, 1), -1, 1, 2), TimeoutMillis: timeout}
	if e.odd(200) {
		e.trait("transaction")
		req.TransactionID = new(e.prefix)
	}
	req.Topics = some(e, func() kmsg.ProduceRequestTopic {
		topic := strings.Replace(e.topic(), wild, "a", 1)
		return kmsg.ProduceRequestTopic{Topic: topic, TopicID: e.id(topic), Partitions: some(e, func() kmsg.ProduceRequestTopicPartition {
			at := partition{topic, e.partition(topic)}
			return kmsg.ProduceRequestTopicPartition{Partition: at.n, Records: e.batch(at, damage)}
		})}
	})
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			sent[partition{t.Topic, p.Partition}] = p.Records
		}
	}
	for _, t := range e.send(req).(*kmsg.ProduceResponse).Topics {
		for _, p := range t.Partitions {
			at, b := partition{t.Topic, p.Partition}, new(kmsg.RecordBatch)
			if b.ReadFrom(sent[at]); p.ErrorCode != 0 { // a short batch still has its producer
				e.refused[stream{at, b.ProducerID}] = true
			} else {
				e.ends[at] = max(e.ends[at], p.BaseOffset+int64(b.NumRecords))
				e.sequences[stream{at, b.ProducerID}] = sequence{b.ProducerEpoch, b.FirstSequence + b.NumRecords, sent[at]}
			}
		}
	}
}

// produceSilently sends one batch with acks=0, so an open connection means success.
func (e *episode) produceSilently(v int16) {
	topic := strings.Replace(e.topic(), wild, "a", 1)
	at, damage := partition{topic, e.partition(topic)}, mostly(e, "plain", "checksum")
	e.calm = true
	e.send(&kmsg.ProduceRequest{Version: v, Topics: []kmsg.ProduceRequestTopic{{Topic: topic, TopicID: e.id(topic),
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: at.n, Records: e.batch(at, damage)}}}}})
	until(e.t, "Tidemark has synced the batch", func() bool { return e.sides[0].end(at) == e.sides[1].end(at) })
}

func (s *side) end(at partition) int64 {
	req := &kmsg.ListOffsetsRequest{Version: 1, ReplicaID: -1,
		Topics: []kmsg.ListOffsetsRequestTopic{{Topic: at.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: at.n, Timestamp: -1}}}}}
	return ask[*kmsg.ListOffsetsResponse](s.t, s.conn("probe"), req).Topics[0].Partitions[0].Offset
}

func (e *episode) offset(at partition) int64 {
	end := e.ends[at]
	return mostly(e, pick(e, end, e.Int64N(end+1), max(end-2, 0)), end+1, end+1000, -1, -2)
}

func (e *episode) epoch() int32 { return mostly(e, pick[int32](e, -1, 0), 1, -2) }

// session is the fetch session of a scene.
type session struct {
	version int16
	epoch   int32 // of the next request; 0 without a session
	turned  bool  // its first answer had batches
	tight   bool  // one of its requests had a limit below the size of a batch
	stable  bool  // one of its requests was read_committed
}

func (e *episode) fetch(v int16) {
	req := kmsg.NewPtrFetchRequest()
	if e.session.epoch > 0 && e.IntN(4) > 0 {
		v, req.SessionID, req.SessionEpoch = mostly(e, e.session.version, v), mostly[int32](e, 1, 0, 2), mostly(e, e.session.epoch, e.session.epoch+1, -2)
	} else {
		req.SessionID, req.SessionEpoch = mostly(e, min(e.session.epoch, 1), -1, 2), pick[int32](e, -1, 0)
		if req.SessionEpoch == 0 { // a connection to Tidemark has only one session
			req.SessionID = min(e.session.epoch, 1)
		}
	}
	// A server may end an answer early. But with no room, it must have exactly one batch.
	tight := false
	limit := func() int32 {
		size := mostly[int32](e, 1<<20, 0, 1)
		tight = tight || size <= 1
		return size
	}
	req.Version, req.MaxBytes, req.MinBytes, req.MaxWaitMillis, req.IsolationLevel = v, limit(), e.Int32N(2), mostly[int32](e, 0, 1, -1), int8(e.IntN(2))
	req.Topics = some(e, func() kmsg.FetchRequestTopic {
		topic := e.topic()
		return kmsg.FetchRequestTopic{Topic: topic, TopicID: e.id(topic), Partitions: some(e, func() kmsg.FetchRequestTopicPartition {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.CurrentLeaderEpoch, p.PartitionMaxBytes = e.partition(topic), e.epoch(), limit()
			p.FetchOffset, p.LastFetchedEpoch = e.offset(partition{topic, p.Partition}), mostly[int32](e, -1, 0, 0, 1)
			return p
		})}
	})
	if req.SessionEpoch > 0 && e.IntN(3) == 0 {
		s := selections[selection](e)()
		req.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: s.Topic, TopicID: e.id(s.Topic), Partitions: s.Partitions}}
	}
	if req.SessionEpoch > 0 && e.session.turned && (tight || e.session.tight) {
		e.trait("turned")
	}
	stable := req.IsolationLevel == 1
	if req.SessionEpoch > 0 && e.session.stable && !stable && e.transactions != nil {
		e.trait("relaxed")
	}
	e.recall()
	switch resp := e.finish(e.begin("fetch", req)).(*kmsg.FetchResponse); {
	case resp.SessionID != 0 && req.SessionEpoch == 0:
		e.session = session{v, 1, hasBatches(resp), tight, stable}
	case resp.SessionID != 0:
		e.session = session{v, req.SessionEpoch + 1, e.session.turned, tight || e.session.tight, stable || e.session.stable}
	case resp.ErrorCode == 0 && req.SessionID == 1 && v >= 7:
		e.session = session{}
	}
}

func hasBatches(resp *kmsg.FetchResponse) bool {
	return slices.ContainsFunc(resp.Topics, func(t kmsg.FetchResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.FetchResponseTopicPartition) bool { return len(p.RecordBatches) > 0 })
	})
}

func (e *episode) listOffsets(v int16) {
	e.recall()
	e.send(&kmsg.ListOffsetsRequest{Version: v, ReplicaID: -1, IsolationLevel: int8(e.IntN(2)), TimeoutMillis: timeout, Topics: some(e, func() kmsg.ListOffsetsRequestTopic {
		topic := e.topic()
		return kmsg.ListOffsetsRequestTopic{Topic: topic, Partitions: some(e, func() kmsg.ListOffsetsRequestTopicPartition {
			at := mostly(e, pick(e, -1, -2, -3, 0, yesterday+e.Int64N(1100)), -4, -5, -6, -7, 1<<63-1)
			if at == -3 && topic == e.prefix+stamped { // the clock decides which batches tie
				at = -1
			} else if at == -3 {
				e.trait("newest")
			}
			return kmsg.ListOffsetsRequestTopicPartition{Partition: e.partition(topic), CurrentLeaderEpoch: e.epoch(), Timestamp: at}
		})}
	})})
}

func (e *episode) initProducerID(v int16) {
	req := &kmsg.InitProducerIDRequest{Version: v, TransactionTimeoutMillis: mostly[int32](e, timeout, -1), ProducerID: mostly[int64](e, -1, 7), ProducerEpoch: mostly[int16](e, -1, 0)}
	if e.odd(5) {
		e.trait("transaction")
		req.TransactionalID = new(pick(e, "", e.prefix))
	}
	x := e.begin("main", req)
	for i, answer := range x.answers { // both servers then get Tidemark's id, since Kafka takes any
		resp := <-answer
		if r, ok := resp.(*kmsg.InitProducerIDResponse); ok && r.ProducerID >= 0 {
			if i == 1 {
				e.producers = slices.Insert(e.producers[:2], 2, r.ProducerID)
			}
			r.ProducerID = 0
		}
		answer <- resp
	}
	e.finish(x)
}

func init() {
	generators[kmsg.Produce] = generator{24, (*episode).produce}
	generators[kmsg.Fetch] = generator{20, (*episode).fetch}
	generators[kmsg.ListOffsets] = generator{8, (*episode).listOffsets}
	generators[kmsg.InitProducerID] = generator{2, (*episode).initProducerID}
	generators[kmsg.DeleteRecords] = generator{2, func(e *episode, v int16) {
		e.history["trimmed"] = true
		e.send(&kmsg.DeleteRecordsRequest{Version: v, TimeoutMillis: timeout, Topics: some(e, func() kmsg.DeleteRecordsRequestTopic {
			topic := e.topic()
			return kmsg.DeleteRecordsRequestTopic{Topic: topic, Partitions: some(e, func() kmsg.DeleteRecordsRequestTopicPartition {
				at := partition{topic, e.partition(topic)}
				return kmsg.DeleteRecordsRequestTopicPartition{Partition: at.n, Offset: e.offset(at)}
			})}
		})})
	}}
	generators[kmsg.OffsetForLeaderEpoch] = generator{2, func(e *episode, v int16) {
		e.send(&kmsg.OffsetForLeaderEpochRequest{Version: v, ReplicaID: -1, Topics: some(e, func() kmsg.OffsetForLeaderEpochRequestTopic {
			topic := e.topic()
			return kmsg.OffsetForLeaderEpochRequestTopic{Topic: topic, Partitions: some(e, func() kmsg.OffsetForLeaderEpochRequestTopicPartition {
				return kmsg.OffsetForLeaderEpochRequestTopicPartition{Partition: e.partition(topic), CurrentLeaderEpoch: e.epoch(), LeaderEpoch: e.epoch()}
			})}
		})})
	}}
	generators[kmsg.DescribeProducers] = generator{2, func(e *episode, v int16) {
		e.send(&kmsg.DescribeProducersRequest{Version: v, Topics: some(e, selections[kmsg.DescribeProducersRequestTopic](e))})
	}}
}
