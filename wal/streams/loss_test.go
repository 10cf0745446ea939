package streams

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// lose makes the log lose the changes of b, which nobody waits for.
func (w *world) lose(b *Batch) Pending {
	w.disk.SetLimit(w.disk.Used())
	b.Stream(w.add("large")).Extend(19 * kib)
	p, err := w.AppendBatchAsync(b)
	w.ok(err)
	<-p.Done()
	w.disk.SetLimit(0)
	return p
}

func lossyWorld(t *testing.T, policy wal.SyncPolicy) (w *world, resume func()) {
	w = newWorld(t, wal.Options{Sync: policy, MaxRecordSize: 20 * kib})
	resume = w.byHand()
	w.add("a", "a1")
	w.add("b")
	w.add("large")
	synctest.Wait()
	return w, resume
}

func TestLostAppendStopsOnlyItsStreamUntilItIsReported(t *testing.T) {
	for name, report := range map[string]func(*world, Pending) error{
		"Wait":        func(_ *world, p Pending) error { return p.Wait(never) },
		"Stream.Sync": func(w *world, _ Pending) error { return w.add("a").Sync() },
		"Set.Sync":    func(w *world, _ Pending) error { return w.Sync() },
	} {
		for _, policy := range []wal.SyncPolicy{wal.SyncAlways, wal.SyncNone} {
			synctest.Test(t, func(t *testing.T) {
				w, _ := lossyWorld(t, policy)
				a := w.add("a")
				var b Batch
				b.Stream(a).TruncateAll(7)
				b.Stream(a).Add([]byte("lost"))
				b.Create("c", 1)
				p := w.lose(&b)

				require.ErrorIs(t, second(a.Append(nil)), wal.ErrNoSpace, "an append after the lost one")
				w.ok(w.add("b", "b1").Sync())
				require.ErrorIs(t, report(w, p), wal.ErrNoSpace, name)
				require.ErrorIs(t, second(a.AppendAt(8, nil)), wal.ErrConflict)
				w.add("c", "c1")
				w.ok(w.add("a", "a2").Sync())
				require.ErrorIs(t, p.Wait(never), wal.ErrNoSpace, "other ops have its positions")
				require.ErrorIs(t, p.waitVisible(), wal.ErrNoSpace, "other ops have its positions")
				w.keeps("a 1: a1 a2; b 1: b1; c 1: c1; large 1:")
			})
		}
	}
}

func TestCloseReportsALostAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, resume := lossyWorld(t, wal.SyncAlways)
		w.lose(&Batch{})
		resume()
		require.ErrorIs(t, w.Close(), wal.ErrNoSpace)
	})
}

func TestFailedSyncStopsAllStreams(t *testing.T) {
	w := newWorld(t, wal.Options{})
	a, b := w.add("a", "a1"), w.add("b")
	w.byHand()
	w.disk.Fail(waltest.Fault{Sticky: true, Match: func(c waltest.Call) bool { return c.Op == waltest.Sync }})
	require.ErrorIs(t, second(a.Append([]byte("a2"))), wal.ErrUnknownOutcome)
	for _, err := range []error{second(a.AppendAt(2, nil)), b.TruncateBack(5), w.Sync(), w.Err()} {
		require.ErrorIs(t, err, wal.ErrFailed)
	}
	require.NotErrorIs(t, second(b.Append(nil)), wal.ErrUnknownOutcome)
	w.has("a 1: a1; b 1:")
}

func TestFullDiskEndsWithATruncation(t *testing.T) {
	t.Parallel()
	for name, free := range map[string]func(*Stream) error{
		"delete": (*Stream).Delete,
		"front":  func(st *Stream) error { return st.TruncateFront(st.LastLSN() / 3) },
		"back":   func(st *Stream) error { return st.TruncateBack(1) },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, wal.Options{SegmentSize: 1 << 20})
			w.disk.SetLimit(2 << 20)
			idle := w.add("idle", "old")
			for round := range scale.Pick(t, 2, 3, 3, 3) {
				big := w.add(fmt.Sprint("big", round))
				var err error
				for err == nil {
					_, err = big.Append(make([]byte, 2*kib))
					synctest.Wait()
				}
				require.ErrorIs(t, err, wal.ErrNoSpace, name)
				w.ok(idle.SetMeta([]byte("vote")))
				for range 1000 {
					if err := idle.SetMeta([]byte("vote")); !errors.Is(err, wal.ErrNoSpace) {
						w.ok(err)
					}
				}
				require.NoError(t, free(big), "%s after many votes", name)
				time.Sleep(mostPause)
				require.NoError(t, second(idle.Append(nil)), "an append after %s", name)
				w.ok(idle.TruncateBack(1))
				if name == "front" {
					w.ok(big.Delete())
				}
			}
			require.Contains(t, w.reopen().text(), "idle[vote] 1: old")
		})
	}
}

