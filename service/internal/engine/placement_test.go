package engine

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/moves"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/waltest"
)

// withPlaced runs a test on n voters. The log "a" has one partition, on the members with those ids.
func withPlaced(t *testing.T, n int, members []uint64, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t).found(n)
		_, err := f.nodes[0].CreateLog("a", small(), members)
		require.NoError(t, err)
		f.settle()
		test(f)
	})
}

func factor(partitions, replicas uint32) *pb.LogConfig {
	return &pb.LogConfig{Partitions: partitions, ReplicationFactor: &replicas}
}

// assign begins a move of the log "a". Without members, it cancels the move.
func (f *fleet) assign(members ...uint64) {
	f.t.Helper()
	results, err := PlacementOf(f.members()[0].Engine).Assign(ctx, []Assignment{{Log: "a", Members: members}})
	require.NoError(f.t, err)
	require.NoError(f.t, results[0])
}

// rest waits until no partition moves.
func (f *fleet) rest() {
	f.t.Helper()
	f.await("the moves to end", func() bool {
		return !slices.ContainsFunc(f.members(), func(n *node) bool { return n.Status(ctx).Moves > 0 })
	})
	f.settle()
}

// copies returns the directories of the log "a", by member.
func (f *fleet) copies() map[string][]string {
	all := map[string][]string{}
	for _, n := range f.nodes {
		list, _ := n.disk.ReadDir("data/logs/1")
		for _, file := range list {
			all[n.name] = append(all[n.name], file.Name())
		}
	}
	return all
}

// isOn requires that exactly these members have files of the log "a", and serve its records.
func (f *fleet) isOn(end uint64, names ...string) {
	f.t.Helper()
	f.rest()
	require.ElementsMatch(f.t, names, slices.Collect(maps.Keys(f.copies())))
	for _, n := range f.members() {
		if slices.Contains(names, n.name) {
			require.Len(f.t, f.copies()[n.name], 1)
			n.holds(0, end)
		} else {
			_, err := n.a().Cursor(0)
			require.Equal(f.t, f.leader().name, requireReason(f.t, reason.NotLeader, err).LeaderId)
		}
	}
}

// spread returns the leaders and the replicas of each member that stays.
func (f *fleet) spread() (leads, replicas []uint32) {
	for _, m := range f.members()[0].Status(ctx).Members {
		leads, replicas = append(leads, m.Leads), append(replicas, m.Replicas)
	}
	return leads, replicas
}

func (f *fleet) awaitLeads(want ...uint32) {
	f.t.Helper()
	f.await(fmt.Sprint("the leaders ", want), func() bool {
		leads, _ := f.spread()
		return slices.Equal(leads, want)
	})
}

func TestLeadersSpreadAndReturnAfterARestartButNotAfterATransfer(t *testing.T) {
	t.Parallel()
	withFleet(t, 3, func(f *fleet) {
		a, b := f.nodes[0], f.nodes[1]
		for i, partitions := range []uint32{1, 3, 7} {
			_, err := b.CreateLog(fmt.Sprint("x", i), &pb.LogConfig{Partitions: partitions})
			require.NoError(t, err)
		}
		leads, _ := f.spread()
		require.Equal(t, []uint32{4, 4, 4}, leads, "at once")

		b.crash()
		f.await("new leaders", func() bool { leads, _ := f.spread(); return leads[0]+leads[2] == 12 })
		b.start()
		f.awaitLeads(4, 4, 4)

		require.NoError(t, a.TransferLeadership(ctx, "c"))
		time.Sleep(5 * time.Minute)
		leads, _ = f.spread()
		require.Equal(t, []uint32{0, 0, 12}, leads)

		log, _ := a.Log("x1")
		require.NoError(t, PlacementOf(a.Engine).ElectPreferred(ctx, map[*Log][]uint32{log: {0, 1, 2}}))
		f.awaitLeads(1, 1, 10)
		_, err := PlacementOf(a.Engine).Rebalance(ctx, new(pb.RebalanceRequest))
		require.NoError(t, err)
		f.awaitLeads(4, 4, 4)
	})
}

