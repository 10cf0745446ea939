package wal

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestCloseMakesEverythingOrderedDurable(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		bubble(t, Options{FS: memfs.NewCrash(512), Sync: policy}, func(t *testing.T, l *testLog) {
			var last Pending
			for range 10 {
				last = l.async("x")
			}
			l.close()
			require.NoError(t, last.Wait(ctx), "it became durable")
			k := l.crashed()
			k.is(1, 10)
			require.True(t, k.Recovery().Closed)
			require.ErrorIs(t, second(l.AppendAsync([]byte("late"))), ErrClosed)
		})
	}
}

func TestCloseWakesAll(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(2)
		got := make(chan error, 4)
		for from := LSN(1); from <= 3; from++ {
			go func() {
				_, err := collect(l.Follow(ctx, from))
				got <- err
			}()
		}
		r := l.readerAt(3)
		go func() { got <- r.Wait(ctx) }()
		synctest.Wait()
		l.close()
		for range 4 {
			require.ErrorIs(t, <-got, ErrClosed)
		}
	})
}

// After Close, and beside it.

func TestEveryMethodAfterClose(t *testing.T) {
	everywhere(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(3)
		h := l.hold("h", 1)
		l.close()
		require.NoError(t, l.Close())
		for what, err := range map[string]error{
			"Append":           second(l.Append(nil)),
			"AppendAsync":      second(l.AppendAsync(nil)),
			"AppendBatch":      second(l.AppendBatch(newBatch("x"))),
			"AppendBatchAsync": second(l.AppendBatchAsync(newBatch("x"))),
			"Sync":             l.Sync(),
			"Rotate":           l.Rotate(),
			"TruncateFront":    l.TruncateFront(2),
			"TruncateBack":     l.TruncateBack(2),
			"Reset":            l.Reset(2),
			"Read":             second(l.Read(1, nil)),
			"Records":          second(collect(l.Records(1))),
			"Follow":           second(collect(l.Follow(ctx, 1))),
			"NewReader":        second(l.NewReader(1)),
			"Hold":             second(l.Hold("h", 1)),
			"Err":              l.Err(),
		} {
			require.ErrorIs(t, err, ErrClosed, what)
		}
		h.Move(2)
		h.Release()
		require.Equal(t, [3]LSN{1, 3, 3}, [3]LSN{l.FirstLSN(), l.LastLSN(), l.DurableLSN()})
		l.Segments()
		l.Stats()
		l.Recovery()
		l.openAgain().is(1, 3)
	})
}

func TestCloseDuringAppends(t *testing.T) {
	everywhere(t, Options{SegmentSize: 32 << 10}, func(t *testing.T, l *testLog) {
		var mu sync.Mutex
		var wg sync.WaitGroup
		var pending []Pending
		begun := make(chan struct{}, 1000)
		for g := range 8 {
			wg.Go(func() {
				for i := 0; ; i++ {
					s := text(LSN(i), g)
					p, err := l.AppendBatchAsync(newBatch(s))
					if err == nil {
						mu.Lock()
						l.want[p.First] = s
						pending = append(pending, p)
						mu.Unlock()
						if g%2 == 0 {
							err = p.Wait(ctx)
						}
					}
					if err != nil {
						if !errors.Is(err, ErrClosed) {
							t.Error(err)
						}
						return
					}
					select {
					case begun <- struct{}{}:
					default:
					}
				}
			})
		}
		for range 30 {
			<-begun
		}
		for range 3 {
			wg.Go(func() {
				if err := l.Close(); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		for _, p := range pending {
			require.NoError(t, p.Wait(ctx), "what was ordered before Close is durable")
		}
		l.openAgain().is(1, LSN(len(pending)))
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
