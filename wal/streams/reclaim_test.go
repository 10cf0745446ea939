package streams

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// churn appends about size bytes to the streams, and lets each keep its newest records.
func (w *world) churn(names []string, size, keep int) {
	r := rand.New(rand.NewPCG(1, 0))
	for range size / (4 * kib) {
		st := w.fill(names[r.IntN(len(names))], 16, 256)
		w.ok(st.TruncateFront(st.LastLSN() + 1 - min(st.LastLSN(), LSN(keep))))
		synctest.Wait()
	}
}

func TestSpaceComesBackByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const segment = 128 * kib
		w := newWorld(t, wal.Options{SegmentSize: segment})
		w.fill("idle", 1500, 256)
		idle := w.text()
		var peak int64
		w.disk.OnChange(func(waltest.Call) { peak = max(peak, w.disk.Used()) })
		w.churn([]string{"x", "y"}, 2<<20, 20)
		w.disk.OnChange(nil)
		stats := w.Stats()
		require.Equal(t, int64(1540), stats.Records)
		require.LessOrEqual(t, peak, 3*stats.Bytes+4*segment, "bytes on the disk")
		require.Greater(t, stats.MovedBytes, uint64(stats.Bytes))
		require.Less(t, stats.MovedBytes, uint64(3<<20), "bytes moved")
		require.True(t, strings.HasPrefix(w.reopen().text(), idle+"; x"))
	})
}

func TestShortRunsLeaveFewSegments(t *testing.T) {
	w := newWorld(t, wal.Options{SegmentSize: 64 << 20})
	for range 80 {
		w.add("a", "live")
		w = w.reopen()
	}
	require.LessOrEqual(t, w.Log().Stats().Segments, smallSegments+5)
	require.EqualValues(t, 80, w.add("a").LastLSN())
}

func TestStreamsThatAreTrimmedEvenlyAreNotMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{SegmentSize: 32 * kib})
		w.add("empty")
		w.churn([]string{"x"}, 1<<20, 400)
		require.Zero(t, w.Stats().MovedRecords)
		require.Less(t, w.Stats().LogBytes, 2*w.Stats().Bytes+64*kib)
	})
}

func TestTruncationThatNobodyWaitsForFreesSpace(t *testing.T) {
	for _, policy := range []wal.SyncPolicy{wal.SyncAlways, wal.SyncNone} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, wal.Options{Sync: policy, SegmentSize: 32 * kib})
			var b Batch
			b.Stream(w.fill("a", 1000, 256)).Delete()
			synctest.Wait()
			w.ok(second(w.AppendBatchAsync(&b)))
			time.Sleep(time.Second)
			require.LessOrEqual(t, len(w.log.Segments()), 2, "segments")
		})
	}
}

func TestIdleSetWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{})
		var b Batch
		for i := range 2000 {
			b.Create(fmt.Sprint(i), 1)
		}
		w.ok(w.AppendBatch(&b))
		w.churn([]string{"0"}, 400*kib, 1)
		time.Sleep(time.Second)
		w.disk.Trace()
		time.Sleep(time.Hour)
		require.Empty(t, w.disk.Trace())
	})
}

func TestUsageNamesTheStreamsThatHoldTheLog(t *testing.T) {
	w := newWorld(t, wal.Options{})
	resume := w.byHand()
	w.add("empty")
	w.add("idle", "12345")
	w.ok(w.fill("busy", 100, 256).TruncateFront(100))
	usage, stats := w.Usage(), w.Stats()
	require.Equal(t, Usage{Name: "idle", Records: 1, Bytes: 5, Oldest: 3, Holds: stats.LogBytes}, usage[0])
	require.Equal(t, []string{"busy", "empty"}, []string{usage[1].Name, usage[2].Name})
	require.Less(t, usage[1].Holds, int64(9*kib))
	require.Equal(t, Stats{Streams: 3, Records: 2, Bytes: 261, LogBytes: stats.LogBytes}, stats)

	resume()
	w.ok(w.Reclaim(never))
	require.Less(t, w.Stats().LogBytes, int64(8*kib))
	w.keeps("busy 100: busy#100;; empty 1:; idle 1: 12345")
}

func TestIndexHasTheChangesThatAreOnTheirWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{})
		w.byHand()
		var b Batch
		b.Stream(w.add("a", "a1", "a2")).TruncateBack(1)
		b.Stream(w.add("a")).Add([]byte("A2"))
		b.Stream(w.add("a")).SetMeta([]byte("new"))
		b.Stream(w.add("b", "b1")).Delete()
		b.Create("c", 1).Add([]byte("c1"))
		w.ok(second(w.AppendBatchAsync(&b)))
		w.ok(w.saveIndex(never, false))
		w.keeps("a[new] 1: a1 A2; c 1: c1")
	})
}

func TestOldPlacesDoNotReplaceANewerRecord(t *testing.T) {
	w := newWorld(t, wal.Options{})
	w.byHand()
	st := w.add("a", "a1", "a2")
	start := w.log.LastLSN() + 1
	w.ok(w.describeAll(never, []*Stream{st}, false))
	var ops opList
	for r := range w.runs([]*Stream{st}) {
		ops.addPlaces(r)
	}
	w.ok(st.TruncateBack(1))
	w.add("a", "A2")
	w.ok(w.flush(never, &ops, false))
	w.ok(w.recap(never, start, false))
	w.keeps("a 1: a1 A2")
}

func TestReadFindsARecordThatMovesMeanwhile(t *testing.T) {
	w := newWorld(t, wal.Options{})
	w.byHand()
	st, f, fetches := w.add("a", "a1"), fetcher{set: w.Set}, 0
	var o op
	w.ok(st.read(1, nil, &o, func(p place) error {
		if fetches++; fetches == 1 {
			w.compact()
		}
		return f.fetch(p, &o)
	}))
	require.Equal(t, "a1", string(o.Body))
}

func TestLogKeepsASegmentUntilItsMovesHaveSucceeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{})
		w.add("idle", "old")
		w = w.reopen()
		w.disk.Fail(waltest.Fault{Sticky: true, Match: func(c waltest.Call) bool { return c.Op == waltest.Read }})
		w.churn([]string{"x"}, 100*kib, 0)
		require.ErrorContains(t, w.Stats().ReclaimErr, "input/output error")
		require.Equal(t, LSN(1), w.log.FirstLSN())

		w.disk.Heal()
		time.Sleep(2 * mostPause)
		require.NoError(t, w.Stats().ReclaimErr)
		require.Less(t, w.Stats().LogBytes, int64(30*kib))
		w.keeps("idle 1: old; x 401:")
	})
}

func TestReclaimEndsWithItsContext(t *testing.T) {
	w := newWorld(t, wal.Options{})
	w.byHand()
	ctx, cancel := context.WithCancel(never)
	cancel()
	require.ErrorIs(t, w.Reclaim(ctx), context.Canceled)
}
