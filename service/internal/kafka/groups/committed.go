package groups

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

// noOffset is the committed offset of a partition that has none.
const noOffset = -1

// FetchOffsets returns committed offsets, once this server has confirmed that it is the coordinator.
func (a *API) FetchOffsets(ctx context.Context, req *kmsg.OffsetFetchRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.OffsetFetchResponse)
	noMemory := a.caller.Answer.Wait(ctx)
	unconfirmed := a.Coordinator.Confirm(ctx)
	unable := cmp.Or(noMemory, unconfirmed)
	if req.Version >= 8 {
		for _, g := range wire.Distinct(req.Groups, func(g kmsg.OffsetFetchRequestGroup) string { return g.Group }) {
			err := cmp.Or(a.caller.AllowGroup(g.Group), unable)
			if id := wire.TextOf(g.MemberID); err == nil && (id != "" || g.MemberEpoch >= 0) {
				err = a.Coordinator.CheckFetch(g.Group, id, g.MemberEpoch)
			}
			result := kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: a.groupCode(err)}
			if result.ErrorCode == 0 {
				result.Topics = a.committed(req, g, 0)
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
	resp.ErrorCode = a.groupCode(cmp.Or(a.caller.AllowGroup(g.Group), unable))
	if resp.ErrorCode != 0 && req.Version >= 2 { // version 1 has errors only for partitions
		return resp
	}
	for _, topic := range a.committed(req, g, resp.ErrorCode) {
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
func (a *API) committed(req *kmsg.OffsetFetchRequest, g kmsg.OffsetFetchRequestGroup, refusal int16) (topics []kmsg.OffsetFetchResponseGroupTopic) {
	var unstable map[wire.TopicPartition]bool
	if req.RequireStable {
		unstable = a.unstable(g.Group) // first, since a commit moves offsets from there to the group
	}
	offsets := a.Engine.Group(g.Group).GetOffsets()
	if g.Topics == nil {
		g.Topics = a.readable(offsets)
	}
	seen := map[wire.TopicPartition]bool{}
	for _, topic := range g.Topics {
		results := kmsg.OffsetFetchResponseGroupTopic{Topic: topic.Topic}
		code := refusal
		if code == 0 {
			code = a.caller.Code(a.caller.Allow(auth.Read, topic.Topic))
		}
		for _, n := range topic.Partitions {
			at := wire.At(topic.Topic, n)
			if seen[at] {
				continue
			}
			seen[at] = true
			if code == 0 {
				a.noteGroupLog(at)
			}
			p := kmsg.OffsetFetchResponseGroupTopicPartition{
				Partition:   n,
				Offset:      noOffset,
				LeaderEpoch: wire.NoEpoch,
				Metadata:    new(""),
				ErrorCode:   code,
			}
			if code == 0 && unstable[at] {
				p.ErrorCode = kerr.UnstableOffsetCommit.Code
			}
			if i, found := slices.BinarySearchFunc(offsets, at, compareOffset); found && p.ErrorCode == 0 {
				o := offsets[i]
				p.Offset = cmp.Or(o.GetNegative(), int64(min(o.Offset, math.MaxInt64)))
				p.Metadata = &o.Metadata
				if o.LeaderEpoch != nil {
					p.LeaderEpoch = *o.LeaderEpoch
				}
			}
			results.Partitions = append(results.Partitions, p)
		}
		topics = append(topics, results)
	}
	return topics
}

func compareOffset(o *pb.GroupOffset, at wire.TopicPartition) int {
	return cmp.Or(cmp.Compare(o.Log, at.Topic), cmp.Compare(o.Partition, uint32(at.Partition)))
}

// readable returns the partitions of sorted offsets, in the logs that the client may read.
func (a *API) readable(offsets []*pb.GroupOffset) (topics []kmsg.OffsetFetchRequestGroupTopic) {
	for i, o := range offsets {
		if i == 0 || o.Log != offsets[i-1].Log {
			topics = append(topics, kmsg.OffsetFetchRequestGroupTopic{Topic: o.Log})
		}
		last := &topics[len(topics)-1]
		last.Partitions = append(last.Partitions, int32(o.Partition))
	}
	return slices.DeleteFunc(topics, func(t kmsg.OffsetFetchRequestGroupTopic) bool {
		return a.caller.Allow(auth.Read, t.Topic) != nil
	})
}
