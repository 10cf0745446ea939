package topics

import (
	"cmp"
	"context"
	"crypto/rand"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/replication"
	"github.com/tidemark/tidemark/service/internal/kafka/settings"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// Create creates topics, or only checks them.
func (a *API) Create(_ context.Context, req *kmsg.CreateTopicsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
	for topic, repeated := range wire.Once(req.Topics, func(t kmsg.CreateTopicsRequestTopic) string { return t.Topic }) {
		result := kmsg.NewCreateTopicsResponseTopic()
		plan := replication.SpreadOf(a.Engine, topic)
		config, err := a.planTopic(topic, plan)
		err = cmp.Or(repeated, err)
		if err == nil && !req.ValidateOnly {
			var log *engine.Log
			log, err = a.create(topic.Topic, config, plan.Members)
			if err == nil {
				result.TopicID = log.UUID
			}
		} else if err == nil {
			rand.Read(result.TopicID[:]) // as in Kafka, it is the id of no topic
		}
		result.Topic = topic.Topic
		result.ErrorCode = a.caller.AdminCode(err)
		result.ErrorMessage = wire.Message(err)
		if err == nil {
			a.describeCreated(&result, topic, config, plan.Sizes[0])
		}
		resp.Topics = append(resp.Topics, result)
	}
	return resp
}

// describeCreated adds the layout and the configs of a new topic to its result.
func (a *API) describeCreated(result *createdTopic, topic kmsg.CreateTopicsRequestTopic, config *pb.LogConfig, factor int) {
	result.NumPartitions = int32(config.Partitions)
	result.ReplicationFactor = int16(replication.Shown(a.Engine, factor))
	if err := a.bookConfigs(settings.Count()); err != nil {
		result.ConfigErrorCode = a.caller.Code(err)
		return
	}
	given := givenConfigs(topic)
	for _, d := range settings.DescribeTopic(config, replication.Voters(a.Engine, factor)) {
		result.Configs = append(result.Configs, kmsg.CreateTopicsResponseTopicConfig{
			Name:     d.Name,
			Value:    cmp.Or(given[d.Name], d.Value), // here Kafka does not normalize it
			ReadOnly: d.ReadOnly,
			Source:   int8(d.Source),
		})
	}
}

type createdTopic = kmsg.CreateTopicsResponseTopic

// planTopic checks a new topic, and returns its configuration.
func (a *API) planTopic(topic kmsg.CreateTopicsRequestTopic, plan replication.Spread) (*pb.LogConfig, error) {
	switch _, err := a.logs.ToChange(topic.Topic); {
	case err == nil:
		return nil, reason.New(reason.LogExists, "log %s exists already", topic.Topic)
	case reason.Of(err) != reason.NoSuchLog:
		return nil, err
	case wire.IsInternal(topic.Topic):
		return nil, RefuseInternal(kerr.InvalidTopicException, topic.Topic)
	}
	var voters []int
	for _, size := range plan.Sizes {
		voters = append(voters, replication.Voters(a.Engine, size))
	}
	config := &pb.LogConfig{Partitions: 1, ReplicationFactor: plan.Factor}
	if err := settings.Configure(config, nil, givenConfigs(topic), voters...); err != nil {
		return nil, err
	}
	if err := a.checkLayout(topic); err != nil {
		return nil, err
	}
	config.Partitions = uint32(cmp.Or(max(int(topic.NumPartitions), len(topic.ReplicaAssignment)), a.Broker.NumPartitions))
	return config, nil
}

// RefuseInternal refuses to create one of Kafka's internal topics. A monitor would wait there for records that never come.
func RefuseInternal(code *kerr.Error, name string) error {
	return wire.Invalid(code, "%s is an internal topic of Kafka, which Tidemark neither has nor creates", name)
}

func givenConfigs(topic kmsg.CreateTopicsRequestTopic) map[string]*string {
	set := map[string]*string{}
	for _, c := range topic.Configs {
		set[c.Name] = c.Value
	}
	return set
}

// checkLayout checks the partitions and replicas of a new topic, in the order in which Kafka does.
func (a *API) checkLayout(topic kmsg.CreateTopicsRequestTopic) error {
	partitions := int(topic.NumPartitions)
	factor := int(topic.ReplicationFactor)
	limit := a.Engine.Usage().PartitionLimit
	servers := len(a.Engine.Members())
	badFactor := wire.Invalid(kerr.InvalidReplicationFactor,
		"got the replication factor %d, want -1, or at most the number of servers, %d", factor, servers)
	switch {
	case len(topic.ReplicaAssignment) > 0 && (partitions != -1 || factor != -1):
		return wire.Invalid(kerr.InvalidRequest,
			"with an assignment of replicas, the number of partitions and the replication factor must be -1")
	case factor == 0 || factor < -1:
		return badFactor
	case partitions == 0 || partitions < -1 || max(partitions, len(topic.ReplicaAssignment)) > limit:
		return wire.Invalid(kerr.InvalidPartitions,
			"got %d partitions, want 1 to %d", max(partitions, len(topic.ReplicaAssignment)), limit)
	case factor > servers:
		return badFactor
	}
	seen := make([]bool, len(topic.ReplicaAssignment))
	for _, assigned := range topic.ReplicaAssignment {
		if n := int(assigned.Partition); n < 0 || n >= len(seen) || seen[n] {
			return wire.Invalid(kerr.InvalidReplicaAssignment,
				"the assignment has partition %d, want each of 0 to %d once", n, len(seen)-1)
		} else if err := replication.CheckNewReplicas(a.Engine, assigned.Replicas); err != nil {
			return err
		}
		seen[assigned.Partition] = true
	}
	return nil
}

// MayAutoCreate reports whether the caller may create a topic just by asking for it.
func (a *API) MayAutoCreate(name string) bool {
	return a.Broker.AutoCreate && a.caller.Allow(auth.Append, name) == nil
}

// AutoCreate creates a topic with the defaults, or returns the one that another client has just created.
// It checks no right: see MayAutoCreate.
func (a *API) AutoCreate(name string) (*engine.Log, error) {
	log, err := a.create(name, &pb.LogConfig{Partitions: uint32(a.Broker.NumPartitions)}, nil)
	switch reason.Of(err) {
	case reason.LogExists:
		return a.Engine.Log(name)
	case reason.UnknownOutcome:
		return nil, wire.As(kerr.LeaderNotAvailable, err)
	}
	return log, err
}

// create creates a log. members may be nil.
func (a *API) create(name string, config *pb.LogConfig, members [][]uint64) (log *engine.Log, err error) {
	log, err = engine.TenantOf(a.Engine, a.caller.Principal().Tenant()).CreateLog(name, config, members...)
	if err == nil {
		a.caller.Logger().Info("log created", "log", name, "partitions", log.Config.Partitions)
	}
	return log, tooManyPartitions(err)
}
