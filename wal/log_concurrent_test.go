package wal

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// crowd calls every method of a log from many goroutines until it is closed, and
// closes it in the midst of that.
func crowd(t *testing.T, l *testLog, calls int) {
	var n atomic.Int64
	var wg sync.WaitGroup
	enough := make(chan struct{})
	for g := range 6 {
		rnd := rand.New(rand.NewPCG(uint64(g), 2))
		wg.Go(func() {
			for {
				err := anyCall(l.Log, rnd)
				if errors.Is(err, ErrClosed) {
					return
				}
				if err != nil && !isAny(err, ErrTruncated, ErrNotFound, ErrRewound, ErrConflict, context.DeadlineExceeded) {
					t.Error(err)
					return
				}
				if n.Add(1) == int64(calls) {
					close(enough)
				}
			}
		})
	}
	<-enough
	wg.Go(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	l.close()
	wg.Wait()
	first, last, meta := l.FirstLSN(), l.LastLSN(), l.Meta()
	l.openAgain()
	require.Equal(t, [2]LSN{first, last}, [2]LSN{l.FirstLSN(), l.LastLSN()})
	require.Equal(t, meta, l.Meta())
	texts, err := collect(l.Records(first))
	require.NoError(t, err)
	require.Len(t, texts, int(last+1-first))
}

// caller is what a call of the crowd may use.
type caller struct {
	*Log
	ctx         context.Context // ends soon
	rnd         *rand.Rand
	first, last LSN // of the log, a moment ago
	at          LSN // a record, or the next one
	data        []byte
	b           *Batch
}

// anyCall calls a method with arguments that mostly make sense. Half of the calls append.
func anyCall(l *Log, rnd *rand.Rand) error {
	short, cancel := context.WithTimeout(ctx, time.Millisecond)
	defer cancel()
	c := caller{Log: l, ctx: short, rnd: rnd, first: l.FirstLSN(), last: l.LastLSN(), data: make([]byte, rnd.IntN(300)), b: new(Batch)}
	c.at = c.first + LSN(rnd.Uint64N(uint64(max(c.first, c.last)-c.first)+2))
	c.b.Add(c.data)
	c.b.Extend(rnd.IntN(50))
	calls := otherCalls
	if rnd.IntN(2) == 0 {
		calls = appendingCalls
	}
	return calls[rnd.IntN(len(calls))](c)
}

var appendingCalls = []func(c caller) error{
	func(c caller) error { return second(c.Append(c.data)) },
	func(c caller) error { return second(c.AppendAsync(c.data)) },
	func(c caller) error { return second(appendAndWait(c.Log, c.data)) },
	func(c caller) error { return second(c.AppendBatchAsync(c.b)) },
	func(c caller) error {
		p, err := c.AppendBatchAsync(c.b)
		if err == nil {
			err = p.Wait(c.ctx)
		}
		return err
	},
	func(c caller) error {
		c.b.SetMeta(c.data)
		c.b.SetFirst(c.last + 1)
		return second(c.AppendBatch(c.b))
	},
	func(c caller) error {
		c.b.TruncateBack(c.at)
		return second(c.AppendBatch(c.b))
	},
}

var otherCalls = []func(c caller) error{
	func(c caller) error { return c.TruncateFront(c.at) },
	func(c caller) error { return c.TruncateBack(c.at) },
	func(c caller) error { return c.Sync() },
	func(c caller) error { return second(c.Read(c.at, c.data)) },
	func(c caller) error { return second(collect(c.Records(c.at))) },
	func(c caller) error { return second(collect(c.Follow(c.ctx, c.at))) },
	func(c caller) error {
		if c.rnd.IntN(10) == 0 {
			return c.Reset(c.at)
		}
		return c.Rotate()
	},
	func(c caller) error {
		h, err := c.Hold("h", c.at)
		if err == nil {
			h.Move(c.at + 3)
			h.Release()
		}
		return err
	},
	func(c caller) error {
		r, err := c.NewReader(c.at)
		if err == nil {
			r.Next()
			_ = r.Seek(c.first)
			err = r.Wait(c.ctx)
		}
		return err
	},
	func(c caller) error {
		c.Segments()
		c.Stats()
		c.Meta()
		c.Recovery()
		c.DurableLSN()
		return c.Err()
	},
}

func TestAllMethodsAtOnce(t *testing.T) {
	t.Parallel()
	calls := scale.Pick(t, 250, 1500, 1500, 1500)
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		t.Run([]string{"always", "interval", "none"}[policy], func(t *testing.T) {
			everywhere(t, Options{SegmentSize: small, Sync: policy}, func(t *testing.T, l *testLog) { crowd(t, l, calls) })
			t.Run("bubble", func(t *testing.T) { // which tells if all of them wait for ever
				synctest.Test(t, func(t *testing.T) {
					crowd(t, open(t, Options{FS: slow(memfs.NewMem(), on(vfs.Sync), time.Millisecond), SegmentSize: small, Sync: policy}), calls)
				})
			})
		})
	}
}
