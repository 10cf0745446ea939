package engine

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// The first use of zstd makes channels that the whole process shares. They must not belong to a
// synctest bubble, or the next use outside of that bubble is fatal.
func init() {
	b, _ := entry.Pack([]*pb.Record{{Value: make([]byte, 1000)}}, entry.Zstd)
	h := entry.Header{Kind: entry.KindRecords, Codec: b.Codec, Compression: b.Compression, Count: b.Count}
	for range entry.Records(entry.Entry{Header: h, Payload: b.Payload}) {
	}
}

func TestConformanceOfAReplica(t *testing.T) {
	t.Parallel()
	for name, test := range conformance {
		t.Run(name, func(t *testing.T) { withFleet(t, 3, func(f *fleet) { test(f.t, f.leader().rig) }) })
	}
}

func TestFollowerReadsAndNamesTheLeader(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, b := f.nodes[0], f.nodes[1]
		a.fill(10, 2)
		require.NoError(f.t, b.a().ReadBarrier(ctx))
		b.holds(0, 20)
		require.Equal(f.t, "http://a", b.refuses(reason.NotLeader, batchAt(20, 1), Conditions{}).LeaderAddress)
		_, err := b.a().Trim(ctx, 0)
		require.Equal(f.t, "a", requireReason(f.t, reason.NotLeader, err).LeaderId)
	})
}

func TestCommitTakesOneSync(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		const syncTime = 4 * time.Millisecond
		f.leader().fill(1, 1)
		for _, n := range f.nodes {
			n.disk.SetSyncTime(syncTime)
		}
		began := time.Now() // of the bubble, where only the syncs take time
		for range 5 {
			f.nodes[0].fill(1, 1)
		}
		require.Equal(f.t, 5*syncTime, time.Since(began))
	})
}

func TestP1DeposedLeaderDropsOnlyItsOwnSuffix(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		old := f.leader()
		old.fill(5, 1)
		old.isolate()
		old.refuses(reason.UnknownOutcome, batchAt(99, 7), Conditions{})
		f.leader().fill(3, 1)
		old.connect()
		f.hold(0, 8)
	})
}

// A former leader soon gives up its old proposals. That must not hit the changes that it forwards.
func TestFormerLeaderForwardsChangesWithoutDoubt(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		for _, n := range f.nodes {
			n.disk.SetSyncTime(TickEvery / 3) // so a change is under way at each tick
		}
		a := f.nodes[0]
		require.NoError(f.t, a.TransferLeadership(ctx, "b"))
		for i, began := 0, time.Now(); time.Since(began) < 20*TickEvery; i++ {
			_, err := a.CreateLog(fmt.Sprint("log", i), small())
			require.NoError(f.t, err)
		}
	})
}

func TestDeposedLeaderNeitherReadsNorRefusesFromItsOwnState(t *testing.T) {
	for name, call := range map[string]func(Partition) error{
		"barrier": func(p Partition) error { return p.ReadBarrier(ctx) },
		"gap":     func(p Partition) error { _, err := p.Append(batchAt(1, 1), by(7, 0, 1)); return err },
		"expect": func(p Partition) error {
			_, err := p.Append(batchAt(1, 1), Conditions{Expect: new(uint64(1))})
			return err
		},
		"cursor": func(p Partition) error { _, err := p.Cursor(1); return err },
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 3, func(f *fleet) {
				old := f.leader()
				old.isolate()
				requireReason(f.t, reason.NotLeader, call(old.a()))
			})
		})
	}
}

func TestP3PowerLossOfAllRepeatsNoRecord(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		for round := range uint64(3) {
			f.leader().put(batchAt(round*2, 2), by(7, 0, uint32(round*2)))
			for _, n := range f.nodes {
				n.crash()
			}
			for _, n := range f.nodes {
				n.start() // the founder still has Bootstrap
			}
			require.True(f.t, f.leader().put(batchAt(round*2, 2), by(7, 0, uint32(round*2))).Duplicate)
		}
		f.hold(0, 6)
	})
}