func TestManualElectionsNeitherSpreadNorPlace(t *testing.T) {
	withManualFleet(t, 3, func(f *fleet) {
		a := f.nodes[0]
		_, err := a.CreateLog("b", &pb.LogConfig{Partitions: 5})
		require.NoError(t, err)
		time.Sleep(time.Minute)
		leads, _ := f.spread()
		require.Equal(t, []uint32{6, 0, 0}, leads)
		_, err = a.CreateLog("c", factor(1, 2))
		requireReason(t, reason.Invalid, err)
	})
}

func TestSixMembersHaveHalfEachAndASeventhGetsItsShare(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t).found(6)
		a, placement := f.nodes[0], PlacementOf(f.nodes[0].Engine)
		_, err := a.CreateLog("a", factor(42, 7))
		requireReason(t, reason.Invalid, err)
		_, err = a.CreateLog("a", factor(42, 3))
		require.NoError(t, err)
		leads, replicas := f.spread()
		require.Equal(t, slices.Repeat([]uint32{7}, 6), leads)
		require.Equal(t, slices.Repeat([]uint32{21}, 6), replicas)
		require.Len(t, a.member.Loop.Survey()[0].Seats.Voters, 5, "of the meta log")

		g := f.spare(waltest.New(512))
		f.add(g)
		plan, err := placement.Rebalance(ctx, &pb.RebalanceRequest{DryRun: true})
		require.NoError(t, err)
		require.Len(t, plan.Moves, 18)
		require.Zero(t, a.Status(ctx).Moves)

		f.drop(func(to string, m Message) bool { return to == "g" && m.Group != 0 })
		for range 2 {
			begun, err := placement.Rebalance(ctx, new(pb.RebalanceRequest))
			require.NoError(t, err)
			require.Len(t, begun.Moves, 18, "a second plan knows the first")
		}
		time.Sleep(5 * time.Second)
		running, err := placement.Moves(ctx)
		require.NoError(t, err)
		require.Len(t, slices.DeleteFunc(running.Moves, (*pb.Move).GetWaiting), moves.MaxCopies)
		f.dropNothing()
		f.rest()
		f.awaitLeads(slices.Repeat([]uint32{6}, 7)...)
		stored := func(n *node) int { // with or without files
			copies, others, err := n.member.Dir.Replicas(1)
			require.NoError(t, err)
			return len(copies) + len(others)
		}
		for _, n := range f.nodes {
			require.Equal(t, 18, stored(n))
		}

		_, err = placement.Rebalance(ctx, &pb.RebalanceRequest{Drain: "b"})
		require.NoError(t, err)
		f.rest()
		require.Zero(t, stored(f.nodes[1]))
		_, err = a.CreateLog("more", factor(6, 3))
		require.NoError(t, err)
		_, replicas = f.spread()
		require.Zero(t, replicas[1])
	})
}

func TestANewLogGetsAReplicaInARackThatIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t).found(5)
		for i, n := range f.nodes {
			require.NoError(t, n.stop())
			n.options.Cluster.Rack = fmt.Sprint("rack", i%3)
			n.start()
			f.settle()
		}
		f.nodes[2].crash()
		time.Sleep(3 * time.Second)
		log, err := f.nodes[0].CreateLog("a", factor(4, 3))
		require.NoError(t, err)
		for _, r := range log.Replicas() {
			require.Contains(t, r.Members, uint64(3))
		}
		f.leader().fill(1, 1)
	})
}

func TestAMoveSwapsAllVotersAtOnceAndAReturningReplicaIsAnotherOne(t *testing.T) {
	withPlaced(t, 5, []uint64{1, 2, 3}, func(f *fleet) {
		f.leader().fill(300, 1)
		var joint atomic.Int64
		f.drop(func(_ string, m Message) bool {
			for _, e := range m.Entries {
				if c := new(raftpb.ConfChangeV2); e.GetType() == raftpb.EntryConfChangeV2 && proto.Unmarshal(e.Data, c) == nil {
					joint.Store(max(joint.Load(), int64(len(c.Changes))))
				}
			}
			return false
		})
		f.assign(4, 5, 3)
		f.isOn(300, "c", "d", "e")
		require.EqualValues(t, 4, joint.Load())
		require.Equal(t, "d", f.leader().name)

		f.leader().fill(10, 1)
		f.assign(1)
		f.isOn(310, "a")
		require.Regexp(t, `^0\.\d+$`, f.copies()["a"][0])
		f.nodes[0].crash()
		f.nodes[0].start()
		f.leader().fill(1, 1)
		f.assign(2)
		f.isOn(311, "b")
	})
}

