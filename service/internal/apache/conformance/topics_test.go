package conformance

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	timeout       = 60_000 // ms
	topicResource = kmsg.ConfigResourceTypeTopic

	stamped = "stamped" // the only topic with LogAppendTime that gets records
	wild    = "wild"    // gets any config, and no records
)

var topicNames = []string{"a", "b", stamped, wild}

type partition struct {
	topic string
	n     int32
}

// topic returns the name of a topic, which mostly exists.
func (e *episode) topic() string {
	if e.odd(20) {
		return pick(e, "", ".", "..", e.prefix+"a b", e.prefix+"é", e.prefix+strings.Repeat("x", 250))
	} else if len(e.topics) == 0 || e.odd(8) {
		return e.anyTopic()
	}
	return pick(e, slices.Sorted(maps.Keys(e.topics))...)
}

func (e *episode) anyTopic() string {
	return e.prefix + pick(e, topicNames...)
}

// id returns the id of a topic, or an id that is not in use.
func (e *episode) id(topic string) [16]byte {
	if old, ok := e.deleted[topic]; ok && e.odd(3) {
		return old
	} else if t, ok := e.topics[topic]; ok {
		return t.TopicID
	}
	return idOf(fmt.Sprintf("?%.10s", strings.TrimPrefix(topic, e.prefix)))
}

func (e *episode) partition(topic string) int32 {
	n := int32(len(e.topics[topic].Partitions))
	if e.odd(10) {
		return pick(e, n, -1, 1<<31-1)
	}
	return e.Int32N(max(n, 1))
}

// selection is a topic with some partitions. Many requests have a type with these fields.
type selection = struct {
	Topic       string
	Partitions  []int32
	UnknownTags kmsg.Tags
}

func selections[T ~selection](e *episode) func() T {
	return func() T {
		topic := e.topic()
		return T{Topic: topic, Partitions: some(e, func() int32 { return e.partition(topic) })}
	}
}

// change sends a request that may change topics. If Kafka has done so, it compares the results.
func (e *episode) change(req kmsg.Request) (done bool) {
	walk(reflect.ValueOf(e.send(req)), func(name string, f, _ reflect.Value) { done = done || name == "ErrorCode" && f.Int() == 0 })
	if done {
		e.settle()
	}
	return done
}

// settle waits until Kafka has applied all changes, and compares the lists of topics.
func (e *episode) settle() {
	e.marker.awaitMetadata(e.t)
	all := e.finish(e.begin("probe", &kmsg.MetadataRequest{Version: e.versions[kmsg.Metadata].MaxVersion})).(*kmsg.MetadataResponse)
	old := e.topics
	e.topics = map[string]kmsg.MetadataResponseTopic{}
	for _, t := range all.Topics {
		if !strings.HasPrefix(*t.Topic, e.prefix+"x") {
			e.topics[*t.Topic] = t
		}
	}
	for name, t := range old {
		if _, ok := e.topics[name]; !ok {
			e.deleted[name], e.history["deleted"] = t.TopicID, true
			maps.DeleteFunc(e.ends, func(p partition, _ int64) bool { return p.topic == name })
		}
	}
}

func (e *episode) replicas() []int32 {
	return mostly(e, []int32{1}, nil, []int32{2}, []int32{1, 1}, []int32{-1})
}

func (e *episode) newTopic(name string) kmsg.CreateTopicsRequestTopic {
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: mostly(e, pick[int32](e, -1, 1, 2), 0, -2), ReplicationFactor: mostly(e, pick[int16](e, -1, 1), 0, -2, 2)}
	if e.IntN(5) == 0 {
		t.NumPartitions, t.ReplicationFactor = mostly[int32](e, -1, 1), mostly[int16](e, -1, 1)
		for n := range 1 + e.Int32N(2) {
			t.ReplicaAssignment = append(t.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: mostly(e, n, 0, 5), Replicas: e.replicas()})
		}
	}
	if e.coin() {
		t.Configs = some(e, func() kmsg.CreateTopicsRequestTopicConfig { return e.config(name) })
	}
	if name == e.prefix+stamped {
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: "message.timestamp.type", Value: new("LogAppendTime")})
	}
	return t
}

func (e *episode) create(v int16, topics ...kmsg.CreateTopicsRequestTopic) {
	e.change(&kmsg.CreateTopicsRequest{Version: v, Topics: topics, TimeoutMillis: timeout, ValidateOnly: e.odd(3)})
}

