package kafka

import (
	"cmp"
	"context"
	"crypto/rand"
	"iter"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/engine"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/plain"
	"github.com/tidemark/tidemark/service/reason"
)

func (c *conn) createTopics(_ context.Context, req *kmsg.CreateTopicsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
	for topic, repeated := range once(req.Topics, func(t kmsg.CreateTopicsRequestTopic) string { return t.Topic }) {
		result := kmsg.NewCreateTopicsResponseTopic()
		plan := c.spreadOf(topic)
		config, err := c.planTopic(topic, plan)
		if err = cmp.Or(repeated, err); err == nil && !req.ValidateOnly {
			var log *engine.Log
			if log, err = c.create(topic.Topic, config, plan.members); err == nil {
				result.TopicID = log.UUID
			}
		} else if err == nil {
			rand.Read(result.TopicID[:]) // as in Kafka, it is the id of no topic
		}
		result.Topic, result.ErrorCode, result.ErrorMessage = topic.Topic, c.adminCode(err), message(err)
		if err == nil {
			result.NumPartitions, result.ReplicationFactor = int32(config.Partitions), int16(c.shown(plan.sizes[0]))
			result.ConfigErrorCode = c.code(c.bookConfigs(len(settings)))
		}
		if err == nil && result.ConfigErrorCode == 0 {
			given := givenConfigs(topic)
			for _, d := range describeTopic(config, c.voting(plan.sizes[0])) {
				d.Value = cmp.Or(given[d.Name], d.Value) // here Kafka does not normalize it
				result.Configs = append(result.Configs, kmsg.CreateTopicsResponseTopicConfig{Name: d.Name, Value: d.Value, ReadOnly: d.ReadOnly, Source: int8(d.Source)})
			}
		}
		resp.Topics = append(resp.Topics, result)
	}
	return resp
}

// once yields each item with a new name, and an error if the name comes again. Kafka changes nothing
// that a request names twice.
func once[T any](items []T, name func(T) string) iter.Seq2[T, error] {
	count := map[string]int{}
	for _, item := range items {
		count[name(item)]++
	}
	return func(yield func(T, error) bool) {
		for _, item := range distinct(items, name) {
			var err error
			if count[name(item)] > 1 {
				err = invalid(kerr.InvalidRequest, "the request names it twice")
			}
			if !yield(item, err) {
				return
			}
		}
	}
}

// planTopic checks a new topic, and returns its configuration.
func (c *conn) planTopic(topic kmsg.CreateTopicsRequestTopic, plan spread) (*pb.LogConfig, error) {
	switch _, err := c.topic(topic.Topic); {
	case err == nil:
		return nil, reason.New(reason.LogExists, "log %s exists already", topic.Topic)
	case reason.Of(err) != reason.NoSuchLog:
		return nil, err
	case isInternal(topic.Topic):
		return nil, refuseInternal(kerr.InvalidTopicException, topic.Topic)
	}
	var voters []int
	for _, size := range plan.sizes {
		voters = append(voters, c.voting(size))
	}
	config := &pb.LogConfig{Partitions: 1, ReplicationFactor: plan.factor}
	if err := cmp.Or(configure(config, nil, givenConfigs(topic), voters...), c.checkLayout(topic)); err != nil {
		return nil, err
	}
	config.Partitions = uint32(cmp.Or(max(int(topic.NumPartitions), len(topic.ReplicaAssignment)), c.NumPartitions))
	return config, nil
}

// isInternal reports whether Kafka keeps its own state in a topic of that name.
//
// Kafka's clients cannot create such a topic (INVALID_TOPIC_EXCEPTION), and asking for it gives
// UNKNOWN_TOPIC_OR_PARTITION. Another protocol or an older release may have created the log. It then works
// like any other, and Metadata marks it as internal.
func isInternal(name string) bool {
	switch name {
	case "__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata":
		return true
	}
	return false
}

// refuseInternal refuses to create such a topic. A monitor would wait there for records that never come.
func refuseInternal(code *kerr.Error, name string) error {
	return invalid(code, "%s is an internal topic of Kafka, which Tidemark neither has nor creates", name)
}

func givenConfigs(topic kmsg.CreateTopicsRequestTopic) map[string]*string {
	set := map[string]*string{}
	for _, c := range topic.Configs {
		set[c.Name] = c.Value
	}
	return set
}

// checkLayout checks the partitions and replicas of a new topic, in the order in which Kafka does.
func (c *conn) checkLayout(topic kmsg.CreateTopicsRequestTopic) error {
	partitions, factor, limit, servers := int(topic.NumPartitions), int(topic.ReplicationFactor), c.Engine.Usage().PartitionLimit, len(c.Engine.Members())
	badFactor := invalid(kerr.InvalidReplicationFactor, "got the replication factor %d, want -1, or at most the number of servers, %d", factor, servers)
	switch {
	case len(topic.ReplicaAssignment) > 0 && (partitions != -1 || factor != -1):
		return invalid(kerr.InvalidRequest, "with an assignment of replicas, the number of partitions and the replication factor must be -1")
	case factor == 0 || factor < -1:
		return badFactor
	case partitions == 0 || partitions < -1 || max(partitions, len(topic.ReplicaAssignment)) > limit:
		return invalid(kerr.InvalidPartitions, "got %d partitions, want 1 to %d", max(partitions, len(topic.ReplicaAssignment)), limit)
	case factor > servers:
		return badFactor
	}
	seen := make([]bool, len(topic.ReplicaAssignment))
	for _, assigned := range topic.ReplicaAssignment {
		if n := int(assigned.Partition); n < 0 || n >= len(seen) || seen[n] {
			return invalid(kerr.InvalidReplicaAssignment, "the assignment has partition %d, want each of 0 to %d once", n, len(seen)-1)
		} else if err := c.checkNewReplicas(assigned.Replicas); err != nil {
			return err
		}
		seen[assigned.Partition] = true
	}
	return nil
}