func TestAMoveToADeadMemberCanBeCancelled(t *testing.T) {
	withPlaced(t, 4, []uint64{1, 2, 3}, func(f *fleet) {
		d, placement := f.nodes[3], PlacementOf(f.nodes[0].Engine)
		f.leader().fill(300, 1)
		_, err := placement.Rebalance(ctx, &pb.RebalanceRequest{BytesPerSecond: 1 << 10})
		require.NoError(t, err)
		f.leader().put(pack(&pb.Record{Value: valueAt(300)}), Conditions{})
		f.drop(func(to string, m Message) bool { return to == "d" && m.Group != 0 })
		f.assign(4, 2, 3)
		f.await("the new files", func() bool { return f.copies()["d"] != nil })
		require.Contains(t, requireReason(t, reason.NotLeader, d.a().ReadBarrier(ctx)).Message, "is being copied to d")
		d.crash()
		f.drop(func(string, Message) bool { return false })
		time.Sleep(10 * time.Second)
		require.Len(t, f.copies(), 4, "no file goes before the move has ended")
		f.leader().fill(1, 1)

		left, err := placement.CancelMoves(ctx)
		require.NoError(t, err)
		require.Empty(t, left.Moves[0].Copying)
		f.rest()
		d.start()
		f.isOn(302, "a", "b", "c")
		results, err := placement.Assign(ctx, []Assignment{{Log: "a"}, {Log: "a", Members: []uint64{1, 1}}, {Log: "x", Members: []uint64{1}}})
		require.NoError(t, err)
		require.ErrorIs(t, results[0], ErrNoMove)
		requireReason(t, reason.Invalid, results[1])
		requireReason(t, reason.NoSuchLog, results[2])
	})
}

func TestTheRateLimitsOnlyTheOldRecordsOfAMove(t *testing.T) {
	t.Parallel()
	withPlaced(t, 2, []uint64{1}, func(f *fleet) {
		a, value := f.nodes[0], make([]byte, 500<<10)
		for range 24 {
			a.put(pack(&pb.Record{Value: value}), Conditions{})
		}
		_, err := PlacementOf(a.Engine).Rebalance(ctx, &pb.RebalanceRequest{BytesPerSecond: 1 << 20})
		require.NoError(t, err)
		f.assign(1, 2)
		began := time.Now()
		for a.Status(ctx).Moves > 0 { // the writer is faster than the limit
			a.put(pack(&pb.Record{Value: value}), Conditions{})
			time.Sleep(400 * time.Millisecond)
			require.Less(t, time.Since(began), 16*time.Second)
		}
		require.Greater(t, time.Since(began), 10*time.Second)
	})
}

func TestCopiesThatWaitForTheRateAreNotSentAgainAndAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t).found(2)
		placement, value := PlacementOf(f.nodes[0].Engine), make([]byte, 500<<10)
		log, err := f.nodes[0].CreateLog("a", &pb.LogConfig{Partitions: 4}, slices.Repeat([][]uint64{{1}}, 4)...)
		require.NoError(t, err)
		for n := range uint32(4) {
			p, _ := log.Partition(n)
			_, err := try(p, pack(&pb.Record{Value: value}), Conditions{})
			require.NoError(t, err)
		}
		var sent atomic.Int64
		f.drop(func(_ string, m Message) bool {
			for _, e := range m.Entries {
				sent.Add(int64(len(e.Data)))
			}
			return false
		})
		_, err = placement.Rebalance(ctx, &pb.RebalanceRequest{BytesPerSecond: 100 << 10, Drain: "a"})
		require.NoError(t, err)
		f.rest()
		require.Less(t, sent.Load(), int64(2*4*len(value)))
	})
}

