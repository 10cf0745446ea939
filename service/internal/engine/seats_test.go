package engine

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/wal"
)

// slowSync is long enough to act during a sync, and too short for a leader to hand over.
const slowSync = 400 * time.Millisecond

// last returns the index of the last durable entry of the log "a".
func (n *node) last() wal.LSN { return n.a().Stats().WAL.LastLSN() }

// seat returns the role of another node in the log "a", as n has applied it.
func (n *node) seat(other *node) pb.Peer_Role {
	return raft.Seat(n.a().(*replica.Replica).Group.State().Seats, other.Self().Id)
}

func TestLeaderThatForgetsADemotionLearnsItFromTheDemotedMember(t *testing.T) {
	withFleet(t, 2, func(f *fleet) {
		a, b := f.nodes[0], f.nodes[1]
		change := b.last() + 1
		require.NoError(f.t, a.SetRole(ctx, "b", pb.Peer_LEARNER))
		a.disk.SetSyncTime(slowSync)
		f.await("the change", func() bool { return b.last() == change })
		_, err := a.a().Append(batchAt(9, 1), Conditions{})
		require.NoError(f.t, err)
		f.await("its commit", func() bool { return b.seat(b) == pb.Peer_LEARNER })

		a.crash()
		a.start()
		require.Equal(f.t, pb.Peer_VOTER, a.seat(b))
		require.Greater(f.t, b.last(), a.last(), "so b refuses its vote")
		require.Same(f.t, a, f.leader())
	})
}

// changeAndFail changes the role of a node, commits a record, and crashes the leader. Only knowing
// learns that the change is committed. Only longer gets the record, so it refuses its vote.
func (f *fleet) changeAndFail(n *node, role pb.Peer_Role, knowing, longer *node) {
	leader := f.leader()
	change, group := uint64(leader.last()+1), leader.a().(*replica.Replica).Group.ID
	f.update(func(f *fleet) {
		f.tamper = func(to string, m Message) bool {
			if to == longer.name && m.Group == group {
				m.Commit = new(min(m.GetCommit(), change-1))
			}
			return to != knowing.name || m.Group != group || m.GetIndex()+uint64(len(m.Entries)) <= change
		}
	})
	require.NoError(f.t, leader.SetRole(ctx, n.name, role))
	f.await("the commit, in the meta log too", func() bool {
		return knowing.seat(n) == role && !slices.ContainsFunc(knowing.Status(ctx).Members, func(m *pb.Member) bool { return !m.Settled })
	})
	leader.fill(1, 1)

	leader.crash()
	f.update(func(f *fleet) { f.tamper = nil })
	require.NotEqual(f.t, role, longer.seat(n))
	require.Greater(f.t, longer.last(), knowing.last())
}

func TestVoterThatMissesADemotionLearnsItFromTheAnswerToItsCampaign(t *testing.T) {
	withFleet(t, 4, func(f *fleet) {
		b, c, d := f.nodes[1], f.nodes[2], f.nodes[3]
		f.changeAndFail(d, pb.Peer_LEARNER, b, c)
		d.crash()
		require.Same(f.t, c, f.leader())
		f.hold(0, 1)
	})
}

func TestLearnerThatMissesItsPromotionLearnsItFromACandidate(t *testing.T) {
	withFleet(t, 2, func(f *fleet) {
		b, c := f.nodes[1], f.standby()
		f.changeAndFail(c, pb.Peer_VOTER, b, c)
		require.Same(f.t, c, f.leader())
		f.hold(0, 1)
	})
}

func TestLastVoterLeadsAfterACrashThatFollowsTheEndOfARemovedVoter(t *testing.T) {
	// Without a standby, b must not end before a has synced the removal. A standby may sync it first,
	// and then tells a.
	for standbys := range 2 {
		withFleet(t, 2, func(f *fleet) {
			a, b := f.nodes[0], f.nodes[1]
			for range standbys {
				f.standby()
			}
			require.NoError(f.t, a.SetRole(ctx, "b", pb.Peer_REMOVED))
			a.disk.SetSyncTime(slowSync)
			f.await("b to end", func() bool { return b.Err() != nil })

			a.crash()
			a.start()
			require.Same(f.t, a, f.leader())
			f.settle()
		})
	}
}

// The member still looks live, and has all entries. With its vote, no majority would be left.
func TestAMemberThatHasJustFailedGetsNoVote(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		a, b := f.nodes[0], f.standby()
		b.crash()
		require.NoError(t, a.SetRole(ctx, b.name, pb.Peer_VOTER))
		time.Sleep(5 * time.Second)
		require.Equal(t, pb.Peer_LEARNER, a.seat(b))
		a.fill(1, 1)
		b.start()
		f.await("the vote", func() bool { return a.seat(b) == pb.Peer_VOTER })
	})
}
