package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/waltest"
)

// starve keeps the entries of all partitions from a member that still answers.
func (f *fleet) starve(name string) {
	f.drop(func(to string, m Message) bool { return to == name && m.Group != 0 && m.GetType() == raftpb.MsgApp })
}

// votersAfterAWhile returns the number of voters of the log "a".
func (f *fleet) votersAfterAWhile() int {
	time.Sleep(10 * time.Second)
	return len(f.leader().member.Loop.Survey()[1].Seats.Voters)
}

// setRacks restarts each node in the rack that its letter names.
func (f *fleet) setRacks(racks string) {
	for i, n := range f.nodes {
		require.NoError(f.t, n.stop())
		n.options.Cluster.Rack = racks[i : i+1]
		n.start()
		f.settle()
	}
	time.Sleep(time.Second)
	f.settle()
}

func (n *node) notices() string { return fmt.Sprint(n.Status(ctx).Notices) }

func TestAMoveLeavesTheMajorityToNoLaggard(t *testing.T) {
	withPlaced(t, 3, []uint64{1, 2, 3}, func(f *fleet) {
		f.starve("c")
		f.leader().fill(5, 1)
		f.assign(1, 3)
		require.Equal(t, 3, f.votersAfterAWhile())
		f.leader().fill(1, 1)
		require.Contains(t, f.nodes[0].notices(), "the move of log a waits for c to catch up")
		f.dropNothing()
		f.isOn(6, "a", "c")
	})
}

func TestARemovalLeavesTheMajorityToNoLaggard(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a := f.nodes[0]
		f.starve("c")
		a.fill(5, 1)
		require.NoError(t, a.SetRole(ctx, "b", pb.Peer_REMOVED))
		require.Equal(t, 3, f.votersAfterAWhile())
		require.Equal(t, "the other voters of log a to catch up", a.Status(ctx).Members[1].WaitsFor)
		f.dropNothing()
		require.Equal(t, 2, f.votersAfterAWhile())
	})
}

func TestALowerFactorDropsTheLaggard(t *testing.T) {
	t.Parallel()
	for laggard, sound := range map[string]string{"b": "c", "c": "b"} {
		test := func(f *fleet) {
			f.starve(laggard)
			f.leader().fill(5, 1)
			time.Sleep(time.Second)
			_, err := f.nodes[0].UpdateLog("a", factor(1, 2))
			require.NoError(t, err)
			f.isOn(5, "a", sound)
		}
		withPlaced(t, 3, []uint64{1, 2, 3}, test)
		withFleet(t, 3, test)
	}
}

func TestALowerFactorKeepsTheLaggardInTheThirdRack(t *testing.T) {
	withPlaced(t, 4, []uint64{1, 2, 3, 4}, func(f *fleet) {
		f.setRacks("xxyz")
		f.starve("d")
		f.leader().fill(5, 1)
		time.Sleep(time.Second)
		_, err := f.nodes[0].UpdateLog("a", factor(1, 3))
		require.NoError(t, err)
		require.Subset(t, f.membersOf("a", 0), []uint64{3, 4})
	})
}

func TestAHigherFactorDoesNotRestAtTwoVoters(t *testing.T) {
	withPlaced(t, 3, []uint64{1}, func(f *fleet) {
		f.starve("c")
		f.assign(1, 2, 3)
		require.Equal(t, 1, f.votersAfterAWhile())
		f.dropNothing()
		require.Equal(t, 3, f.votersAfterAWhile())
	})
}

func TestAVoterStaysUntilItsSuccessorVotes(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, d := f.nodes[0], f.spare(waltest.New(512))
		f.starve("d")
		require.NoError(t, a.AddMember(ctx, &pb.AddMemberRequest{Id: d.name, PeerAddress: d.name}))
		time.Sleep(time.Second)
		require.NoError(t, a.SetRole(ctx, "b", pb.Peer_REMOVED))
		require.Equal(t, 3, f.votersAfterAWhile())
		f.dropNothing()
		f.settle()
	})
}

func TestANewVoterWaitsRatherThanGiveItsRackHalfOfTheVotes(t *testing.T) {
	t.Parallel()
	withFleet(t, 3, func(f *fleet) {
		d, e := f.spare(waltest.New(512)), f.spare(waltest.New(512))
		f.setRacks("xyzxy")
		f.starve("e")
		for _, n := range []*node{e, d} {
			require.NoError(t, f.nodes[0].AddMember(ctx, &pb.AddMemberRequest{Id: n.name, PeerAddress: n.name}))
		}
		require.Equal(t, 3, f.votersAfterAWhile())
		f.dropNothing()
		require.Equal(t, 5, f.votersAfterAWhile())
	})
}