func TestP5FollowerBelowTheStartCatchesUpAndKnowsTheProducers(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, c := f.nodes[0], f.nodes[2]
		c.crash()
		a.put(batchAt(0, 1), by(7, 0, 0))
		a.fill(600, 1)
		a.put(batchAt(601, 1), by(8, 0, 0))
		a.trim(500)
		require.Greater(f.t, int(a.a().Stats().WAL.FirstLSN()), 100)

		c.start()
		f.hold(500, 602)
		c.crash()
		c.start()
		f.settle()
		require.NoError(f.t, c.TransferLeadership(ctx, "c"))
		require.Equal(f.t, Result{Duplicate: true}, withoutTime(c.put(batchAt(0, 1), by(7, 0, 0))))
		require.Equal(f.t, Result{Base: 601, Duplicate: true}, withoutTime(c.put(batchAt(601, 1), by(8, 0, 0))))
	})
}

func withoutTime(r Result) Result {
	r.Time = 0
	return r
}

func TestP8FailuresAndRestartsChangeNoMember(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		for i, n := range f.nodes {
			n.Resign(ctx)
			require.False(f.t, n.a().Leader().Here)
			require.NoError(f.t, n.stop())
			f.leader().fill(1, 1)
			time.Sleep(10 * time.Second)
			n.start()
			f.hold(0, uint64(i+1))
			require.Equal(f.t, []string{"a", "b", "c"}, n.roles())
		}
	})
}

func TestP9WipedMemberIsAnotherOneUntilItIsReplaced(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, b := f.nodes[0], f.nodes[1]
		a.fill(10, 1)
		b.wipe()
		time.Sleep(5 * time.Second)
		require.Empty(f.t, b.ClusterID())
		require.ErrorContains(f.t, a.AddMember(ctx, &pb.AddMemberRequest{Id: "b", PeerAddress: "b"}), "members replace b")

		require.NoError(f.t, a.AddMember(ctx, &pb.AddMemberRequest{Id: "b", Replace: true}))
		f.hold(0, 10)
		require.EqualValues(f.t, 4, b.Self().Id)
		require.Equal(f.t, []string{"a", "c", "b"}, b.roles())
		a.crash()
		f.leader().fill(1, 1)
	})
}

func TestRemovedLeaderHandsOverAndStops(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, b := f.nodes[0], f.nodes[1]
		a.fill(3, 1)
		require.NoError(f.t, b.SetRole(ctx, "a", pb.Peer_REMOVED))
		<-a.Down()
		require.ErrorIs(f.t, a.Err(), ErrRemoved)
		f.leader().fill(1, 1)
		f.hold(0, 4)
		require.Equal(f.t, []string{"b", "c"}, b.roles())
		require.NoError(f.t, b.SetRole(ctx, "c", pb.Peer_LEARNER))
		require.ErrorContains(f.t, b.SetRole(ctx, "b", pb.Peer_LEARNER), "no voter")
	})
}

func TestSingleServerBecomesThreeInPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		single := simulated(t, small())
		single.put(batchAt(0, 1), by(7, 0, 0))
		single.fill(600, 1)
		single.trim(500)
		whole, err := single.CreateLog("whole", nil)
		require.NoError(t, err)
		try(logset.PartitionsOf(whole)[0], batchAt(0, 3), Conditions{})
		require.NoError(t, single.CommitOffsets("g", []*pb.GroupOffset{{Log: "a", Offset: 550}}))
		require.NoError(t, single.Close())

		f := newFleet(t)
		a := f.spare(single.disk)
		f.add(f.spare(waltest.New(512)))
		f.add(f.spare(waltest.New(512)))
		f.hold(500, 601)
		require.NoError(t, a.stop())

		n := f.leader()
		require.True(t, n.put(batchAt(0, 1), by(7, 0, 0)).Duplicate)
		require.NoError(t, checkValues(partitionOf(t, n.Engine, "whole"), 0, 3))
		require.EqualValues(t, 550, n.Group("g").Offsets[0].Offset)
		log, _ := n.Log("whole")
		require.Equal(t, whole.ID, log.ID)

		_, err = Open(single.options)
		require.ErrorIs(t, err, ErrMember)
	})
}

