package engine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/waltest"
)

const (
	bulkSize = 1 << 20        // bytes, of each partition of the log "bulk"
	margin   = smallDisk / 20 // the reserve has the same size
)

// withBulk runs a test on n machines. The log "bulk" has a filled partition on each list of members.
func withBulk(t *testing.T, n int, members [][]uint64, test func(*fleet, []*machine)) {
	t.Parallel()
	withMachines(t, slices.Repeat([]int64{smallDisk}, n), func(f *fleet, all []*machine) {
		config := factor(uint32(len(members)), uint32(len(members[0])))
		config.SegmentBytes = 128 << 10
		_, err := f.members()[0].CreateLog("bulk", config, members...)
		require.NoError(f.t, err)
		require.NoError(f.t, f.flood("bulk", config.Partitions, len(members)*bulkSize))
		test(f, all)
	})
}

func (f *fleet) placement() Placement { return PlacementOf(f.members()[0].Engine) }

// leaveSpare lets another program take the disk, except for the reserve, the margin and size bytes.
func (m *machine) leaveSpare(size int64) {
	time.Sleep(time.Minute) // the journal writes the segments
	replaceFile(m.t, m.disk, "filler", make([]byte, m.free()-2*margin-size))
	time.Sleep(time.Second)
}

func (m *machine) freeSpace() { require.NoError(m.t, m.disk.Remove("filler")) }

func (f *fleet) moveBulk(partition uint32, members ...uint64) {
	f.t.Helper()
	results, err := f.placement().Assign(ctx, []Assignment{{Log: "bulk", Partition: partition, Members: members}})
	require.NoError(f.t, err)
	require.NoError(f.t, results[0])
}

func (f *fleet) rebalance() *pb.MoveList {
	f.t.Helper()
	plan, err := f.placement().Rebalance(ctx, new(pb.RebalanceRequest))
	require.NoError(f.t, err)
	f.rest()
	return plan
}

func (f *fleet) membersOf(name string, partition uint32) []uint64 {
	log, err := f.members()[0].Log(name)
	require.NoError(f.t, err)
	return log.ReplicasOf(partition).Members
}

func (f *fleet) awaitWarning(text string) {
	f.t.Helper()
	f.await("the warning "+text, func() bool { return f.members()[0].warns(text) })
}

func TestAChangeWhoseCopiesDoNotFitIsRefused(t *testing.T) {
	withBulk(t, 3, [][]uint64{{1, 2}}, func(f *fleet, m []*machine) {
		m[2].leaveSpare(bulkSize / 2)
		_, drain := f.placement().Rebalance(ctx, &pb.RebalanceRequest{Drain: "b"})
		_, dryRun := f.placement().Rebalance(ctx, &pb.RebalanceRequest{Remove: "b", DryRun: true})
		_, raise := m[0].UpdateLog("bulk", factor(1, 3))
		for _, err := range []error{drain, dryRun, raise, m[0].SetRole(ctx, "b", pb.Peer_REMOVED), m[0].SetRole(ctx, "b", pb.Peer_LEARNER)} {
			require.Contains(t, requireReason(t, reason.NoSpace, err).Message, "room on c, which needs")
		}

		m[2].freeSpace()
		plan, err := f.placement().Rebalance(ctx, &pb.RebalanceRequest{Remove: "b", DryRun: true})
		require.NoError(t, err)
		require.Equal(t, []string{"c"}, plan.Moves[0].Copying)
		require.Equal(t, []string{"a", "b", "c"}, m[0].roles())
		require.Zero(t, m[0].Status(ctx).Moves)
	})
}

func TestARemovalThatLeavesNoMajorityWithRoomIsRefused(t *testing.T) {
	withBulk(t, 3, [][]uint64{{1, 2, 3}}, func(f *fleet, m []*machine) {
		m[2].leaveSpare(-margin - 100<<10)
		requireReason(t, reason.NoSpace, m[0].SetRole(ctx, "b", pb.Peer_REMOVED))
		f.moveBulk(0, 1, 3)
		f.awaitWarning("waits for room on c, since no majority")
		time.Sleep(5 * time.Second)
		require.NoError(t, f.flood("bulk", 1, 64<<10))
	})
}

func TestTheMovesOfALostMemberBeginAsFarAsTheyFit(t *testing.T) {
	withBulk(t, 4, [][]uint64{{1, 2, 4}, {1, 2, 4}}, func(f *fleet, m []*machine) {
		m[2].leaveSpare(bulkSize * 3 / 2)
		m[3].crash()
		time.Sleep(3 * time.Second)
		require.NoError(t, m[0].SetRole(ctx, "d", pb.Peer_REMOVED))
		time.Sleep(20 * time.Second)
		list, err := f.placement().Moves(ctx)
		require.NoError(t, err)
		require.Len(t, list.Moves, 1)
		require.True(t, list.Moves[0].Waiting)
		require.Contains(t, list.Moves[0].WaitsFor, "room on c")
		require.Equal(t, "the move of log bulk, partition 1", m[0].Status(ctx).Members[3].WaitsFor)

		m[2].freeSpace()
		f.rest()
	})
}

