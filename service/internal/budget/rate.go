package budget

import (
	"context"
	"maps"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/tidemark/tidemark/service/reason"
)

// Forever is the patience of a caller that waits as long as it takes.
const Forever = time.Duration(math.MaxInt64)

// Rate limits the bytes a second of each caller. A caller can save up the bytes of one second. A
// message of any size may pass, and leave its caller in debt. The next one waits until that is paid.
//
// A nil Rate has no limit. The methods are safe for concurrent use.
type Rate struct {
	name      string // of its use, for errors
	perSecond int
	exceeded  atomic.Int64

	mu struct {
		sync.Mutex
		buckets map[Caller]*rate.Limiter // a missing bucket is full
		sweepAt int                      // buckets
	}
}

// NewRate returns a limit of that many bytes a second, or nil for 0.
func NewRate(name string, perSecond int64) *Rate {
	if perSecond <= 0 {
		return nil
	}
	r := &Rate{name: name, perSecond: int(min(perSecond, math.MaxInt))}
	r.mu.buckets = map[Caller]*rate.Limiter{}
	return r
}

// PerSecond returns the limit in bytes, or 0 if there is none.
func (r *Rate) PerSecond() int {
	if r == nil {
		return 0
	}
	return r.perSecond
}

// Exceeded returns the number of messages that have left their caller in debt.
func (r *Rate) Exceeded() int64 {
	if r == nil {
		return 0
	}
	return r.exceeded.Load()
}

// Trim limits the size of an answer to the bytes of one second, so that the pauses stay short.
func (r *Rate) Trim(size int) int {
	if r == nil {
		return size
	}
	return min(size, r.perSecond)
}

// Debt returns how long the caller must pause.
func (r *Rate) Debt(caller Caller) time.Duration {
	if r == nil {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.debt(caller)
}

// Charge counts size bytes that the caller has got.
func (r *Rate) Charge(caller Caller, size int) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.charge(caller, size)
}

// Take waits until the caller has no debt, and then charges size bytes. If the wait would be longer
// than patience, Take charges nothing, and the reason is Overloaded.
func (r *Rate) Take(ctx context.Context, caller Caller, size int, patience time.Duration) error {
	if r == nil {
		return nil
	}
	for {
		r.mu.Lock()
		debt := r.debt(caller)
		if debt == 0 {
			r.charge(caller, size)
		}
		r.mu.Unlock()
		if debt == 0 {
			return nil
		} else if patience -= debt; patience < 0 {
			e := reason.New(reason.Overloaded, "this caller has exceeded its limit of %d bytes a second for %s; try again in %v", r.perSecond, r.name, debt)
			e.Info.RetryAfterMs = uint32(debt.Milliseconds())
			return e
		}
		select {
		case <-time.After(debt):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// debt is in whole milliseconds, which fit an int32. It needs mu, and so does charge.
func (r *Rate) debt(caller Caller) time.Duration {
	bucket := r.mu.buckets[caller]
	if bucket == nil {
		return 0
	}
	ms := math.Ceil(-bucket.Tokens() * 1000 / float64(r.perSecond))
	return time.Duration(min(max(ms, 0), math.MaxInt32)) * time.Millisecond
}

func (r *Rate) charge(caller Caller, size int) {
	if size == 0 {
		return
	}
	bucket, now := r.mu.buckets[caller], time.Now()
	if bucket == nil {
		if len(r.mu.buckets) >= r.mu.sweepAt {
			maps.DeleteFunc(r.mu.buckets, func(_ Caller, b *rate.Limiter) bool { return b.TokensAt(now) >= float64(r.perSecond) })
			r.mu.sweepAt = 2 * len(r.mu.buckets)
		}
		bucket = rate.NewLimiter(rate.Limit(r.perSecond), r.perSecond)
		r.mu.buckets[caller] = bucket
	}
	// A Limiter refuses more than its burst. Raising the burst adds no tokens.
	bucket.SetBurstAt(now, max(size, r.perSecond))
	if bucket.ReserveN(now, size).DelayFrom(now) > 0 {
		r.exceeded.Add(1)
	}
	bucket.SetBurstAt(now, r.perSecond)
}