// create creates a log. members may be nil.
func (c *conn) create(name string, config *pb.LogConfig, members [][]uint64) (log *engine.Log, err error) {
	log, err = engine.TenantOf(c.Engine, c.principal.Tenant()).CreateLog(name, config, members)
	if err == nil {
		c.logger().Info("log created", "log", name, "partitions", log.Config.Partitions)
	}
	return log, tooManyPartitions(err)
}

func tooManyPartitions(err error) error {
	if reason.Of(err) == reason.TooLarge {
		return as(kerr.PolicyViolation, err)
	}
	return err
}

func (c *conn) deleteTopics(_ context.Context, req *kmsg.DeleteTopicsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.DeleteTopicsResponse)
	for _, name := range req.TopicNames {
		req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &name})
	}
	for topic, err := range once(req.Topics, func(t kmsg.DeleteTopicsRequestTopic) string { return string(t.TopicID[:]) + textOf(t.Topic) }) {
		result := kmsg.DeleteTopicsResponseTopic{Topic: topic.Topic, TopicID: topic.TopicID}
		if err == nil {
			err = c.deleteTopic(&result)
		}
		result.ErrorCode, result.ErrorMessage = c.adminCode(err), message(err)
		resp.Topics = append(resp.Topics, result)
	}
	return resp
}

// deleteTopic deletes the topic with the name or the id in t, and then sets the other.
func (c *conn) deleteTopic(t *kmsg.DeleteTopicsResponseTopic) (err error) {
	name := textOf(t.Topic)
	if (t.Topic == nil) == (t.TopicID == noID) {
		return invalid(kerr.InvalidRequest, "DeleteTopics: want either the name or the id of a topic")
	} else if t.Topic == nil {
		c.catchUp() // the name may belong to a newer log by now
		if name, err = c.nameOf(t.TopicID); err != nil {
			return err
		} else if !c.Guard.Sees(c.principal, name) {
			return reason.New(reason.Denied, "%s has no right to the log with that id", c.principal)
		}
	}
	log, err := c.topic(name)
	if err = unknownIfIllegal(err); err == nil {
		err = c.Engine.DeleteLog(name)
	}
	if err == nil {
		t.Topic, t.TopicID = &log.Name, log.UUID
		c.logger().Info("log deleted", "log", name)
	}
	return err
}

func (c *conn) createPartitions(_ context.Context, req *kmsg.CreatePartitionsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.CreatePartitionsResponse)
	for topic, repeated := range once(req.Topics, func(t kmsg.CreatePartitionsRequestTopic) string { return t.Topic }) {
		err := repeated
		if err == nil {
			err = c.addPartitions(topic, req.ValidateOnly)
		}
		resp.Topics = append(resp.Topics, kmsg.CreatePartitionsResponseTopic{Topic: topic.Topic, ErrorCode: c.adminCode(err), ErrorMessage: message(err)})
	}
	return resp
}

func (c *conn) addPartitions(topic kmsg.CreatePartitionsRequestTopic, validateOnly bool) error {
	defer c.lockTopic(topic.Topic)()
	config, err := c.planPartitions(topic)
	if err != nil || validateOnly {
		return err
	}
	var lists [][]int32
	for _, assigned := range topic.Assignment {
		lists = append(lists, assigned.Replicas)
	}
	return c.update(topic.Topic, config, c.placeable(lists))
}

// lockTopic takes altering for one topic. A client that may not change the topic must not hold up one that may.
func (c *conn) lockTopic(name string) (unlock func()) {
	if c.allow(auth.Admin, name) != nil {
		return func() {}
	}
	c.altering.Lock(name)
	return func() { c.altering.Unlock(name) }
}

func (c *conn) planPartitions(topic kmsg.CreatePartitionsRequestTopic) (*pb.LogConfig, error) {
	log, err := c.topic(topic.Topic)
	if err != nil {
		return nil, unknownIfIllegal(err)
	}
	if have := int32(log.Config.Partitions); topic.Count <= have || topic.Count > int32(c.Engine.Usage().PartitionLimit) {
		return nil, invalid(kerr.InvalidPartitions, "log %s: got %d partitions, want more than %d and at most %d", log.Name, topic.Count, have, c.Engine.Usage().PartitionLimit)
	} else if topic.Assignment != nil && len(topic.Assignment) != int(topic.Count-have) {
		return nil, invalid(kerr.InvalidReplicaAssignment, "log %s: got the replicas of %d partitions, want those of the %d new ones", log.Name, len(topic.Assignment), topic.Count-have)
	}
	for _, assigned := range topic.Assignment {
		if err := c.checkNewReplicas(assigned.Replicas); err != nil {
			return nil, err
		}
	}
	config := proto.CloneOf(log.Config)
	config.Partitions = uint32(topic.Count)
	return config, nil
}

// update updates a log. members has those of its new partitions, or is nil.
func (c *conn) update(name string, config *pb.LogConfig, members [][]uint64) (err error) {
	if err := c.ctx.Err(); err != nil { // a request may ask for thousands of syncs
		return err
	}
	_, err = engine.TenantOf(c.Engine, c.principal.Tenant()).UpdateLog(name, config, members)
	if err == nil {
		c.logger().Info("log updated", "log", name, "config", string(plain.Marshal(config)))
	}
	return tooManyPartitions(err)
}
