package archive

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/wal/internal/chansync"
)

// lock locks m, unless ctx has ended or ends meanwhile. The error is the cause of that.
func lock(ctx context.Context, m chansync.Mutex) error {
	if ctx.Err() != nil || m.LockContext(ctx) != nil {
		return context.Cause(ctx)
	}
	return nil
}

// sleep returns after d, or the error of ctx.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// each calls do for 0 to n-1, on at most that many goroutines. It returns the first error, which
// also ends the other calls.
func each(ctx context.Context, n uint64, goroutines int, do func(context.Context, uint64) error) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var next atomic.Uint64
	var all sync.WaitGroup
	for range min(n, uint64(goroutines)) {
		all.Go(func() {
			for i := next.Add(1) - 1; i < n && ctx.Err() == nil; i = next.Add(1) - 1 {
				if err := do(ctx, i); err != nil {
					fail(err)
				}
			}
		})
	}
	all.Wait()
	return context.Cause(ctx)
}
