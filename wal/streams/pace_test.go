package streams

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// loaded returns a set that has had appends at that gap, and a function for one more.
func loaded(t *testing.T, gap time.Duration) (w *world, again func()) {
	w = newWorld(t, wal.Options{SegmentSize: 4 << 20, FirstSegmentSize: 4 << 20})
	st := w.add("a")
	var took time.Duration // if the cleaner has waited for one append too, the log expects it at the next, for 1 ms
	again = func() {
		time.Sleep(gap - took)
		start := time.Now()
		w.ok(second(st.Append(make([]byte, applyEvery))))
		took = time.Since(start)
	}
	again()
	again()
	return w, again
}

func TestRecapSharesTheSyncOfABusyCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, again := loaded(t, 3*time.Millisecond)
		for range recapEvery/applyEvery + 2 { // the growth before the last work does not count
			again()
		}
		w.byHand()
		syncs, result := w.log.Stats().Syncs, make(chan error, 1)
		go func() { result <- w.recapIfDue(never, true) }()
		again()
		synctest.Wait()
		require.Len(t, result, 1)
		w.ok(<-result)
		require.Equal(t, syncs+1, w.log.Stats().Syncs)
	})
}

func TestKeeperWaitsOnceForCallersThatHaveStopped(t *testing.T) {
	for gap, wait := range map[time.Duration]time.Duration{heavyGap: 2 * heavyGap, heavyGap + 1: 0} {
		synctest.Test(t, func(t *testing.T) {
			w, _ := loaded(t, gap)
			w.byHand()
			start := time.Now()
			w.ok(w.saveIndex(never, false))
			require.Equal(t, w.order.next-1, w.log.DurableLSN(), "a step has ended before it was durable")
			require.Equal(t, wait, time.Since(start).Truncate(heavyGap))
		})
	}
}

func TestReclaimAndCloseWaitForNoCaller(t *testing.T) {
	for _, call := range []func(*Set) error{(*Set).Close, func(s *Set) error { return s.Rewrite(never) }} {
		synctest.Test(t, func(t *testing.T) {
			w, _ := loaded(t, heavyGap)
			start := time.Now()
			w.ok(call(w.Set))
			require.Less(t, time.Since(start), heavyGap)
		})
	}
}

func TestReclaimKeepsUpWithALoneCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const segment = 256 * kib
		w := newWorld(t, wal.Options{SegmentSize: segment})
		w.fill("idle", 1000, kib)
		st := w.add("busy")
		for range 50 {
			var b Batch
			b.Stream(st).Add(make([]byte, segment/2))
			b.Stream(st).TruncateFront(st.LastLSN() + 1)
			w.ok(w.AppendBatch(&b))
			time.Sleep(heavyGap / 2)
			stats := w.Stats()
			require.Less(t, stats.LogBytes, 2*stats.Bytes+2*segment, "bytes in the log")
		}
	})
}

// With a quota or copy on write, the log accepts an append, and then loses all that shares its write.
func TestKeeperSharesNoWriteOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := loaded(t, 3*time.Millisecond)
		w.byHand()
		w.disk.Fail(waltest.Fault{Sticky: true, Err: syscall.ENOSPC, Match: func(c waltest.Call) bool {
			return c.Op == waltest.Write && c.Size >= applyEvery
		}})
		refused := func() {
			time.Sleep(100 * time.Microsecond)
			require.ErrorIs(t, second(w.add("a").Append(make([]byte, applyEvery))), wal.ErrNoSpace)
		}
		refused()
		refused()
		result := make(chan error, 1)
		go func() { result <- w.recap(never, w.cleaner.root.Start, true) }()
		refused()
		require.NoError(t, <-result, "a step has failed with the append of a caller")
	})
}
