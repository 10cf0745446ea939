package wal

import (
	"context"
	"strings"
	"sync"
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

// TestCancelledWaiterPassesTheLeadOn cancels waits while a sync is under way. Among
// them is the one that is to lead next, at the moment when it gets the lead.
func TestCancelledWaiterPassesTheLeadOn(t *testing.T) {
	for cancelAt := 8 * time.Millisecond; cancelAt <= 12*time.Millisecond; cancelAt += time.Millisecond {
		for cancelled := 1; cancelled <= 3; cancelled++ {
			synctest.Test(t, func(t *testing.T) {
				l := openClocked(t, Options{})
				l.slow(10 * time.Millisecond)
				go l.Append([]byte("leads")) // for 10 ms
				synctest.Wait()
				var wg sync.WaitGroup
				var pending []Pending
				for i := range 4 {
					p := l.async("waits")
					pending = append(pending, p)
					wg.Go(func() {
						if i >= cancelled {
							require.NoError(t, p.Wait(ctx))
							return
						}
						short, cancel := context.WithTimeout(ctx, cancelAt)
						defer cancel()
						if err := p.Wait(short); err != nil {
							require.ErrorIs(t, err, context.DeadlineExceeded)
						}
					})
				}
				wg.Wait()
				for _, p := range pending { // a wait that ended took no append back
					require.NoError(t, p.Wait(ctx))
				}
				require.Equal(t, LSN(6), l.LastLSN())
			})
		}
	}
}

// TestAppendWhoseWaiterGaveUpIsWritten by the flusher.
func TestAppendWhoseWaiterGaveUpIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{})
		l.slow(10 * time.Millisecond)
		go l.Append([]byte("leads"))
		synctest.Wait()
		p := l.async("waits")
		short, cancel := context.WithTimeout(ctx, 5*time.Millisecond)
		defer cancel()
		require.ErrorIs(t, p.Wait(short), context.DeadlineExceeded)
		pass(50 * time.Millisecond)
		require.Equal(t, LSN(3), l.DurableLSN())
	})
}

// TestCloseReleasesAllWhoWait closes a log while a sync is under way and others
// wait: for their appends, for room, for a truncation, for news.
func TestCloseReleasesAllWhoWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{})
		l.slow(10 * time.Millisecond)
		var wg sync.WaitGroup
		results := make(chan error, 100)
		for range 8 {
			wg.Go(func() { _, err := l.Append([]byte("x")); results <- err })
			synctest.Wait()
		}
		wg.Go(func() { l.Sync() })
		wg.Go(func() { l.TruncateFront(2) })
		wg.Go(func() { l.Rotate() })
		wg.Go(func() {
			for range l.Follow(ctx, 1) {
			}
		})
		synctest.Wait()
		require.NoError(t, l.Close())
		wg.Wait()
		for range 8 {
			require.NoError(t, <-results) // they were ordered before
		}
		require.ErrorIs(t, second(l.Append([]byte("late"))), ErrClosed)
	})
	synctest.Test(t, func(t *testing.T) { // with nothing to write, which would wake the reader
		l := open(t, Options{})
		var wg sync.WaitGroup
		wg.Go(func() {
			for range l.Follow(ctx, 1) {
			}
		})
		synctest.Wait()
		require.NoError(t, l.Close())
		wg.Wait()
	})
}

// TestAppendsThatWaitForRoomAreReleased fills the queue while the disk hangs,
// and then closes the log or fails the write.
func TestAppendsThatWaitForRoomAreReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{})
		l.slow(time.Second)
		go l.Append([]byte("leads"))
		synctest.Wait()
		big := make([]byte, queueSize/2)
		var wg sync.WaitGroup
		errs := make(chan error, 10)
		for range 6 {
			wg.Go(func() { _, err := l.AppendAsync(big); errs <- err })
		}
		synctest.Wait()
		require.Less(t, len(errs), 6, "nobody waits for room")
		require.NoError(t, l.Close())
		wg.Wait()
		closed := 0
		for range 6 {
			if err := <-errs; err != nil {
				require.ErrorIs(t, err, ErrClosed)
				closed++
			}
		}
		require.Equal(t, LSN(2+6-closed), l.LastLSN())
	})
}