func TestAPlanAvoidsTheMemberWithoutRoom(t *testing.T) {
	withBulk(t, 3, [][]uint64{{1}, {1}, {1}}, func(f *fleet, m []*machine) {
		m[1].leaveSpare(bulkSize / 2)
		f.moveBulk(0, 2)
		f.awaitWarning("waits for room on b")
		f.rebalance()
		require.Empty(t, f.rebalance().Moves)
		_, err := f.placement().Rebalance(ctx, &pb.RebalanceRequest{Drain: "a"})
		require.NoError(t, err)
		f.rest()
		for n := range uint32(3) {
			require.Equal(t, []uint64{3}, f.membersOf("bulk", n))
		}
	})
}

func TestOneEmptyMemberRelievesThreeFullOnes(t *testing.T) {
	withBulk(t, 4, slices.Repeat([][]uint64{{1, 2, 3}}, 3), func(f *fleet, m []*machine) {
		for _, full := range m[:3] {
			full.leaveSpare(-margin - 100<<10)
		}
		requireReason(t, reason.NoSpace, f.flood("bulk", 1, 64<<10))
		require.Empty(t, f.rebalance().Notices)
		require.NoError(t, f.flood("bulk", 3, 3*64<<10))
	})
}

func TestARebalanceNamesTheMemberThatItCannotRelieve(t *testing.T) {
	withBulk(t, 2, [][]uint64{{1, 2}}, func(f *fleet, m []*machine) {
		m[1].leaveSpare(-margin - 100<<10)
		require.Contains(t, fmt.Sprint(f.rebalance().Notices), "b keeps little room")
	})
}

func TestARebalanceNamesTheMemberThatHasNotAnswered(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		f.nodes[2].crash()
		require.Contains(t, fmt.Sprint(f.rebalance().Notices), "c has not answered")
	})
}

func TestNoHandOverGoesToAMemberThatIsShortOfSpace(t *testing.T) {
	withBulk(t, 4, [][]uint64{{1}}, func(f *fleet, m []*machine) {
		m[0].leaveSpare(-margin - 100<<10)
		f.await("another leader", func() bool { return f.leader() != m[0].node })
		requireReason(t, reason.Conflict, m[0].TransferLeadership(ctx, "a"))
		f.leader().Resign(ctx)
		require.NotEqual(t, "a", f.leader().name)
		f.leader().fill(1, 1)
	})
}

func TestANewVoterThatIsShortOfSpaceStopsNoAppend(t *testing.T) {
	withBulk(t, 4, [][]uint64{{1}}, func(f *fleet, m []*machine) {
		require.NoError(t, m[0].SetRole(ctx, "d", pb.Peer_LEARNER))
		m[2].leaveSpare(-margin - 100<<10)
		m[3].leaveSpare(-margin - 100<<10)
		require.NoError(t, m[0].SetRole(ctx, "d", pb.Peer_VOTER))
		require.Equal(t, 3, f.votersAfterAWhile())
		f.leader().fill(1, 1)
		require.Equal(t, "room on its disk", m[0].Status(ctx).Members[3].WaitsFor)
		m[3].freeSpace()
		require.Equal(t, 4, f.votersAfterAWhile())
	})
}

func TestACopyPausesWhenItsRoomGoes(t *testing.T) {
	for _, form := range []string{"entries", "runs"} {
		t.Run(form, func(t *testing.T) {
			withBulk(t, 2, [][]uint64{{1}}, func(f *fleet, m []*machine) {
				if form == "runs" {
					_, err := m[0].UpdateLog("bulk", compacting())
					require.NoError(t, err)
					require.NoError(t, m[0].CompactLog(ctx, "bulk"))
				}
				f.drop(func(_ string, m Message) bool { return m.Group>>16 == 2 })
				f.moveBulk(0, 2)
				m[1].leaveSpare(0)
				f.dropNothing()
				f.awaitWarning("the copy of log bulk waits for room on b")
				require.Greater(t, m[1].free(), int64(margin))
				require.NoError(t, f.flood("a", 1, 64<<10))
				m[1].freeSpace()
				f.rest()
				require.False(t, m[0].warns(""))
			})
		})
	}
}

func TestANewMemberDoesNotFillItsDiskWithTheLogsOnAllMembers(t *testing.T) {
	t.Parallel()
	withMachines(t, []int64{smallDisk}, func(f *fleet, m []*machine) {
		require.NoError(t, f.flood("a", 1, 2*bulkSize))
		b := &machine{f.spare(waltest.New(512)), smallDisk}
		b.reboot()
		b.leaveSpare(bulkSize)
		require.NoError(t, m[0].AddMember(ctx, &pb.AddMemberRequest{Id: "b", PeerAddress: "b"}))
		f.awaitWarning("the copy of log a waits for room on b")
		_, err := m[0].CreateLog("other", nil)
		require.NoError(t, err)

		_, err = m[0].UpdateLog("a", factor(1, 2))
		requireReason(t, reason.NoSpace, err)
		m[0].leaveSpare(-margin - 100<<10) // it still has the only whole copy
		_, err = m[0].UpdateLog("a", factor(1, 1))
		require.NoError(t, err)
		f.rest()
		require.Equal(t, []uint64{1}, f.membersOf("a", 0))
	})
}

