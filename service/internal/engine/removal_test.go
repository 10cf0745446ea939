package engine

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/wal/waltest"
)

// Three of four voters commit a change, and only the leader learns that. The other two then still
// count four voters. So they need the removed one, if the leader fails too.
func TestClusterSurvivesItsLeaderDuringARemoval(t *testing.T) {
	withFleet(t, 4, func(f *fleet) {
		a, d := f.leader(), f.nodes[3]
		change := uint64(a.last() + 1)
		f.drop(func(to string, m Message) bool {
			if m.Group == 0 || to == "a" || to == "d" {
				return false
			}
			m.Commit = new(min(m.GetCommit(), change-1))
			return m.GetType() == raftpb.MsgApp && m.GetIndex()+uint64(len(m.Entries)) > change
		})
		require.NoError(f.t, a.SetRole(ctx, "d", pb.Peer_REMOVED))
		f.await("the commit", func() bool { return a.seat(d) != pb.Peer_VOTER })
		time.Sleep(5 * time.Second) // d has the time to stop

		a.crash()
		f.dropNothing()
		f.leader().fill(1, 1)
		f.await("d to stop", func() bool { return d.Err() != nil })
		require.ErrorIs(f.t, d.Err(), ErrRemoved)
	})
}

// The learner lags so far that it has never seen a seat of c. So it thinks that c has left.
func TestRemovedVoterStaysWhileAPartitionNeedsIt(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		a, b, c := f.nodes[0], f.standby(), f.spare(waltest.New(512))
		lagging := func(names ...string) {
			f.drop(func(to string, m Message) bool {
				return m.Group != 0 && m.GetType() == raftpb.MsgApp && slices.Contains(names, to)
			})
		}
		lagging(b.name)
		require.NoError(f.t, a.AddMember(ctx, &pb.AddMemberRequest{Id: c.name, PeerAddress: c.name}))
		f.await("c to vote", func() bool { return c.ClusterID() != "" && a.seat(c) == pb.Peer_VOTER })

		lagging(b.name, c.name)
		require.NoError(f.t, a.SetRole(ctx, c.name, pb.Peer_REMOVED))
		time.Sleep(5 * time.Second)
		require.NoError(f.t, c.Err(), "the partition cannot commit the removal without c")

		f.dropNothing()
		f.await("c to stop", func() bool { return c.Err() != nil })
		a.fill(1, 1)
		f.hold(0, 1)
	})
}

func TestLearnerForgetsASilentLeader(t *testing.T) {
	for name, fail := range map[string]func(*fleet){
		"the leader is dead":             func(f *fleet) { f.nodes[0].crash() },
		"the leader has lost its quorum": func(f *fleet) { f.nodes[1].crash() },
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 2, func(f *fleet) {
				learner := f.standby()
				fail(f)
				time.Sleep(3 * time.Second)
				require.Nil(f.t, learner.a().Leader().Peer)
				status := learner.Status(ctx)
				require.Empty(f.t, status.LeaderId)
				require.EqualValues(f.t, 1, status.Leaderless)
			})
		})
	}
}
