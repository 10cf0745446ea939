package wal

import (
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// clocked is a log that notes the writes and syncs of its segments, each with the time since the last
// call of since.
type clocked struct {
	*testLog
	mu    sync.Mutex
	start time.Time
	calls []string
	took  time.Duration // of a sync
}

func openClocked(t *testing.T, o Options) *clocked {
	c := &clocked{start: time.Now()}
	o.FS = intercept(memfs.NewMem(), func(call vfs.Call) error {
		if onSegments(vfs.WriteAt)(call) || onSegments(vfs.Sync)(call) {
			c.mu.Lock()
			c.calls = append(c.calls, call.Op.String()+" "+time.Since(c.start).String())
			took := c.took
			c.mu.Unlock()
			if call.Op == vfs.Sync {
				pass(took)
			}
		}
		return nil
	})
	o.SegmentSize = DefaultSegmentSize
	c.testLog = open(t, o).append("first")
	require.NoError(t, c.Sync())
	pass(time.Minute)
	c.since()
	return c
}

// since returns the calls since it was called last, and starts the clock again.
func (c *clocked) since() []string {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	calls := c.calls
	c.calls, c.start = nil, time.Now()
	return calls
}

// slow makes each sync take that long from now on.
func (c *clocked) slow(took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.took = took
}

func TestAppendThatNobodyWaitsForIsHandedOverAndSynced(t *testing.T) {
	for _, c := range []struct {
		name string
		o    Options
		want []string
	}{
		{"always", Options{}, []string{"write 1ms", "sync 11ms", "write 111ms"}},
		{"interval", Options{Sync: SyncInterval, SyncEvery: 30 * time.Millisecond},
			[]string{"write 1ms", "sync 31ms", "write 131ms"}},
		{"none", Options{Sync: SyncNone}, []string{"write 1ms"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := openClocked(t, c.o)
				require.NoError(t, second(l.AppendAsync([]byte("x"))))
				pass(time.Hour)
				require.Equal(t, c.want, l.since())
			})
		})
	}
}

func TestIdleMarkIsWrittenOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{})
		l.append("x")
		require.Equal(t, []string{"write 0s", "sync 0s"}, l.since())
		pass(24 * time.Hour)
		require.Equal(t, []string{"write 100ms"}, l.since())
	})
}

func TestIdleMarkWaitsForTheLogToBeIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{})
		for range 10 {
			l.append("x")
			pass(90 * time.Millisecond)
		}
		require.Len(t, l.since(), 20) // a write and a sync each
		pass(90 * time.Millisecond)
		require.Len(t, l.since(), 1)
	})
}

func TestSyncEveryBoundsTheLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{Sync: SyncInterval, SyncEvery: 50 * time.Millisecond})
		for range 30 { // every 7 ms, so that the log is never idle
			l.append("x")
			require.LessOrEqual(t, l.LastLSN()-l.DurableLSN(), LSN(8))
			pass(7 * time.Millisecond)
		}
		var syncs []string
		for _, call := range l.since() {
			if at, ok := strings.CutPrefix(call, "sync "); ok {
				syncs = append(syncs, at)
			}
		}
		require.Equal(t, []string{"50ms", "106ms", "162ms"}, syncs) // 50 ms after the first append that is not durable
	})
}

func TestSyncNoneSyncsWhenAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{Sync: SyncNone})
		l.append("x", "y")
		pass(time.Hour)
		require.Equal(t, []string{"write 0s", "write 0s"}, l.since())
		require.Equal(t, LSN(1), l.DurableLSN())
		p := l.async("z")
		require.NoError(t, p.Wait(t.Context()))
		require.Equal(t, []string{"write 0s", "sync 0s"}, l.since())
		require.Equal(t, LSN(4), l.DurableLSN())
	})
}

// TestHandingOverIsDueFromTheFirstAppend orders appends every 400 µs that nobody waits
// for: each is handed over within 1 ms, and synced 10 ms after the first was, or with
// what is handed over next.
func TestHandingOverIsDueFromTheFirstAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{})
		for range 30 {
			require.NoError(t, second(l.AppendAsync([]byte("x"))))
			pass(400 * time.Microsecond)
		}
		require.Equal(t, []string{"write 1ms", "write 2.2ms", "write 3.4ms", "write 4.6ms", "write 5.8ms", "write 7ms",
			"write 8.2ms", "write 9.4ms", "write 10.6ms", "write 11.8ms", "sync 11.8ms"}, l.since())
	})
}