// tameConfigs have valid values. With them, Kafka keeps a partition in one segment, and so a fetch
// gets all of it.
var tameConfigs = map[string][]string{
	"cleanup.policy":                  {"delete", "compact", "compact,delete", "delete, compact"},
	"compression.type":                {"producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"},
	"max.message.bytes":               {"2000", "1048588", "16777216"},
	"retention.ms":                    {"-1", "604800000", "9223372036854775807"},
	"retention.bytes":                 {"-1", "1000000000"},
	"min.insync.replicas":             {"1", "2"},
	"message.timestamp.before.max.ms": {"3600000", "9223372036854775807"},
	"message.timestamp.after.max.ms":  {"0", "9223372036854775807"},
}

var wildConfigs = strings.Fields(`cleanup.policy compression.gzip.level compression.lz4.level compression.type compression.zstd.level
	delete.retention.ms file.delete.delay.ms flush.messages flush.ms follower.replication.throttled.replicas index.interval.bytes
	leader.replication.throttled.replicas local.retention.bytes local.retention.ms max.compaction.lag.ms max.message.bytes
	message.timestamp.after.max.ms message.timestamp.before.max.ms message.timestamp.type min.cleanable.dirty.ratio min.compaction.lag.ms
	min.insync.replicas preallocate remote.log.copy.disable remote.log.delete.on.disable remote.storage.enable retention.bytes retention.ms
	segment.bytes segment.index.bytes segment.jitter.ms segment.ms unclean.leader.election.enable no.such.config`)

var wildValues = []string{
	"-2", "-1", "0", "1", "9", " 17 ", "+5", "0.5", "1048576", "2147483647", "2147483648", "9223372036854775807", "9223372036854775808",
	"", "true", "FALSE", "*", "0:1", "compact", "delete,delete", "lz4", "LogAppendTime", "tea",
}

func (e *episode) config(topic string) kmsg.CreateTopicsRequestTopicConfig {
	name := pick(e, slices.Sorted(maps.Keys(tameConfigs))...)
	value := mostly(e, new(pick(e, tameConfigs[name]...)), nil, new("tea"))
	if topic == e.prefix+wild && !e.calm {
		name, value = pick(e, wildConfigs...), new(pick(e, wildValues...))
		e.trait(name + "=" + *value)
	}
	return kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: value}
}

// resource returns the type and the name of something that may have configs.
func (e *episode) resource() (kmsg.ConfigResourceType, string) {
	if _, ok := e.topics[e.prefix+wild]; ok && e.coin() {
		return topicResource, e.prefix + wild
	} else if e.odd(20) {
		return pick[kmsg.ConfigResourceType](e, 0, kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger, 99), pick(e, "2", "tea")
	}
	return topicResource, e.topic()
}

func (e *episode) describeConfigs(v int16) {
	e.send(&kmsg.DescribeConfigsRequest{Version: v, IncludeSynonyms: e.coin(), IncludeDocumentation: e.odd(4),
		Resources: some(e, func() (r kmsg.DescribeConfigsRequestResource) {
			r.ResourceType, r.ResourceName = e.resource()
			if r.ConfigNames = orAll(e, func() string { return e.config(r.ResourceName).Name }); e.IntN(10) == 0 {
				r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeBroker, pick(e, "1", "")
				r.ConfigNames = []string{pick(e, "num.partitions", "auto.create.topics.enable", "default.replication.factor", "delete.topic.enable", "no.such.config")}
			}
			return r
		})})
}

// alter sends a change of configs, and compares the configs of the topics afterwards.
func (e *episode) alter(req kmsg.Request, topics []string) {
	if !e.change(req) {
		return
	}
	for _, topic := range topics {
		e.finish(e.begin("probe", &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: topicResource, ResourceName: topic}}}))
	}
}

