package engine

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// dropEntries drops the entries that match. nil ends that.
func (f *fleet) dropEntries(match func(to string, isMeta bool) bool) {
	f.update(func(f *fleet) {
		f.tamper = func(to string, m Message) bool {
			return match == nil || m.GetType() != raftpb.MsgApp || !match(to, m.Group == 0)
		}
	})
}

// gatherOn makes one member lead all groups.
func (f *fleet) gatherOn(n *node) {
	f.t.Helper()
	require.NoError(f.t, n.TransferLeadership(ctx, n.name))
	f.settle()
}

func TestANewLeaderKnowsTheOpenTransactionsOfTheOldOne(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		x, y := f.app("x").write("a", "x1"), f.app("y").join("a")
		batch := y.next("a", "y1")
		_, err := y.send("a", batch)
		require.NoError(t, err)
		old := f.leader()
		old.crash()

		require.Empty(t, f.leader().committed("a"))
		result, err := y.send("a", batch)
		require.NoError(t, err)
		require.True(t, result.Duplicate)
		x.write("a", "x2").abort()
		y.commit()
		old.start()
		f.show("a", "y1")
	})
}

func TestANewLeaderWithAStaleCatalogAdmitsNoBatchAfterTheMarker(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a, c := f.nodes[0], f.nodes[2]
		f.gatherOn(a)
		x := f.app("x").classic().write("a", "first")
		late := x.next("a", "late")
		f.settle()
		f.dropEntries(func(to string, isMeta bool) bool { return to == "c" && isMeta || to == "b" && !isMeta })
		x.abort()
		a.crash()
		f.dropEntries(func(to string, isMeta bool) bool { return to == "c" && isMeta })
		require.Same(t, c, f.leader())
		require.Equal(t, "Ongoing", TransactionState(c.transactions.Find("x")))

		_, err := x.send("a", late)
		requireRefusal(t, TransactionBehind, err)
		f.dropEntries(nil)
		f.show("a", "")
	})
}

func TestALeaderWritesNoMarkerBeforeItsCatalogHasTheDecision(t *testing.T) {
	withPlaced(t, 3, []uint64{3}, func(f *fleet) {
		a, c := f.nodes[0], f.nodes[2]
		require.Same(t, a, f.coordinator())
		x := f.app("x").classic().write("a", "first")
		f.settle()
		f.dropEntries(func(to string, isMeta bool) bool { return to == "c" && isMeta })

		require.Equal(t, "PrepareAbort", x.abort().state())
		require.EqualValues(t, 1, c.bounds().Next)
		f.dropEntries(nil)
		f.await("the marker", func() bool { return x.state() == "CompleteAbort" })
		c.shows("a", "")
	})
}

func TestTheNextCoordinatorWritesTheMissingMarkers(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		a := f.nodes[0]
		f.gatherOn(a)
		x := f.app("x").write("a", "x").offer("a/0=1")
		f.dropEntries(func(_ string, isMeta bool) bool { return !isMeta })
		require.Equal(t, "PrepareCommit", x.commit().state())
		requireRefusal(t, TransactionEnding, x.tryJoin("a"))
		a.crash()
		f.dropEntries(nil)
		f.show("a", "x")
		f.coordinator().hasOffsets("g: a/0=1")
		x.write("a", "y").commit()
	})
}

func TestACommitThatHasTimedOutIsNotAbortedAfterAll(t *testing.T) {
	withManualFleet(t, 3, func(f *fleet) {
		x := f.app("x").write("a", "x").offer("a/0=1")
		f.dropEntries(func(_ string, isMeta bool) bool { return isMeta })
		requireReason(t, reason.UnknownOutcome, x.end(x.ending(true)))

		aborted := make(chan error)
		go func() {
			_, err := f.nodes[0].transactions.Abort(ctx, "x")
			aborted <- err
		}()
		time.Sleep(time.Second)
		f.dropEntries(nil)
		requireRefusal(t, TransactionWrongState, <-aborted)
		f.show("a", "x")
		f.coordinator().hasOffsets("g: a/0=1")
	})
}

func TestATransactionEndsWhenAllMembersHaveOnlyTheirReserves(t *testing.T) {
	withMachines(t, []int64{smallDisk, smallDisk, smallDisk}, func(f *fleet, all []*machine) {
		all[0].create("big", nil)
		x, y := f.app("x").write("a", "x").offer("a/0=1"), f.app("y").write("a", "y")
		requireReason(t, reason.NoSpace, f.flood("big", 1, smallDisk))

		x.commit()
		y.abort()
		f.show("a", "x")
		f.coordinator().hasOffsets("g: a/0=1")
	})
}