func TestALogOnAllMembersGetsAFactorAndRemovedMembersGiveTheirReplicasUp(t *testing.T) {
	withFleet(t, 4, func(f *fleet) {
		a := f.nodes[0]
		f.leader().fill(50, 1)
		config := small()
		config.ReplicationFactor = new(uint32(3))
		_, err := a.UpdateLog("a", config)
		require.NoError(t, err)
		f.rest()
		require.Len(t, f.copies(), 3)
		log, err := a.UpdateLog("a", small())
		require.NoError(t, err)
		require.EqualValues(t, 3, log.Config.GetReplicationFactor(), "a released client knows no factor")

		f.assign(1, 2, 3)
		f.isOn(50, "a", "b", "c")
		f.nodes[1].wipe()
		require.NoError(t, a.AddMember(ctx, &pb.AddMemberRequest{Id: "b", Replace: true}))
		f.isOn(50, "a", "b", "c")
		require.NoError(t, a.SetRole(ctx, "c", pb.Peer_REMOVED))
		f.await("c to stop", func() bool { return f.nodes[2].Err() != nil })
		f.nodes[2].disk = waltest.New(512)
		f.isOn(50, "a", "b", "d")
		_, err = PlacementOf(a.Engine).Rebalance(ctx, &pb.RebalanceRequest{Drain: "d"})
		require.Contains(t, requireReason(t, reason.Invalid, err).Message, "no other member")
	})
}

func TestARemovedMemberStillMovesThePartitionsThatItLeads(t *testing.T) {
	withPlaced(t, 3, []uint64{3}, func(f *fleet) {
		f.leader().fill(50, 1)
		require.NoError(t, f.nodes[0].SetRole(ctx, "c", pb.Peer_REMOVED))
		f.await("c to stop", func() bool { return f.nodes[2].Err() != nil })
		f.nodes[2].disk = waltest.New(512)
		f.isOn(50, f.leader().name)
	})
}

func TestAPartitionKeepsItsLiveReplicasAndGetsItsFactorBack(t *testing.T) {
	withPlaced(t, 4, []uint64{1, 2, 3, 4}, func(f *fleet) {
		a := f.nodes[0]
		require.NoError(t, a.SetRole(ctx, "d", pb.Peer_LEARNER))
		f.isOn(0, "a", "b", "c")
		require.NoError(t, a.SetRole(ctx, "d", pb.Peer_VOTER))
		f.isOn(0, "a", "b", "c", "d")

		f.nodes[2].crash()
		time.Sleep(2 * time.Second)
		log, err := a.UpdateLog("a", factor(1, 3))
		require.NoError(t, err)
		require.ElementsMatch(t, []uint64{1, 2, 4}, log.Replicas()[0].Members)
	})
}

func TestACancelEndsASlowCopyOfRuns(t *testing.T) {
	withPlaced(t, 2, []uint64{1}, func(f *fleet) {
		a, placement := f.nodes[0], PlacementOf(f.nodes[0].Engine)
		_, err := a.UpdateLog("a", compacting())
		require.NoError(t, err)
		for i := range 40 {
			a.put(pack(&pb.Record{Key: fmt.Append(nil, i), Value: make([]byte, 100<<10)}), Conditions{})
		}
		time.Sleep(2 * time.Second)
		require.NoError(t, a.CompactLog(ctx, "a"))
		_, err = placement.Rebalance(ctx, &pb.RebalanceRequest{BytesPerSecond: 1 << 10})
		require.NoError(t, err)
		f.assign(2)
		time.Sleep(time.Minute)
		list, err := placement.Moves(ctx)
		require.NoError(t, err)
		require.Greater(t, list.Moves[0].CopiedBytes, uint64(100<<10), "the progress")
		f.assign()
		f.await("the copy to go", func() bool { return f.copies()["b"] == nil })
	})
}

func TestAMemberWithoutAReplicaKnowsTheEndAndTheProducers(t *testing.T) {
	withPlaced(t, 3, []uint64{2}, func(f *fleet) {
		a := f.nodes[0]
		producer, err := a.InitProducer("p")
		require.NoError(t, err)
		time.Sleep(time.Minute)
		f.leader().put(batchAt(0, 5), Conditions{Producer: producer})
		require.True(t, a.a().Stats().Unknown)
		PlacementOf(a.Engine).Refresh(ctx, a.Logs(), nil, true)
		require.EqualValues(t, 5, a.a().Stats().HighWatermark)
		idle, err := a.ProducerNames(ctx, func(n ProducerName) bool { return time.Since(n.Used) > 30*time.Second })
		require.NoError(t, err)
		require.Empty(t, idle)

		f.nodes[1].crash()
		f.await("advice", func() bool { return a.warns("log a has no leader: start b") })
	})
}