func init() {
	generators[kmsg.DescribeConfigs] = generator{4, (*episode).describeConfigs}
	generators[kmsg.CreateTopics] = generator{4, func(e *episode, v int16) {
		if e.odd(30) {
			e.create(v, e.newTopic(e.prefix+"x.y"))
			e.create(v, e.newTopic(e.prefix+"x_y"))
		}
		e.create(v, some(e, func() kmsg.CreateTopicsRequestTopic { return e.newTopic(mostly(e, e.anyTopic(), e.topic())) })...)
	}}
	generators[kmsg.DeleteTopics] = generator{2, func(e *episode, v int16) {
		req := &kmsg.DeleteTopicsRequest{Version: v, TimeoutMillis: timeout, TopicNames: some(e, func() string { return mostly(e, e.anyTopic(), e.topic()) })}
		for _, name := range req.TopicNames {
			byName, byID := kmsg.DeleteTopicsRequestTopic{Topic: &name}, kmsg.DeleteTopicsRequestTopic{TopicID: e.id(name)}
			req.Topics = append(req.Topics, mostly(e, pick(e, byName, byID), kmsg.DeleteTopicsRequestTopic{}, kmsg.DeleteTopicsRequestTopic{Topic: &name, TopicID: byID.TopicID}))
			if v >= 6 && e.odd(8) {
				e.trait("twice")
				req.Topics = []kmsg.DeleteTopicsRequestTopic{byName, byID}
			}
		}
		e.change(req)
	}}
	generators[kmsg.CreatePartitions] = generator{1, func(e *episode, v int16) {
		e.change(&kmsg.CreatePartitionsRequest{Version: v, TimeoutMillis: timeout, ValidateOnly: e.coin(), Topics: some(e, func() kmsg.CreatePartitionsRequestTopic {
			t := kmsg.CreatePartitionsRequestTopic{Topic: e.topic()}
			t.Count = int32(len(e.topics[t.Topic].Partitions)) + mostly[int32](e, 1, 0, 2, -1, -9)
			if e.coin() {
				t.Assignment = make([]kmsg.CreatePartitionsRequestTopicAssignment, mostly(e, 1, 0, 2))
			}
			for i := range t.Assignment {
				t.Assignment[i].Replicas = e.replicas()
			}
			return t
		})})
	}}
	generators[kmsg.IncrementalAlterConfigs] = generator{3, func(e *episode, v int16) {
		var names []string
		req := &kmsg.IncrementalAlterConfigsRequest{Version: v, ValidateOnly: e.odd(3), Resources: some(e, func() (r kmsg.IncrementalAlterConfigsRequestResource) {
			r.ResourceType, r.ResourceName = e.resource()
			r.Configs, names = some(e, func() kmsg.IncrementalAlterConfigsRequestResourceConfig {
				c := e.config(r.ResourceName)
				op := mostly(e, pick[kmsg.IncrementalAlterConfigOp](e, 0, 0, 0, 1), 2, 3, 2) // an unknown one makes Kafka's controller resign
				return kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: c.Name, Op: op, Value: c.Value}
			}), append(names, r.ResourceName)
			return r
		})}
		e.alter(req, names)
	}}
	generators[kmsg.AlterConfigs] = generator{1, func(e *episode, v int16) {
		var names []string
		req := &kmsg.AlterConfigsRequest{Version: v, ValidateOnly: e.odd(3), Resources: some(e, func() (r kmsg.AlterConfigsRequestResource) {
			r.ResourceType, r.ResourceName = e.resource()
			r.Configs, names = some(e, func() kmsg.AlterConfigsRequestResourceConfig {
				return kmsg.AlterConfigsRequestResourceConfig(e.config(r.ResourceName))
			}), append(names, r.ResourceName)
			return r
		})}
		if !slices.Contains(e.traits, "twice") { // Kafka may never answer that
			e.alter(req, names)
		}
	}}
	generators[kmsg.Metadata] = generator{5, (*episode).metadata}
}

func (e *episode) metadata(v int16) {
	missing := false
	req := &kmsg.MetadataRequest{Version: v, AllowAutoTopicCreation: e.coin(), IncludeClusterAuthorizedOperations: e.coin(), IncludeTopicAuthorizedOperations: e.coin()}
	byID := v >= 10 && e.IntN(4) == 0
	req.Topics = orAll(e, func() kmsg.MetadataRequestTopic {
		name := e.topic()
		if byID != e.odd(10) && v >= 10 {
			e.trait("id")
			return kmsg.MetadataRequestTopic{TopicID: mostly(e, e.id(name), [16]byte{}), Topic: mostly(e, nil, &name, new(""))}
		}
		missing = missing || e.topics[name].Topic == nil
		return kmsg.MetadataRequestTopic{Topic: &name}
	})
	if !missing || v >= 4 && !req.AllowAutoTopicCreation {
		e.send(req)
		return
	}
	e.trait("creates")
	e.send(req)
	e.settle()
}