func TestAnyMemberChangesLogsAndOnlyOneCreatesEach(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		results := make(chan reason.Reason)
		for _, n := range f.nodes {
			go func() {
				_, err := n.CreateLog("b", nil)
				results <- reason.Of(err)
			}()
		}
		require.ElementsMatch(f.t, []reason.Reason{reason.None, reason.LogExists, reason.LogExists}, []reason.Reason{<-results, <-results, <-results})

		b, c := f.nodes[1], f.nodes[2]
		c.crash()
		_, err := b.UpdateLog("b", &pb.LogConfig{Partitions: 3})
		require.NoError(f.t, err)
		require.NoError(f.t, b.DeleteLog("a"))
		for i := range commandsPerSnapshot {
			require.NoError(f.t, f.nodes[0].CommitOffsets("g", []*pb.GroupOffset{{Log: "b", Offset: uint64(i)}}))
		}
		require.NoError(f.t, f.nodes[0].Maintain(ctx))
		require.Greater(f.t, f.nodes[0].member.Meta().Group.Storage().Log().FirstLSN(), wal.LSN(commandsPerSnapshot))
		requireReason(f.t, reason.NotLeader, b.DeleteGroup("g"))

		c.start()
		require.NoError(f.t, c.Barrier(ctx))
		require.Len(f.t, c.Logs(), 1)
		require.Len(f.t, logset.PartitionsOf(c.Logs()[0]), 3)
		require.EqualValues(f.t, commandsPerSnapshot-1, c.Group("g").Offsets[0].Offset)
		require.Equal(f.t, []string{"2"}, c.names("data/logs"))
	})
}

func TestMemberOnAnOlderCopyStopsAndStaysDown(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		b := f.nodes[1]
		older := b.disk.State().Oldest()
		f.leader().fill(5, 1)
		f.settle()
		b.crash()
		b.disk = older.Disk()
		b.start()
		<-b.Down()
		requireReason(f.t, reason.Corrupt, b.stop())
		require.ErrorContains(f.t, b.tryStart(), "says that this member is damaged")
	})
}

func TestFailedSyncStopsTheMemberAndAcknowledgesNothing(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a := f.leader()
		a.disk.Fail(waltest.Fault{Match: isSyncOfA})
		a.refuses(reason.UnknownOutcome, batchAt(0, 1), by(7, 0, 0))
		<-a.Down()
		requireReason(f.t, reason.Failed, a.Err())
		f.leader().put(batchAt(0, 1), by(7, 0, 0))
		a.crash()
		a.start()
		f.hold(0, 1)
	})
}

func TestLeaderWithASlowDiskHandsOver(t *testing.T) {
	for _, syncTime := range []time.Duration{100 * time.Millisecond, 500 * time.Millisecond, 3 * time.Second} {
		t.Run(fmt.Sprint(syncTime), func(t *testing.T) {
			withFleet(t, 3, func(f *fleet) {
				a := f.leader()
				a.fill(1, 1)
				a.disk.SetSyncTime(syncTime)
				ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
				defer cancel()
				for ctx.Err() == nil && a.a().Leader().Here {
					if ticket, err := a.a().Append(batchAt(0, 1), Conditions{}); err == nil {
						ticket.Wait(ctx)
					}
					time.Sleep(TickEvery) // under load, the disk also rests while a round gathers
				}
				require.True(f.t, slices.ContainsFunc(f.nodes[1:], func(n *node) bool { return n == f.leader() }))
				a.disk.SetSyncTime(0)
			})
		})
	}
}

func TestMemberWithAStuckDiskStops(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		b := f.nodes[1]
		b.disk.SetSyncTime(time.Minute)
		f.leader().fill(1, 1)
		<-b.Down()
		require.ErrorContains(f.t, b.Err(), "has not finished a write")
		b.disk.SetSyncTime(0)
		time.Sleep(time.Minute)
	})
}

func TestP7WipedFounderDoesNotServeASecondCluster(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a := f.nodes[0]
		a.stop()
		a.disk = waltest.New(512)
		a.start()
		<-a.Down()
		require.ErrorContains(f.t, a.Err(), "without --bootstrap")
	})
}

func TestConflictNeverRestsOnAnAppendThatIsLost(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a := f.leader()
		f.nodes[1].disk.SetSyncTime(time.Second) // heartbeats go on, so a barrier passes
		f.nodes[2].disk.SetSyncTime(time.Second)
		ticket, err := a.a().Append(batchAt(0, 1), Conditions{})
		require.NoError(f.t, err)
		a.refuses(reason.Conflict, batchAt(0, 1), Conditions{Expect: new(uint64(0))})
		require.True(f.t, ticket.Done())
	})
}