// TestFullQueueIsHandedOverAtOnce orders more than is kept back.
func TestFullQueueIsHandedOverAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{firstSegment: 1 << 20})
		for range 3 {
			require.NoError(t, second(l.AppendAsync(make([]byte, handSize*2/5))))
		}
		require.Equal(t, []string{"write 0s"}, l.since())
		pass(time.Second)
		require.Equal(t, []string{"sync 10ms", "write 110ms"}, l.since())
	})
}

// TestAppendBehindALeaderIsHandedOverAfterIt orders one that nobody waits for while a
// sync is under way.
func TestAppendBehindALeaderIsHandedOverAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{})
		l.slow(20 * time.Millisecond)
		go l.Append([]byte("leads"))
		pass(5 * time.Millisecond)
		require.NoError(t, second(l.AppendAsync([]byte("x"))))
		pass(time.Second)
		require.Equal(t, []string{"write 0s", "sync 0s", "write 20ms", "sync 30ms", "write 150ms"}, l.since())
	})
}

func TestSyncEveryMayBeShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{Sync: SyncInterval, SyncEvery: 100 * time.Microsecond})
		require.NoError(t, second(l.AppendAsync([]byte("x"))))
		pass(50 * time.Millisecond)
		l.append("y")
		pass(50 * time.Millisecond)
		require.Equal(t, []string{"write 1ms", "sync 1.1ms", "write 50ms", "sync 50.1ms"}, l.since())
	})
}

// TestMarkOfSyncIsSyncedWithTheNextAppend: Sync writes a mark, and no sync is made for that alone.
func TestMarkOfSyncIsSyncedWithTheNextAppend(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		synctest.Test(t, func(t *testing.T) {
			l := openClocked(t, Options{Sync: policy})
			l.append("x")
			require.NoError(t, l.Sync())
			pass(time.Hour)
			require.Equal(t, []string{"write 0s", "sync 0s", "write 0s"}, l.since(), "policy %d", policy)
		})
	}
}

// A truncation syncs the mark that Sync has written, and then fails.
func TestIdleLogSleepsAfterAFailedTruncation(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval} {
		synctest.Test(t, func(t *testing.T) {
			l, f := faultyLog(t, Options{Sync: policy, firstSegment: 64 << 10}) // no other file is ready
			l.fill(1)
			require.NoError(t, l.Sync())
			f.Set(memfs.Fault{Sticky: true, Err: syscall.EMFILE, Match: on(vfs.Create)})
			require.ErrorIs(t, l.Reset(9), ErrNotReady)
			pass(time.Hour)
			require.Greater(t, time.Since(l.flusherTurned()), 59*time.Minute, "it wakes for nothing")
		})
	}
}

// The mark that Sync writes after an append that is not synced yet does not claim the append.
func TestIdleLogClaimsAnAppendBesideASync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		l := open(t, Options{Sync: SyncInterval, FS: slow(mem, onSegments(vfs.Sync), time.Second)}).fill(1)
		begin(l.Sync)
		l.append("beside the sync")
		pass(time.Hour)
		image := mem.Clone()
		rot(t, image, segment1, "beside the sync")
		k, err := Open("log", &Options{FS: image})
		if err == nil {
			_ = k.Close()
		}
		require.ErrorIs(t, err, ErrCorrupt)
	})
}

// TestIdleLogIsQuietAfterASyncBesideAnother: that Sync has written a mark while another sync ran. No
// sync covers this mark, and the next mark is the last.
func TestIdleLogIsQuietAfterASyncBesideAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{Sync: SyncInterval})
		l.took = time.Second
		l.append("x")
		done := begin(l.Sync)
		l.append("beside the sync")
		require.NoError(t, <-done)
		pass(10 * time.Second)
		calls := l.since()
		require.Equal(t, "write 2.1s", calls[len(calls)-1])
		require.Len(t, calls, 6) // a sync and a mark began at the same moment, in any order
	})
}

// TestRefusedAppendsDoNotKeepALogFromItsMark: what is not written is no work.
func TestRefusedAppendsDoNotKeepALogFromItsMark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{MaxRecordSize: 10})
		l.append("x")
		for range 20 {
			pass(10 * time.Millisecond)
			require.ErrorIs(t, second(l.Append(make([]byte, 11))), ErrTooLarge)
			l.LastLSN()
			require.NoError(t, second(l.Read(1, nil)))
		}
		require.Equal(t, []string{"write 0s", "sync 0s", "write 100ms"}, l.since())
	})
}
