package group

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/tidemark/tidemark/service/reason"
)

var errFull = reason.New(reason.NoSpace, "the disk is full")

// rejoin takes a stable group to CompletingRebalance.
func (r *rig) rejoin(leader, follower *consumer) {
	r.t.Helper()
	joining := leader.join()
	r.has(nil, follower.join().answer().ErrorCode)
	r.has(nil, joining.answer().ErrorCode)
}

func TestMembersGoOnAfterARestart(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		r.pass(session - 1)
		r.restart()
		r.pass(session - 1)
		r.pass(2*rebalance, a, b)
		r.is(Stable, a, b)
		require.NoError(t, a.commit(1).answer())
		require.Equal(t, a.id, b.join().answer().LeaderID)
		require.Equal(t, b.id, string(b.sync().answer().MemberAssignment))

		r.restart()
		r.pass(session, a) // b is not back
		r.is(PreparingRebalance, a)
	})
}

func TestAnEmptyGroupStaysEmptyAfterARestart(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		require.NoError(t, a.commit(1).answer())
		r.rejoin(a, b)
		resume := r.disk.stall("save")
		a.sync(a, b)
		a.leave()
		b.leave()
		closing := begin(t, func() bool { r.Close(); return true }, nil).waits()
		resume(nil)
		closing.answer()
		r.restart()
		r.is(Empty)
		r.settle(r.consumer())
		require.EqualValues(t, 4, r.views()[0].Membership.Generation)
	})
}

func TestAssignmentsWaitForTheSaveAndHeartbeatsDoNot(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		r.rejoin(a, b)
		resume := r.disk.stall("save")
		leading := a.sync(a, b).waits()
		r.has(nil, b.heartbeat())
		following := b.sync().waits()
		other := r.consumer()
		other.req.Group = "other"
		r.settle(other)
		r.pass(2 * rebalance) // a slow disk is not the members' fault
		resume(nil)
		r.has(nil, leading.answer().ErrorCode)
		r.has(nil, following.answer().ErrorCode)
	})
}

func TestAFailedSaveCausesARebalance(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.static("b"))
		r.rejoin(a, b)
		resume := r.disk.stall("save")
		leading, following := a.sync(a, b), b.sync()
		resume(errFull)
		r.has(kerr.CoordinatorNotAvailable, leading.answer().ErrorCode)
		r.has(kerr.CoordinatorNotAvailable, following.answer().ErrorCode)
		r.is(PreparingRebalance, a, b)
		r.settle(a, b)

		resume, b = r.disk.stall("save"), r.static("b")
		joining := b.join()
		resume(errFull)
		r.has(kerr.CoordinatorNotAvailable, joining.answer().ErrorCode)
		r.has(kerr.RebalanceInProgress, a.heartbeat())
		r.stable(a, b)
	})
}

func TestTheSaveOfAnEarlierGenerationAnswersNothing(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		r.rejoin(a, b)
		resume := r.disk.stall("save")
		a.sync(a, b)
		a.req.Protocols[0].Metadata = subscription("", "b")
		r.rejoin(a, b)
		following := b.sync()
		resume(nil)
		following.waits()
		a.sync(a, b).answer()
		require.Equal(t, b.id, string(following.answer().MemberAssignment))
	})
}

func TestARebalanceDropsASaveThatHasNotStarted(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		resume := r.disk.stall("commit")
		a.commit(1)
		r.rejoin(a, b)
		a.sync(a, b)
		a.req.Protocols[0].Metadata = subscription("", "b")
		r.rejoin(a, b)
		resume(nil)
		r.is(CompletingRebalance, a, b)
	})
}

func TestCloseAnswersEveryWaitingRequest(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		r.rejoin(a, b)
		other := r.consumer()
		other.req.Group = "other"
		syncing, joining := b.sync(), other.join()
		r.Close()
		r.has(kerr.NotCoordinator, syncing.answer().ErrorCode)
		r.has(kerr.NotCoordinator, joining.answer().ErrorCode)
		r.has(kerr.NotCoordinator, a.heartbeat())
		r.has(kerr.NotCoordinator, a.leave())
		r.has(kerr.NotCoordinator, a.join().answer().ErrorCode)
		require.Equal(t, reason.Stopping, reason.Of(a.commit(1).answer()))
		r.pass(2 * rebalance)
		require.Len(t, r.disk.Group("g").Membership.Members, 2)
	})
}