func TestAdviceTellsAReplacedMemberFromItsSuccessor(t *testing.T) {
	withPlaced(t, 3, []uint64{1, 2}, func(f *fleet) {
		a := f.nodes[0]
		f.nodes[1].wipe()
		f.await("the replacement", func() bool { return a.AddMember(ctx, &pb.AddMemberRequest{Id: "b", Replace: true}) == nil })
		f.await("advice", func() bool { return a.warns("log a has no leader: start the old b") })
	})
}

func TestALogWhoseOnlyMemberIsLostGetsNoAdviceToForce(t *testing.T) {
	withPlaced(t, 3, []uint64{2}, func(f *fleet) {
		a := f.nodes[0]
		f.nodes[1].crash()
		f.await("advice", func() bool { return a.warns("no copy is left") })
		require.NotContains(t, a.warnings(), "promote")
		require.NoError(t, a.DeleteLog("a"))
		require.Empty(t, a.warnings())

		_, err := a.CreateLog("a", small(), []uint64{1})
		require.NoError(t, err)
		f.nodes[1].start() // it was not lost after all
		f.rest()
		f.await("the old files to go", func() bool { return len(f.copies()) == 0 })
		f.leader().fill(1, 1)
		require.Empty(t, a.warnings())
	})
}

func TestForceLeavesThePartitionsThatItDoesNotCover(t *testing.T) {
	withPlaced(t, 5, []uint64{1, 2, 3}, func(f *fleet) {
		a, d := f.nodes[0], f.nodes[3]
		f.leader().fill(20, 1)
		f.assign(4, 2, 3)
		f.rest()
		_, err := a.CreateLog("other", nil, []uint64{1, 2, 3})
		require.NoError(t, err)
		_, err = try(partitionOf(t, a.Engine, "other"), batchAt(0, 7), Conditions{})
		require.NoError(t, err)
		f.settle()
		for _, n := range f.nodes {
			n.crash()
		}
		require.Equal(t, []string{"other"}, d.forceOnce())
		require.Equal(t, d, f.leader())
		d.fill(1, 1)

		a.start()
		f.await("a to rejoin", func() bool { return a.Identity().Takeover != nil && a.Barrier(ctx) == nil })
		require.NoError(t, a.stop())
		require.Equal(t, []string{"a"}, a.forceOnce())

		// The others must miss the first takeover, and so get new replicas. Until d rejoins, it announces that takeover.
		f.await("d to rejoin", func() bool { return d.Identity().Takeover.GetIncarnation() == 2 })
		for _, n := range []*node{f.nodes[1], f.nodes[2], f.nodes[4]} {
			n.start()
		}
		time.Sleep(20 * time.Second)
		f.isOn(21, "b", "c", "d")
		for _, n := range f.nodes[:3] {
			require.NoError(t, checkValues(partitionOf(t, n.Engine, "other"), 0, 7))
		}
		require.Greater(t, raft.GenerationOf(f.nodes[1].member.Loop.Survey()[1].Seats.Voters[2]), uint64(1<<32))
	})
}

// forceOnce starts a member, promotes it by force, and restarts it with elections. It returns the logs that are not covered.
func (n *node) forceOnce() (uncovered []string) {
	n.options.Cluster.Manual, n.options.Cluster.ReplicationFactor = true, 3
	n.start()
	began := time.Now()
	losses, err := n.Promote(ctx, &pb.PromoteRequest{Id: n.name, Force: true})
	require.NoError(n.t, err)
	require.Less(n.t, time.Since(began), 10*time.Second, "it waits only for the partitions that it covers")
	for _, loss := range losses {
		if loss.Uncovered {
			uncovered = append(uncovered, loss.Log)
		}
	}
	require.NoError(n.t, n.stop())
	n.options.Cluster.Manual = false
	n.start()
	return uncovered
}