func TestTheMetaLogSurvivesTheLargestOfThreeRacks(t *testing.T) {
	t.Parallel()
	for _, racks := range []string{"yzxx", "yzxxx"} {
		withFleet(t, len(racks), func(f *fleet) {
			f.setRacks(racks)
			a := f.nodes[0]
			require.Equal(t, []string{"the loss of rack x would stop log a (1 of 1 partitions)"}, a.Status(ctx).Notices)
			for _, n := range f.nodes[2:] {
				n.crash()
			}
			f.await("a coordinator", func() bool { return a.Barrier(ctx) == nil })
		})
	}
}

func TestACancelledFactorIsNamedUntilTheUpdateIsRepeated(t *testing.T) {
	withPlaced(t, 3, []uint64{1}, func(f *fleet) {
		a := f.nodes[0]
		f.starve("c")
		_, err := a.UpdateLog("a", factor(1, 3))
		require.NoError(t, err)
		require.Contains(t, a.notices(), "their moves have not ended")
		time.Sleep(time.Second)
		left, err := f.placement().CancelMoves(ctx)
		require.NoError(t, err)
		const difference = "log a, 1 of 1 partitions: the replication factor is 3, and the number of replicas is 1"
		require.Contains(t, fmt.Sprint(left.Notices), difference)
		f.dropNothing()
		f.rest()
		require.True(t, a.warns(difference))
		require.Equal(t, 2, a.Logs()[0].ReplicasOf(0).Lacking)

		_, err = a.UpdateLog("a", factor(1, 3))
		require.NoError(t, err)
		f.isOn(0, "a", "b", "c")
		require.False(t, a.warns(""))
	})
}

func TestARepeatedUpdateKeepsAnAssignment(t *testing.T) {
	withTunedFleet(t, 3, tuning{}, factor(1, 3), func(f *fleet) {
		f.assign(2)
		_, err := f.nodes[0].UpdateLog("a", factor(1, 3))
		require.NoError(t, err)
		f.isOn(0, "b")
		require.Contains(t, f.nodes[0].notices(), "an assignment has chosen that")
	})
}

func TestANewPartitionCannotBeAssignedToADrainedMember(t *testing.T) {
	withPlaced(t, 2, []uint64{1}, func(f *fleet) {
		_, err := f.placement().Rebalance(ctx, &pb.RebalanceRequest{Drain: "b"})
		require.NoError(t, err)
		_, err = f.members()[0].CreateLog("b", nil, []uint64{2})
		requireReason(t, reason.Invalid, err)
		_, err = f.members()[0].UpdateLog("a", &pb.LogConfig{Partitions: 2}, []uint64{1, 2})
		requireReason(t, reason.Invalid, err)
		f.assign(2) // the operator may
		require.Contains(t, f.nodes[0].notices(), "b should have no replica")
	})
}

func TestAMemberThatIsLostDuringItsDrainCanBeRemoved(t *testing.T) {
	withPlaced(t, 4, []uint64{1, 2, 3}, func(f *fleet) {
		f.leader().fill(5, 1)
		f.starve("d")
		_, err := f.placement().Rebalance(ctx, &pb.RebalanceRequest{Drain: "c"})
		require.NoError(t, err)
		f.nodes[2].crash()
		require.NoError(t, f.nodes[0].SetRole(ctx, "c", pb.Peer_REMOVED))
		require.Equal(t, 3, f.votersAfterAWhile(), "c keeps its vote until d has the copy")
		f.dropNothing()
		f.rest()
		require.Equal(t, []string{"a", "b", "d"}, f.nodes[0].roles())
	})
}

func TestARepeatedDemotionDoesWhatACancelHasEnded(t *testing.T) {
	withPlaced(t, 3, []uint64{1, 2}, func(f *fleet) {
		f.starve("c")
		require.NoError(t, f.nodes[0].SetRole(ctx, "b", pb.Peer_LEARNER))
		_, err := f.placement().CancelMoves(ctx)
		require.NoError(t, err)
		f.dropNothing()
		f.isOn(0, "a", "b")
		require.NoError(t, f.nodes[0].SetRole(ctx, "b", pb.Peer_LEARNER))
		f.isOn(0, "a", "c")
	})
}

