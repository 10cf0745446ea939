package kafka

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/engine"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/group"
	"github.com/tidemark/tidemark/service/reason"
)

// noOffset is the committed offset of a partition that has none.
const noOffset = -1

type topicPartition struct {
	topic     string
	partition int32
}

// offsetCommit commits all acceptable partitions of the request in one write.
func (c *conn) offsetCommit(_ context.Context, req *kmsg.OffsetCommitRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
	denied := cmp.Or(c.allowGroup(req.Group), c.Groups.Err())
	accepted := map[topicPartition]kmsg.OffsetCommitRequestTopicPartition{} // the last of each counts
	known := false
	for _, topic := range req.Topics {
		results := kmsg.OffsetCommitResponseTopic{Topic: topic.Topic}
		for _, p := range topic.Partitions {
			err := denied
			if err == nil {
				err = c.allowOffset(topic.Topic, p.Partition)
			}
			if known = known || err == nil; err == nil {
				err = checkMetadata(p.Metadata)
			}
			if err == nil {
				err = c.checkCommit(req.Generation, topicPartition{topic.Topic, p.Partition}, p.Offset)
			}
			if err == nil {
				accepted[topicPartition{topic.Topic, p.Partition}] = p
			}
			results.Partitions = append(results.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: c.groupCode(err)})
		}
		resp.Topics = append(resp.Topics, results)
	}
	if !known {
		return resp
	}

	var offsets []*pb.GroupOffset
	for at, p := range accepted {
		o := &pb.GroupOffset{Log: at.topic, Partition: uint32(at.partition), Offset: uint64(max(p.Offset, 0)), Metadata: metadataOf(p.Metadata)}
		if p.Offset < 0 { // KafkaJS commits -2 for "earliest"
			o.Negative = new(p.Offset)
		}
		if p.LeaderEpoch != noEpoch {
			o.LeaderEpoch = new(p.LeaderEpoch)
		}
		offsets = append(offsets, o)
	}
	caller := group.Caller{Group: req.Group, Generation: req.Generation, MemberID: req.MemberID, InstanceID: req.InstanceID}
	code := c.groupCode(c.Groups.CommitAs(c.principal.Tenant(), caller, offsets))
	if code == kerr.UnknownMemberID.Code {
		if _, err := c.Groups.View(req.Group); reason.Of(err) == reason.NoSuchGroup && req.Version < 9 {
			code = kerr.IllegalGeneration.Code
		} else if reason.Of(err) == reason.NoSuchGroup {
			code = kerr.GroupIDNotFound.Code
		}
	}
	for _, topic := range resp.Topics {
		for i, p := range topic.Partitions {
			if code != 0 && (p.ErrorCode == 0 || p.ErrorCode == kerr.OffsetMetadataTooLarge.Code) { // Kafka checks the member first
				topic.Partitions[i].ErrorCode = code
			}
		}
	}
	return resp
}

// allowOffset checks that a partition exists, and that the client may change its offsets.
func (c *conn) allowOffset(topic string, partition int32) error {
	// A consumer may send its last commit, and leave before the answer.
	_, _, err := c.partition(context.Background(), auth.Read, topic, partition)
	return err
}

func metadataOf(metadata *string) string { return reason.Text(textOf(metadata)) }

func checkMetadata(metadata *string) error {
	if size := len(metadataOf(metadata)); size > engine.MaxOffsetMetadata {
		return as(kerr.OffsetMetadataTooLarge,
			reason.New(reason.TooLarge, "the metadata of an offset has %d bytes, and the limit is %d", size, engine.MaxOffsetMetadata))
	}
	return nil
}

func (c *conn) offsetFetch(ctx context.Context, req *kmsg.OffsetFetchRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	unable := cmp.Or(c.out.Wait(ctx), c.Groups.Confirm(ctx))
	if req.Version >= 8 {
		for _, g := range distinct(req.Groups, func(g kmsg.OffsetFetchRequestGroup) string { return g.Group }) {
			result := kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: c.groupCode(cmp.Or(c.allowGroup(g.Group), unable))}
			if result.ErrorCode == 0 {
				result.Topics = c.committed(g, 0)
			}
			resp.Groups = append(resp.Groups, result)
		}
		return resp
	}

	// Earlier versions have one group, and the same fields under other types.
	g := kmsg.OffsetFetchRequestGroup{Group: req.Group}
	if req.Topics != nil || req.Version == 1 {
		g.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}
	for _, topic := range req.Topics {
		g.Topics = append(g.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic.Topic, Partitions: topic.Partitions})
	}
	resp.ErrorCode = c.groupCode(cmp.Or(c.allowGroup(g.Group), unable))
	if resp.ErrorCode != 0 && req.Version >= 2 { // version 1 has errors only for partitions
		return resp
	}
	for _, topic := range c.committed(g, resp.ErrorCode) {
		results := kmsg.OffsetFetchResponseTopic{Topic: topic.Topic}
		for _, p := range topic.Partitions {
			results.Partitions = append(results.Partitions, kmsg.OffsetFetchResponseTopicPartition(p))
		}
		resp.Topics = append(resp.Topics, results)
	}
	return resp
}

