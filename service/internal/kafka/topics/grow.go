package topics

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/kafka/replication"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// CreatePartitions adds partitions to topics, or only checks them.
func (a *API) CreatePartitions(ctx context.Context, req *kmsg.CreatePartitionsRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.CreatePartitionsResponse)
	for topic, repeated := range wire.Once(req.Topics, func(t kmsg.CreatePartitionsRequestTopic) string { return t.Topic }) {
		err := repeated
		if err == nil {
			err = a.addPartitions(ctx, req, topic)
		}
		resp.Topics = append(resp.Topics, kmsg.CreatePartitionsResponseTopic{
			Topic:        topic.Topic,
			ErrorCode:    a.caller.AdminCode(err),
			ErrorMessage: wire.Message(err),
		})
	}
	return resp
}

func (a *API) addPartitions(
	ctx context.Context, req *kmsg.CreatePartitionsRequest, topic kmsg.CreatePartitionsRequestTopic,
) error {
	unlock := a.lockTopic(topic.Topic)
	defer unlock()
	config, err := a.planPartitions(topic)
	if err != nil || req.ValidateOnly {
		return err
	}
	var lists [][]int32
	for _, assigned := range topic.Assignment {
		lists = append(lists, assigned.Replicas)
	}
	return a.update(ctx, topic.Topic, config, replication.Placeable(a.Engine, lists))
}

func (a *API) planPartitions(topic kmsg.CreatePartitionsRequestTopic) (*pb.LogConfig, error) {
	log, err := a.logs.ToChange(topic.Topic)
	if err != nil {
		return nil, wire.UnknownIfIllegal(err)
	}
	have := int32(log.Config.Partitions)
	limit := a.Engine.Usage().PartitionLimit
	if topic.Count <= have || topic.Count > int32(limit) {
		return nil, wire.Invalid(kerr.InvalidPartitions,
			"log %s: got %d partitions, want more than %d and at most %d", log.Name, topic.Count, have, limit)
	} else if topic.Assignment != nil && len(topic.Assignment) != int(topic.Count-have) {
		return nil, wire.Invalid(kerr.InvalidReplicaAssignment,
			"log %s: got the replicas of %d partitions, want those of the %d new ones",
			log.Name, len(topic.Assignment), topic.Count-have)
	}
	for _, assigned := range topic.Assignment {
		if err := replication.CheckNewReplicas(a.Engine, assigned.Replicas); err != nil {
			return nil, err
		}
	}
	config := proto.CloneOf(log.Config)
	config.Partitions = uint32(topic.Count)
	return config, nil
}