// withCancelledDemotion runs a test on n members. The log "a" has the factor 3, and b keeps its replica as a learner.
func withCancelledDemotion(t *testing.T, n int, test func(*fleet)) {
	withTunedFleet(t, n, tuning{}, factor(1, 1), func(f *fleet) {
		a := f.nodes[0]
		_, err := a.UpdateLog("a", factor(1, 3))
		require.NoError(t, err)
		f.assign(1, 2, 3)
		f.rest()
		f.leader().fill(5, 1)
		f.drop(func(_ string, m Message) bool { return m.Group != 0 })
		require.NoError(t, a.SetRole(ctx, "b", pb.Peer_LEARNER))
		left, err := f.placement().CancelMoves(ctx)
		require.NoError(t, err)
		require.EqualValues(t, 1, left.Cancelled.Moves)
		f.dropNothing()
		f.isOn(5, "a", "b", "c")
		test(f)
	})
}

func TestARebalanceEmptiesALearner(t *testing.T) {
	withCancelledDemotion(t, 4, func(f *fleet) {
		require.Contains(t, f.nodes[0].notices(), "b should have no replica; run tidemark rebalance")
		require.Empty(t, f.rebalance().Notices)
		f.isOn(5, "a", "c", "d")
		require.Empty(t, f.nodes[0].Status(ctx).Notices)
	})
}

func TestALowerFactorTakesTheReplicaOfALearner(t *testing.T) {
	withCancelledDemotion(t, 3, func(f *fleet) {
		a := f.nodes[0]
		require.Contains(t, a.notices(), "b should have no replica; add a voter and run tidemark rebalance, or lower the factor")
		require.Empty(t, f.rebalance().Moves, "a misplaced replica is better than none")
		_, err := a.UpdateLog("a", factor(1, 2))
		require.NoError(t, err)
		f.isOn(5, "a", "c")
		require.Empty(t, a.Status(ctx).Notices)
	})
}

func TestAnAssignmentHidesNoMisplacedReplica(t *testing.T) {
	withCancelledDemotion(t, 4, func(f *fleet) {
		a := f.nodes[0]
		_, err := f.placement().Rebalance(ctx, &pb.RebalanceRequest{Drain: "d"})
		require.NoError(t, err)
		f.assign(1, 4)
		f.rest()
		require.Contains(t, a.notices(), "d should have no replica; run tidemark rebalance")
		f.rebalance()
		f.isOn(5, "a", "c")
	})
}

func TestAnAssignmentForTooManyVotersGetsItsOwnAdvice(t *testing.T) {
	withTunedFleet(t, 3, tuning{}, factor(1, 1), func(f *fleet) {
		a := f.nodes[0]
		f.assign(1, 2, 3)
		f.rest()
		for _, name := range []string{"b", "c"} {
			require.NoError(t, a.SetRole(ctx, name, pb.Peer_LEARNER))
			f.rest()
		}
		require.True(t, a.warns("add 2 voters and run tidemark rebalance, or assign fewer replicas"))
		f.assign(1)
		require.False(t, a.warns(""))
	})
}

func TestAfterAForcedPromotionEachAdviceEndsItsLine(t *testing.T) {
	withPlaced(t, 2, []uint64{1, 2}, func(f *fleet) {
		a, b := f.nodes[0], f.nodes[1]
		a.crash()
		b.crash()
		a.forceOnce()
		b.start()
		f.await("advice", func() bool { return a.warns("run tidemark members promote for the others") })
		require.NoError(t, a.SetRole(ctx, "b", pb.Peer_VOTER))
		f.rest()
		require.False(t, a.warns(""))

		f.assign(1)
		_, err := f.placement().Rebalance(ctx, &pb.RebalanceRequest{Drain: "b"})
		require.NoError(t, err)
		f.rest()
		require.Empty(t, a.warnings(), "a drained member votes")
	})
}

func TestWithManualElectionsTheStatusSaysThatItsAdviceMustWait(t *testing.T) {
	withCancelledDemotion(t, 3, func(f *fleet) {
		a := f.nodes[0]
		require.NotContains(t, a.notices(), "refuses a rebalance")
		require.NoError(t, a.stop())
		a.options.Cluster.Manual = true
		a.start()
		f.await("the notice", func() bool {
			return strings.Contains(a.notices(), "refuses a rebalance and a new factor for now: with --elect manual")
		})
	})
}