func TestACommitThatFullDisksHaveRefusedWorksOnceThereIsRoom(t *testing.T) {
	withMachines(t, []int64{smallDisk, smallDisk, smallDisk}, func(f *fleet, all []*machine) {
		all[0].create("b", nil)
		all[0].create("big", nil)
		x := f.app("x").write("a", "x1").write("b", "x2").offer("a/0=1")
		require.NoError(t, f.flood("big", 1, 3<<20))
		for _, m := range all {
			m.stuff()
		}
		time.Sleep(3 * TickEvery)
		requireReason(t, reason.NoSpace, x.end(x.ending(true)))
		require.Equal(t, "Ongoing", x.state())
		require.Empty(t, f.leader().committed("a"))

		require.NoError(t, all[0].DeleteLog("big"))
		f.await("the commit", func() bool { return x.end(x.ending(true)) == nil })
		f.show("a", "x1")
		f.show("b", "x2")
		f.coordinator().hasOffsets("g: a/0=1")
	})
}

func TestAReplicaThatHasMissedAMarkerGetsOnlyCommittedRecordsFromTheRuns(t *testing.T) {
	withTunedFleet(t, 3, tuning{}, compacting(), func(f *fleet) {
		a, c := f.nodes[0], f.nodes[2]
		f.gatherOn(a)
		x, y := f.app("x").write("a", "k=1").commit(), f.app("y")
		x.write("a", "k=aborted")
		y.write("a", "j=1")
		f.settle()
		require.NoError(t, c.stop())

		x.abort()
		y.commit()
		x.write("a", "j=open")
		for range 2 { // the second pass drops the marker too
			require.NoError(t, a.CompactLog(ctx, "a"))
			time.Sleep(2 * time.Minute)
			require.NoError(t, a.Maintain(ctx))
		}
		require.Greater(t, a.log().WAL().FirstLSN(), a.log().Manifest().Tail-1)
		c.start()
		f.settle()
		require.Equal(t, "k=1 j=1", c.committed("a"))
		f.gatherOn(c)
		x.abort()
		f.show("a", "k=1 j=1")
	})
}

func TestAMovedPartitionKeepsItsOpenAndAbortedTransactions(t *testing.T) {
	withPlaced(t, 3, []uint64{1}, func(f *fleet) {
		x := f.app("x").write("a", "trimmed").commit()
		for range 20 {
			x.write("a", "aborted").abort()
		}
		x.write("a", "open")
		f.leader().trim(9)
		f.assign(3)
		f.rest()
		c := f.nodes[2]
		require.Same(t, c, f.leader())
		require.Empty(t, c.committed("a"))
		x.commit()
		c.shows("a", "open")
	})
}

func TestAForcedPromotionAbortsWhatIsOpenAndNamesIt(t *testing.T) {
	withManualFleet(t, 1, func(f *fleet) {
		a, b := f.nodes[0], f.standby()
		idle, open, unmarked := f.app("idle"), f.app("open").write("a", "open"), f.app("unmarked").write("a", "unmarked")
		f.settle()
		f.dropEntries(func(_ string, isMeta bool) bool { return !isMeta })
		unmarked.commit()
		time.Sleep(time.Second)
		f.dropEntries(func(_ string, isMeta bool) bool { return true })
		open.write("a", "lost")
		a.crash()

		losses, err := b.Promote(ctx, &pb.PromoteRequest{Id: b.name, Force: true, DryRun: true})
		require.NoError(t, err)
		require.Equal(t, []string{"open", fmt.Sprint("producer ", unmarked.ID)}, losses[0].DoubtfulTransactions)
		b.force()
		requireRefusal(t, TransactionFenced, open.end(open.ending(true)))
		requireRefusal(t, TransactionFenced, idle.tryJoin("a"))
		require.NoError(t, b.Maintain(ctx))
		f.show("a", "unmarked")

		next := f.app("open").write("a", "next").commit()
		require.NotEqual(t, open.ID, next.ID)
		f.show("a", "unmarked next")
	})
}

func TestAForcedPromotionEndsATransactionThatItsCatalogLacks(t *testing.T) {
	withManualFleet(t, 1, func(f *fleet) {
		a, b := f.nodes[0], f.standby()
		f.dropEntries(func(_ string, isMeta bool) bool { return isMeta })
		f.app("x").write("a", "marked").commit().write("a", "orphan")
		time.Sleep(time.Second)
		a.crash()
		b.force()
		f.settle()
		require.NoError(t, b.Maintain(ctx))
		f.app("x").write("a", "next").commit()
		f.show("a", "marked next")
	})
}

func TestAnAppendBesideTransactionsSendsOnlyItsOwnEntry(t *testing.T) {
	withFleet(t, 3, func(f *fleet) {
		f.app("x").write("a", "x").abort().write("a", "open")
		leader := f.leader()
		f.settle()
		var entries, ofMeta atomic.Int32
		f.update(func(f *fleet) {
			f.tamper = func(_ string, m Message) bool {
				entries.Add(int32(len(m.Entries)))
				if m.Group == 0 && m.GetType() != raftpb.MsgHeartbeat && m.GetType() != raftpb.MsgHeartbeatResp {
					ofMeta.Add(1)
				}
				return true
			}
		})
		for range 10 {
			leader.set("k")
		}
		f.settle()
		require.EqualValues(t, 2*10, entries.Load())
		require.Zero(t, ofMeta.Load())
	})
}
