package groups

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/group"
	"github.com/tidemark/tidemark/service/internal/kafka/recreated"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// CommitOffsets commits all acceptable partitions of the request in one write.
func (a *API) CommitOffsets(_ context.Context, req *kmsg.OffsetCommitRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
	store := func(offsets []*pb.GroupOffset) int16 { return a.commit(req, offsets) }
	resp.Topics = a.commitAll(a.caller.AllowGroup(req.Group), req.Generation, req.Topics, store)
	return resp
}

// commitAll checks each partition, and passes the offsets of the acceptable ones to store, which returns their code.
func (a *API) commitAll(
	denied error, generation int32, topics []kmsg.OffsetCommitRequestTopic, store func([]*pb.GroupOffset) int16,
) (answers []kmsg.OffsetCommitResponseTopic) {
	denied = cmp.Or(denied, a.Coordinator.Err())
	accepted := map[wire.TopicPartition]kmsg.OffsetCommitRequestTopicPartition{} // the last of each counts
	anyAllowed := false
	for _, topic := range topics {
		results := kmsg.OffsetCommitResponseTopic{Topic: topic.Topic}
		for _, p := range topic.Partitions {
			err := denied
			if err == nil {
				err = a.allowOffset(topic.Topic, p.Partition)
			}
			if err == nil {
				anyAllowed = true
				err = checkMetadata(p.Metadata)
			}
			if err == nil {
				err = a.checkCommit(generation, wire.At(topic.Topic, p.Partition), p.Offset)
			}
			if err == nil {
				accepted[wire.At(topic.Topic, p.Partition)] = p
			}
			results.Partitions = append(results.Partitions, kmsg.OffsetCommitResponseTopicPartition{
				Partition: p.Partition,
				ErrorCode: a.groupCode(err),
			})
		}
		answers = append(answers, results)
	}
	if !anyAllowed {
		return answers
	}

	var offsets []*pb.GroupOffset
	for at, p := range accepted {
		offsets = append(offsets, storedOffset(at, p))
	}
	code := store(offsets)
	for _, topic := range answers {
		for i, p := range topic.Partitions {
			// Kafka checks the member before the metadata.
			if code != 0 && (p.ErrorCode == 0 || p.ErrorCode == kerr.OffsetMetadataTooLarge.Code) {
				topic.Partitions[i].ErrorCode = code
			}
		}
	}
	return answers
}

// commit stores offsets for the member that req names, and returns the code for all of them.
func (a *API) commit(req *kmsg.OffsetCommitRequest, offsets []*pb.GroupOffset) int16 {
	member := group.Caller{Group: req.Group, Generation: req.Generation, MemberID: req.MemberID, InstanceID: req.InstanceID}
	err := a.Coordinator.CommitAs(a.caller.Principal().Tenant(), group.Committer{Caller: member, Version: req.Version}, offsets)
	code := a.groupCode(err)
	if code != kerr.UnknownMemberID.Code || !a.isMissing(req.Group) {
		return code
	}
	if req.Version < 9 {
		return kerr.IllegalGeneration.Code
	}
	return kerr.GroupIDNotFound.Code
}

func (a *API) isMissing(name string) bool {
	_, err := a.Coordinator.View(name)
	return reason.Of(err) == reason.NoSuchGroup
}

func storedOffset(at wire.TopicPartition, p kmsg.OffsetCommitRequestTopicPartition) *pb.GroupOffset {
	o := &pb.GroupOffset{
		Log:       at.Topic,
		Partition: uint32(at.Partition),
		Offset:    uint64(max(p.Offset, 0)),
		Metadata:  metadataOf(p.Metadata),
	}
	if p.Offset < 0 { // KafkaJS commits -2 for "earliest"
		o.Negative = new(p.Offset)
	}
	if p.LeaderEpoch != wire.NoEpoch {
		o.LeaderEpoch = new(p.LeaderEpoch)
	}
	return o
}

// allowOffset checks that a partition exists, and that the client may change its offsets.
func (a *API) allowOffset(topic string, partition int32) error {
	// A consumer may send its last commit, and leave before the answer.
	_, _, err := a.logs.Partition(context.Background(), auth.Read, topic, partition)
	return err
}

func metadataOf(metadata *string) string { return reason.Text(wire.TextOf(metadata)) }

func checkMetadata(metadata *string) error {
	if size := len(metadataOf(metadata)); size > engine.MaxOffsetMetadata {
		err := reason.New(reason.TooLarge,
			"the metadata of an offset has %d bytes, and the limit is %d", size, engine.MaxOffsetMetadata)
		return wire.As(kerr.OffsetMetadataTooLarge, err)
	}
	return nil
}

// checkCommit refuses a member's offset that belongs to a deleted log. Clients commit and fetch on
// different connections. So the sign of an old offset is that no consumer has reached it in the new
// log. If another server leads the partition, only the end of the log is known here.
func (a *API) checkCommit(generation int32, at wire.TopicPartition, offset int64) error {
	log, err := a.Engine.Log(at.Topic)
	if err != nil || generation < 0 { // allowOffset reports the error
		return nil
	}
	if p, err := log.Partition(uint32(at.Partition)); err == nil && a.groupLogs.Replaced(at, log) {
		var reached int64
		if !p.Leader().Here {
			ctx, cancel := a.logs.WithElectionDeadline(context.Background())
			defer cancel()
			reached = int64(a.logs.RemoteStats(ctx, log, uint32(at.Partition)).HighWatermark)
		} else {
			reached = a.Reached.Offset(at, log)
		}
		if offset > reached {
			return recreated.Refusal(kerr.UnknownTopicOrPartition, at, offset)
		}
	}
	a.noteGroupLog(at)
	return nil
}

// noteGroupLog notes the log for which the client has learned the offset of its group.
func (a *API) noteGroupLog(at wire.TopicPartition) {
	if log, err := a.Engine.Log(at.Topic); err == nil {
		a.groupLogs.Note(at, log)
	}
}

// DeleteOffsets deletes offsets of a group, except in the topics to which its members subscribe.
func (a *API) DeleteOffsets(_ context.Context, req *kmsg.OffsetDeleteRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.OffsetDeleteResponse)
	resp.ErrorCode = a.groupCode(cmp.Or(a.caller.AllowGroup(req.Group), a.Coordinator.Err()))
	if resp.ErrorCode != 0 {
		return resp
	}
	var offsets []*pb.GroupOffset
	for _, topic := range req.Topics {
		results := kmsg.OffsetDeleteResponseTopic{Topic: topic.Topic}
		for _, p := range topic.Partitions {
			err := a.allowOffset(topic.Topic, p.Partition)
			if err == nil {
				offsets = append(offsets, &pb.GroupOffset{Log: topic.Topic, Partition: uint32(p.Partition)})
			}
			results.Partitions = append(results.Partitions, kmsg.OffsetDeleteResponseTopicPartition{
				Partition: p.Partition,
				ErrorCode: a.groupCode(err),
			})
		}
		resp.Topics = append(resp.Topics, results)
	}
	subscribed, err := a.Coordinator.DeleteOffsets(req.Group, offsets)
	if err != nil {
		resp.ErrorCode = a.groupCode(err)
		resp.Topics = nil
	}
	for _, topic := range resp.Topics {
		for i, p := range topic.Partitions {
			if p.ErrorCode == 0 && subscribed[topic.Topic] {
				topic.Partitions[i].ErrorCode = kerr.GroupSubscribedToTopic.Code
			}
		}
	}
	return resp
}