func TestALowerFactorDropsTheReplicaWhoseRepairWaits(t *testing.T) {
	t.Parallel()
	for damaged := 1; damaged <= 2; damaged++ {
		withMachines(t, []int64{smallDisk, smallDisk, smallDisk}, func(f *fleet, m []*machine) {
			f.leader().fill(10, 1)
			m[damaged].leaveSpare(0)
			m[damaged].flipBit(3)
			f.awaitWarning("The new copy waits for room")
			_, err := m[0].UpdateLog("a", factor(1, 2))
			require.NoError(t, err)
			f.isOn(10, "a", m[3-damaged].name)
		})
	}
}

func TestAMemberWithADamagedReplicaCallsNoVoterOfItRemoved(t *testing.T) {
	withBulk(t, 3, [][]uint64{{1}}, func(f *fleet, m []*machine) {
		f.leader().fill(10, 1)
		m[1].leaveSpare(0)
		m[1].flipBit(3)
		f.awaitWarning("The new copy waits for room")
		require.NoError(t, m[0].SetRole(ctx, "c", pb.Peer_REMOVED))
		require.Equal(t, 3, f.votersAfterAWhile())
		require.Equal(t, []string{"a", "b", "c leaving"}, m[1].roles())
		require.Equal(t, "the repair of log a on b", m[1].Status(ctx).Members[2].WaitsFor)
		m[1].freeSpace()
		f.await("c to leave", func() bool { return len(m[1].roles()) == 2 })
	})
}

func TestARepairWithoutRoomWaitsUntilTheOperatorDeletesTheDamagedFiles(t *testing.T) {
	t.Parallel()
	withMachines(t, []int64{smallDisk, smallDisk, smallDisk}, func(f *fleet, m []*machine) {
		f.leader().fill(10, 1)
		require.NoError(t, f.flood("a", 1, bulkSize))
		m[1].leaveSpare(bulkSize / 2)
		m[1].flipBit(3)
		f.awaitWarning("The new copy waits for room on b")
		time.Sleep(20 * time.Second)
		require.ElementsMatch(t, []string{"0", "0.damaged"}, f.copies()["b"])
		_, ready := m[1].CaughtUp()
		require.True(t, ready)

		require.NoError(t, m[1].disk.RemoveAll(m[1].path()))
		f.await("the repair", func() bool { return !m[0].warns("") })
		f.rest()
		require.Equal(t, m[0].bounds().HighWatermark, m[1].bounds().HighWatermark)
	})
}

func TestPausedCopiesHoldUpNoVoter(t *testing.T) {
	t.Parallel()
	const paused = 4 // as many as may copy runs at a time
	withMachines(t, []int64{smallDisk, smallDisk, smallDisk}, func(f *fleet, m []*machine) {
		config := compacting()
		config.Partitions = paused
		_, err := f.members()[0].CreateLog("bulk", config, slices.Repeat([][]uint64{{1}}, paused)...)
		require.NoError(t, err)
		require.NoError(t, f.flood("bulk", paused, paused*64<<10))
		require.NoError(t, m[0].CompactLog(ctx, "bulk"))
		f.drop(func(_ string, m Message) bool { return m.Group>>16 == 2 })
		for n := range uint32(paused) {
			f.moveBulk(n, 3)
		}
		m[2].leaveSpare(-margin / 2)
		f.dropNothing()
		f.await("all copies pause", func() bool { return strings.Count(fmt.Sprint(m[0].Status(ctx).Warnings), "the copy of") == paused })

		_, err = m[0].UpdateLog("a", compacting())
		require.NoError(t, err)
		m[2].isolate()
		time.Sleep(5 * time.Second)
		f.leader().setMany("k", 5)
		for _, other := range m[:2] {
			require.NoError(t, other.CompactLog(ctx, "a"))
		}
		m[2].connect()
		f.await("c has the runs", func() bool { return m[2].log().Manifest().End > 0 })
	})
}

func TestATrimEndsThePauseOfACopyOfRuns(t *testing.T) {
	withBulk(t, 2, [][]uint64{{1}}, func(f *fleet, m []*machine) {
		_, err := m[0].UpdateLog("bulk", compacting())
		require.NoError(t, err)
		require.NoError(t, m[0].CompactLog(ctx, "bulk"))
		f.drop(func(_ string, m Message) bool { return m.Group>>16 == 2 })
		f.moveBulk(0, 2)
		m[1].leaveSpare(0)
		f.dropNothing()
		f.awaitWarning("the copy of log bulk waits for room on b")
		_, err = f.lead("bulk", 0).Trim(ctx, bulkSize>>16)
		require.NoError(t, err)
		time.Sleep(3 * time.Minute)
		require.Zero(t, m[0].Status(ctx).Moves)
	})
}
