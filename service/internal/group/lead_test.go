package group

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
)

func (r *rig) loseLead() { r.setLeader(engine.Leader{Peer: &pb.Peer{Id: 2, Name: "other"}}) }
func (r *rig) takeLead() { r.setLeader(engine.Leader{Peer: r.disk.Self(), Here: true}) }

func (r *rig) setLeader(next engine.Leader) {
	r.disk.mu.Lock()
	defer r.disk.mu.Unlock()
	next.Epoch = r.disk.leader.Epoch + 1
	r.disk.leader = next
}

func TestAnotherServerRefusesEverything(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, _ := r.stable(r.consumer(), r.consumer())
		r.loseLead()
		r.has(kerr.NotCoordinator, a.heartbeat())
		r.has(kerr.NotCoordinator, a.sync().answer().ErrorCode)
		r.has(kerr.NotCoordinator, a.join().answer().ErrorCode)
		r.has(kerr.NotCoordinator, a.leave())
		_, describing := r.Describe("g")
		_, listing := r.Views()
		for _, err := range []error{describing, listing, a.commit(1).answer(), r.Commit("", "h", at("a", 1)), r.Delete("g"), r.Confirm(t.Context())} {
			require.Equal(t, reason.NotLeader, reason.Of(err))
			require.Equal(t, "other", reason.InfoOf(err).LeaderId)
		}
	})
}

func TestADeposedCoordinatorExpiresNoMember(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		r.loseLead()
		r.pass(2 * session)
		require.Len(t, r.disk.Group("g").GetMembership().GetMembers(), 2)
		r.takeLead()
		r.pass(2*session, a, b)
		r.is(Stable, a, b)
		require.NoError(t, a.commit(1).answer())
	})
}

func TestTheLeadIsFollowedWithoutARequest(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		r.disk.clustered = true
		r.restart()
		a, _ := r.stable(r.consumer(), r.consumer())
		joining := a.join().waits()
		r.loseLead()
		r.pass(watchEvery)
		r.has(kerr.NotCoordinator, joining.answer().ErrorCode)
		r.takeLead()
		r.pass(session + time.Second)
		require.Nil(t, r.disk.Group("g"))
	})
}

func TestANewEpochLoadsWhatAnotherCoordinatorHasSaved(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, _ := r.stable(r.consumer(), r.consumer())
		require.NoError(t, r.disk.DeleteGroup("g"))
		r.takeLead()
		r.has(kerr.UnknownMemberID, a.heartbeat())
	})
}

func TestANewEpochWaitsForTheWritesOfTheOldOne(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		a, b := r.stable(r.consumer(), r.consumer())
		r.rejoin(a, b)
		resume := r.disk.stall("save")
		syncing := a.sync(a, b).waits()
		r.takeLead()
		r.has(kerr.NotCoordinator, b.heartbeat())
		r.has(kerr.NotCoordinator, syncing.answer().ErrorCode)
		resume(nil)
		require.Equal(t, b.id, string(b.sync().answer().MemberAssignment))
	})
}

func TestConfirmNeedsAMajority(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		resume := r.disk.stall("barrier")
		confirming := begin(t, func() error { return r.Confirm(t.Context()) }, nil).waits()
		r.loseLead()
		resume(nil)
		require.Equal(t, reason.NotLeader, reason.Of(confirming.answer()))
	})
}
