package group

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

func (r *rig) committed() (offsets []string) {
	for _, o := range r.disk.Group("g").GetOffsets() {
		offsets = append(offsets, fmt.Sprint(o.Log, o.Offset))
	}
	return offsets
}

func TestWhoMayCommitDependsOnTheState(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		outsider, stale := r.consumer(), r.consumer()
		outsider.generation, stale.id, stale.generation = -1, "gone", 1
		require.Equal(t, kerr.UnknownMemberID, stale.commit(9).answer())
		require.NoError(t, outsider.commit(1).answer())
		r.is(Empty)

		a, b := r.stable(r.consumer(), r.consumer())
		require.Equal(t, kerr.UnknownMemberID, outsider.commit(9).answer())
		require.Equal(t, reason.GroupInUse, reason.Of(r.Commit("", "g", at("a", 9))))
		require.NoError(t, b.commit(2).answer())
		joining := a.join()
		require.NoError(t, b.commit(3).answer(), "a member commits before it joins")
		b.join().answer()
		require.Equal(t, kerr.IllegalGeneration, a.commit(9).answer())
		joining.answer()
		require.Equal(t, kerr.RebalanceInProgress, a.commit(9).answer())
		require.Equal(t, []string{"a3"}, r.committed())
	})
}

func TestACommitCountsAsAHeartbeat(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		r.pass(session-1, a)
		b.commit(1).answer()
		r.pass(session-1, a)
		r.is(Stable, a, b)
	})
}

func TestTheNextGenerationWaitsForCommitsInFlight(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		resume := r.disk.stall("commit")
		first, second := a.commit(7).waits(), b.commit(7).waits()
		a.leave()
		b.leave()
		c := r.consumer()
		joining := c.join()
		r.pass(InitialDelay)
		joining.answer()
		syncing := c.sync(c).waits()
		resume(nil)
		r.has(nil, syncing.answer().ErrorCode)
		require.NoError(t, first.answer())
		require.NoError(t, second.answer())
	})
}

func TestOnlyAnEmptyGroupIsDeleted(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		require.Equal(t, reason.NoSuchGroup, reason.Of(r.Delete("g")))
		require.Equal(t, reason.Invalid, reason.Of(r.Delete("")))
		require.NoError(t, r.Commit("", "g", at("a", 1)))
		a := r.consumer()
		r.settle(a)
		require.Equal(t, reason.GroupInUse, reason.Of(r.Delete("g")))
		a.leave()
		require.NoError(t, r.Delete("g"))
		require.Empty(t, r.views())
		require.Empty(t, r.groups)
	})
}

func TestOffsetsOfSubscribedLogsAreNotDeleted(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		both := slices.Concat(at("a", 1), at("b", 2))
		_, err := r.DeleteOffsets("g", both)
		require.Equal(t, reason.NoSuchGroup, reason.Of(err))
		require.NoError(t, r.Commit("", "g", both))

		worker := r.consumer()
		worker.req.ProtocolType = "connect"
		r.settle(worker)
		_, err = r.DeleteOffsets("g", both)
		require.Equal(t, reason.GroupInUse, reason.Of(err))
		worker.leave()

		greedy := r.consumer()
		greedy.req.Protocols[0].Metadata = subscription("", make([]string, 10_001)...)
		r.settle(greedy)
		_, err = r.DeleteOffsets("g", both)
		require.Equal(t, reason.GroupInUse, reason.Of(err), "too many topics to read")
		greedy.leave()

		r.settle(r.consumer())
		subscribed, err := r.DeleteOffsets("g", both)
		require.NoError(t, err)
		require.Equal(t, map[string]bool{"a": true}, subscribed)
		require.Equal(t, []string{"a1"}, r.committed())
	})
}

func assignment(topics ...kmsg.ConsumerMemberAssignmentTopic) []byte {
	return (&kmsg.ConsumerMemberAssignment{Version: 3, Topics: topics}).AppendTo(nil)
}

func TestDescribeShowsOwnersOffsetsAndHighWatermarks(t *testing.T) {
	type topic = kmsg.ConsumerMemberAssignmentTopic
	run(t, func(t *testing.T, r *rig) {
		log, _ := r.disk.Log("b")
		p, _ := log.Partition(0)
		batch, _ := entry.Pack([]*pb.Record{{}, {}, {}}, 0)
		ticket, err := p.Append(batch, engine.Conditions{})
		require.NoError(t, err)
		require.NoError(t, ticket.Wait(t.Context()))
		require.NoError(t, r.Commit("", "g", at("b", 2)))

		a, b := r.stable(r.consumer(), r.static("b"))
		r.rejoin(a, b)
		req := a.syncRequest()
		req.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{
			{MemberID: a.id, MemberAssignment: assignment(topic{Topic: "none", Partitions: []int32{0}}, topic{Topic: "a", Partitions: []int32{1, 2, -1}})},
			{MemberID: b.id, MemberAssignment: []byte("garbage")},
		}
		a.sendSync(req).answer()
		info, err := r.Describe("g")
		require.NoError(t, err)
		require.Equal(t, &pb.GroupInfo{
			UsedMs: r.disk.Group("g").UsedMs,
			Group:  "g", Type: "classic", State: Stable, ProtocolType: "consumer", Protocol: "range", Generation: 2,
			Members: []*pb.GroupMember{
				{Id: a.id, ClientId: "test", Host: "::1", Type: "classic"},
				{Id: b.id, InstanceId: "b", ClientId: "test", Host: "::1", Type: "classic"},
			},
			Partitions: []*pb.GroupPartition{{Log: "a", Partition: 1, MemberId: a.id}, {Log: "b", Offset: new(uint64(2)), HighWatermark: 3}},
		}, info)
		_, err = r.Describe("other")
		require.Equal(t, reason.NoSuchGroup, reason.Of(err))
	})
}