// The dead bytes are too few to move records for them, until the disk is full.
func TestFullDiskGetsTheSpaceOfAnEarlierTruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{SegmentSize: 64 * kib})
		w.disk.SetLimit(1 << 20)
		w.add("idle", "old")
		dead, live := w.fill("dead", 100, 2*kib), w.fill("live", 200, 2*kib)
		synctest.Wait()
		w.ok(dead.Delete())
		synctest.Wait()
		require.Zero(t, w.Stats().MovedRecords)
		for second(live.Append(make([]byte, 2*kib))) == nil {
		}
		time.Sleep(mostPause)
		w.fill("live", 50, 2*kib)
	})
}

func TestReclaimAfterAKillNeedsNoNewSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{})
		w.add("a", "live")
		disk := w.copyOfDisk()
		disk.Fail(waltest.Fault{Sticky: true, Err: syscall.ENOSPC, Match: func(c waltest.Call) bool { return c.Op == waltest.Create }})
		require.NoError(t, w.on(disk).Reclaim(t.Context()))
	})
}

// Once a smaller append has followed a refused one, neither Err nor a hook of the log says that the disk is full.
func TestDiskThatIsFullOnlyForLargeAppendsGetsItsSpaceBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{SegmentSize: 64 * kib})
		w.disk.SetLimit(1 << 20)
		w.add("idle", "old")
		dead, live := w.fill("dead", 100, 2*kib), w.fill("live", 250, 2*kib)
		large := make([]byte, 250*kib)
		require.ErrorIs(t, second(live.Append(large)), wal.ErrNoSpace)
		w.ok(second(live.Append(nil)))
		time.Sleep(mostPause)
		w.ok(dead.Delete())
		time.Sleep(mostPause)
		require.ErrorIs(t, second(live.Append(large)), wal.ErrNoSpace)
		w.ok(w.Log().Err())
		time.Sleep(mostPause)
		require.NoError(t, second(live.Append(large)), "after a pause")
	})
}

// The disk has room for a file, and none for its content, as with a quota or copy on write.
func TestBackgroundWorkPausesOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{})
		resume := w.byHand()
		w.add("idle", "old")
		w.ok(w.fill("dead", 100, 256).Delete())
		const most = 1000 // failed writes; the fault ends then, since the time of the test would stand still
		writes := 0
		w.disk.Fail(waltest.Fault{Sticky: true, Err: syscall.ENOSPC, Match: func(c waltest.Call) bool {
			if c.Op == waltest.Write {
				writes++
			}
			return c.Op == waltest.Write && writes <= most
		}})
		resume()
		time.Sleep(3 * mostPause)
		require.Less(t, w.disk.Failed(), most, "failed writes")
		require.ErrorIs(t, w.Stats().ReclaimErr, wal.ErrNoSpace)
	})
}

// The log drops all that is queued behind an append that does not fit.
func TestTruncationSucceedsBehindARefusedAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{SegmentSize: 64 * kib, KeepFree: 256 * kib})
		w.disk.SetLimit(1 << 20)
		a, big := w.add("a", "a1", "a2"), w.add("big")
		w.byHand()
		gate := make(chan struct{})
		w.disk.OnChange(func(waltest.Call) { <-gate })
		w.ok(second(big.AppendAsync(nil)))
		time.Sleep(time.Second) // the log now writes that
		for range 20 {
			w.ok(second(big.AppendAsync(make([]byte, 45*kib))))
		}
		time.AfterFunc(time.Second, func() { close(gate) })
		require.NoError(t, a.TruncateFront(2), "the truncation")
		require.ErrorIs(t, big.Sync(), wal.ErrNoSpace)
	})
}

// A raft node that cannot vote panics, and starts again.
func TestRestartsLeaveRoomForATruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{SegmentSize: 1 << 20})
		w.disk.SetLimit(2 << 20)
		for big := w.add("big"); second(big.Append(make([]byte, 2*kib))) == nil; {
			synctest.Wait()
		}
		for run := range 5 {
			votes := 0
			for w.add("big").SetMeta([]byte("vote")) == nil {
				votes++
			}
			require.Equal(t, run == 0, votes > 0, "%d votes in run %d", votes, run)
			w = w.on(w.disk.Kill())
			w.disk.SetLimit(2 << 20)
			synctest.Wait()
		}
		big := w.add("big")
		var b Batch
		b.Stream(big).SetMeta([]byte("snapshot"))
		b.Stream(big).UseKeptSpace()
		w.ok(w.AppendBatch(&b))
		w.ok(big.TruncateFront(big.LastLSN()))
		time.Sleep(mostPause)
		w.fill("big", 50, 2*kib)
	})
}

func TestLostCreationDoesNotTakeItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := lossyWorld(t, wal.SyncAlways)
		var b Batch
		b.Create("c", 7)
		w.lose(&b)
		require.ErrorIs(t, second(w.Stream("c")), fs.ErrNotExist)
		w.ok(second(w.Create("c", 1)))
		require.ErrorIs(t, w.Sync(), wal.ErrNoSpace)
		w.keeps("a 1: a1; b 1:; c 1:; large 1:")
	})
}

func TestLostDeletionIsReportedAsALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := lossyWorld(t, wal.SyncAlways)
		var b Batch
		b.Stream(w.add("a")).Delete()
		w.lose(&b)
		require.ErrorIs(t, second(w.add("a").Append(nil)), wal.ErrNoSpace)
	})
}
