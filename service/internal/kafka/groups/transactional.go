package groups

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/group"
	"github.com/tidemark/tidemark/service/internal/kafka/transactions"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// addsGroup is the first version of TxnOffsetCommit that adds its group to the transaction (KIP-890).
const addsGroup = 5

// CommitInTransaction adds offsets to a transaction. They count once that commits.
func (a *API) CommitInTransaction(ctx context.Context, req *kmsg.TxnOffsetCommitRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	var topics []kmsg.OffsetCommitRequestTopic
	for _, topic := range req.Topics {
		asked := kmsg.OffsetCommitRequestTopic{Topic: topic.Topic}
		for _, p := range topic.Partitions {
			asked.Partitions = append(asked.Partitions, kmsg.OffsetCommitRequestTopicPartition{
				Partition:   p.Partition,
				Offset:      p.Offset,
				LeaderEpoch: p.LeaderEpoch,
				Metadata:    p.Metadata,
			})
		}
		topics = append(topics, asked)
	}
	denied := cmp.Or(transactions.Allow(a.caller, req.TransactionalID), a.caller.AllowGroup(req.Group))
	store := func(offsets []*pb.GroupOffset) int16 { return a.addOffsets(ctx, req, offsets) }
	for _, topic := range a.commitAll(denied, req.Generation, topics, store) {
		results := kmsg.TxnOffsetCommitResponseTopic{Topic: topic.Topic}
		for _, p := range topic.Partitions {
			results.Partitions = append(results.Partitions, kmsg.TxnOffsetCommitResponseTopicPartition(p))
		}
		resp.Topics = append(resp.Topics, results)
	}
	return resp
}

// addOffsets returns the code for all offsets.
func (a *API) addOffsets(ctx context.Context, req *kmsg.TxnOffsetCommitRequest, offsets []*pb.GroupOffset) int16 {
	member := group.Caller{Group: req.Group, Generation: req.Generation, MemberID: req.MemberID, InstanceID: req.InstanceID}
	producer := transactions.Producer(req.TransactionalID, req.ProducerID, req.ProducerEpoch)
	err := a.Coordinator.CommitInTransaction(member, offsets, func() error {
		added := engine.TransactionOffsets{Group: req.Group, Offsets: offsets, GroupIsAdded: req.Version < addsGroup}
		return transactions.OfCoordinator(engine.TransactionsOf(a.Engine).AddOffsets(ctx, producer, added), req)
	})
	// A producer knows only the errors of a classic group.
	if errors.Is(err, kerr.StaleMemberEpoch) || errors.Is(err, kerr.UnknownMemberID) && a.isMissing(req.Group) {
		return kerr.IllegalGeneration.Code
	}
	return a.groupCode(err)
}

// unstable returns the partitions for which an ongoing transaction has an offset of the group (KIP-447).
func (a *API) unstable(name string) map[wire.TopicPartition]bool {
	partitions := map[wire.TopicPartition]bool{}
	for _, o := range engine.TransactionsOf(a.Engine).Pending(name) {
		partitions[wire.At(o.Log, int32(o.Partition))] = true
	}
	return partitions
}