func TestForceForOnePartitionCutsNoLogThatHasALeader(t *testing.T) {
	withFleet(t, 5, func(f *fleet) {
		a, c := f.nodes[0], f.nodes[2]
		_, err := a.CreateLog("orphan", nil, []uint64{3, 4, 5})
		require.NoError(t, err)
		for _, n := range f.nodes[3:] {
			n.crash()
			require.NoError(t, a.SetRole(ctx, n.name, pb.Peer_REMOVED))
		}
		time.Sleep(10 * time.Second)
		require.NoError(t, c.stop())
		f.leader().fill(30, 1)
		f.drop(func(to string, m Message) bool { return to == "c" && m.Group == 1<<16 && m.GetType() == raftpb.MsgApp })
		c.options.Cluster.Manual = true
		c.start()
		time.Sleep(time.Second)
		_, err = a.Promote(ctx, &pb.PromoteRequest{Id: "c", Force: true})
		require.Equal(t, "c", requireReason(t, reason.NotLeader, err).LeaderId)
		require.NoError(t, c.stop())
		require.Equal(t, []string{"a"}, c.forceOnce())
		f.dropNothing()
		f.rest()
		require.True(t, a.warns("only c votes in the meta log"))
		f.hold(0, 30)
	})
}

func TestACopyThatAForcedPromotionForgetsStaysAndIsNamed(t *testing.T) {
	withPlaced(t, 3, []uint64{1}, func(f *fleet) {
		a, b, c := f.nodes[0], f.nodes[1], f.nodes[2]
		f.leader().fill(50, 1)
		c.crash()
		f.assign(2)
		f.rest()
		a.crash()
		b.crash()
		c.forceOnce()
		a.start()
		b.start()
		time.Sleep(time.Minute)
		require.True(t, c.warns("b has a copy of log a in "))
		require.Nil(t, a.a().Leader().Peer, "an empty replica must not serve the log")

		stray := regexp.MustCompile(`b has a copy of log a in (\S+), .* stop b, move that directory away`).FindStringSubmatch(c.warnings())
		require.NotNil(t, stray, c.warnings())
		require.NoError(t, b.stop())
		require.NoError(t, b.disk.RemoveAll(stray[1]))
		b.start()
		time.Sleep(time.Minute)
		require.False(t, c.warns("b has a copy"))
	})
}

// A partition of that voter would have nowhere to go.
func TestTheLastVoterThatIsNotDrainedKeepsItsVote(t *testing.T) {
	withFleet(t, 2, func(f *fleet) {
		a := f.nodes[0]
		f.assign(2)
		f.rest()
		_, err := PlacementOf(a.Engine).Rebalance(ctx, &pb.RebalanceRequest{Drain: "a"})
		require.NoError(f.t, err)
		for _, role := range []pb.Peer_Role{pb.Peer_LEARNER, pb.Peer_REMOVED} {
			require.ErrorContains(f.t, a.SetRole(ctx, "b", role), "all other voters are drained")
		}
		_, err = PlacementOf(a.Engine).CancelMoves(ctx)
		require.NoError(f.t, err)
		require.NoError(f.t, a.SetRole(ctx, "b", pb.Peer_LEARNER))
		f.isOn(0, "a")
	})
}

// The learner's member is live, and it has all entries. With its vote, no majority would be left.
func TestAReplicaThatNoLongerAnswersGetsNoVote(t *testing.T) {
	withPlaced(t, 5, []uint64{1}, func(f *fleet) {
		a, c := f.nodes[0], f.nodes[2]
		f.starve("c")
		f.assign(2, 3) // b catches up, and the move waits for c
		time.Sleep(5 * time.Second)
		c.crash()
		time.Sleep(2 * time.Second)
		f.drop(func(to string, m Message) bool { return to == "b" && m.Group != 0 })
		f.assign(1, 2, 3)
		time.Sleep(5 * time.Second)
		require.Equal(t, []uint64{1}, a.member.Loop.Survey()[1].Seats.Voters, "the voters")
		a.fill(1, 1)
		f.drop(func(string, Message) bool { return false })
		c.start()
		f.isOn(1, "a", "b", "c")
	})
}