// committed returns the offsets that g asks for, each of them once. Nil topics mean all that the
// client may read. If refusal is not 0, each partition gets that code instead.
func (c *conn) committed(g kmsg.OffsetFetchRequestGroup, refusal int16) (topics []kmsg.OffsetFetchResponseGroupTopic) {
	offsets := c.Engine.Group(g.Group).GetOffsets()
	if g.Topics == nil {
		g.Topics = c.readable(offsets)
	}
	seen := map[topicPartition]bool{}
	for _, topic := range g.Topics {
		results, code := kmsg.OffsetFetchResponseGroupTopic{Topic: topic.Topic}, refusal
		if code == 0 {
			code = c.code(c.allow(auth.Read, topic.Topic))
		}
		for _, n := range topic.Partitions {
			at := topicPartition{topic.Topic, n}
			if seen[at] {
				continue
			}
			if seen[at] = true; code == 0 {
				c.noteGroupLog(at)
			}
			p := kmsg.OffsetFetchResponseGroupTopicPartition{Partition: n, Offset: noOffset, LeaderEpoch: noEpoch, Metadata: new(""), ErrorCode: code}
			if i, found := slices.BinarySearchFunc(offsets, at, compareOffset); found && code == 0 {
				o := offsets[i]
				p.Offset, p.Metadata = cmp.Or(o.GetNegative(), int64(min(o.Offset, math.MaxInt64))), &o.Metadata
				p.LeaderEpoch = *cmp.Or(o.LeaderEpoch, &p.LeaderEpoch)
			}
			results.Partitions = append(results.Partitions, p)
		}
		topics = append(topics, results)
	}
	return topics
}

func compareOffset(o *pb.GroupOffset, at topicPartition) int {
	return cmp.Or(cmp.Compare(o.Log, at.topic), cmp.Compare(o.Partition, uint32(at.partition)))
}

// readable returns the partitions of sorted offsets, in the logs that the client may read.
func (c *conn) readable(offsets []*pb.GroupOffset) (topics []kmsg.OffsetFetchRequestGroupTopic) {
	for i, o := range offsets {
		if i == 0 || o.Log != offsets[i-1].Log {
			topics = append(topics, kmsg.OffsetFetchRequestGroupTopic{Topic: o.Log})
		}
		last := &topics[len(topics)-1]
		last.Partitions = append(last.Partitions, int32(o.Partition))
	}
	return slices.DeleteFunc(topics, func(t kmsg.OffsetFetchRequestGroupTopic) bool { return c.allow(auth.Read, t.Topic) != nil })
}

func (c *conn) offsetDelete(_ context.Context, req *kmsg.OffsetDeleteRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.OffsetDeleteResponse)
	if resp.ErrorCode = c.groupCode(cmp.Or(c.allowGroup(req.Group), c.Groups.Err())); resp.ErrorCode != 0 {
		return resp
	}
	var offsets []*pb.GroupOffset
	for _, topic := range req.Topics {
		results := kmsg.OffsetDeleteResponseTopic{Topic: topic.Topic}
		for _, p := range topic.Partitions {
			err := c.allowOffset(topic.Topic, p.Partition)
			if err == nil {
				offsets = append(offsets, &pb.GroupOffset{Log: topic.Topic, Partition: uint32(p.Partition)})
			}
			results.Partitions = append(results.Partitions, kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition, ErrorCode: c.groupCode(err)})
		}
		resp.Topics = append(resp.Topics, results)
	}
	subscribed, err := c.Groups.DeleteOffsets(req.Group, offsets)
	if err != nil {
		resp.ErrorCode, resp.Topics = c.groupCode(err), nil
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
