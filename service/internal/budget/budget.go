// Package budget counts the memory that clients make a server hold. To book bytes means to count
// them against a budget.
package budget

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/service/reason"
)

// Budget is a number of bytes that all calls share. Its methods are safe for concurrent use.
type Budget struct {
	Name     string // of its use, for errors
	Limit    int64
	Patience time.Duration // the longest wait

	used atomic.Int64

	mu   sync.Mutex
	room chan struct{} // closed when used falls below Limit or half of it; nil if no call waits
}

// add books size bytes, or gives them back if size is negative. It returns the new total.
func (b *Budget) add(size int64) int64 {
	used := b.used.Add(size)
	passed := func(level int64) bool { return used < level && used-size >= level }
	if passed(b.Limit) || passed(b.half()) {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.room != nil {
			close(b.room)
			b.room = nil
		}
	}
	return used
}

func (b *Budget) half() int64 { return b.Limit/2 + 1 }

// Used returns the booked bytes.
func (b *Budget) Used() int64 { return b.used.Load() }

// Short reports whether at least half of the budget is used. The rest is for calls that have begun.
func (b *Budget) Short() bool { return b.used.Load() >= b.half() }

// Exhausted returns the error for a call that finds no room.
func (b *Budget) Exhausted() error { return Overloaded("the server has no memory left for %s", b.Name) }

// Wait returns once the budget has room. The caller must hold none of it.
func (b *Budget) Wait(ctx context.Context) error { return b.waitBelow(ctx, b.Limit) }

// WaitWhileShort returns once less than half of the budget is used.
func (b *Budget) WaitWhileShort(ctx context.Context) error { return b.waitBelow(ctx, b.half()) }

func (b *Budget) waitBelow(ctx context.Context, level int64) error {
	if b.used.Load() < level {
		return nil
	}
	timer := time.NewTimer(b.Patience)
	defer timer.Stop()
	for {
		b.mu.Lock()
		if b.room == nil {
			b.room = make(chan struct{})
		}
		room := b.room
		b.mu.Unlock()
		if b.used.Load() < level {
			return nil
		}
		select {
		case <-room:
		case <-timer.C:
			return b.Exhausted()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// Overloaded returns an error with that reason, and a time after which to try again.
func Overloaded(format string, args ...any) error {
	e := reason.New(reason.Overloaded, format+"; try again soon", args...)
	e.Info.RetryAfterMs = 250
	return e
}

// Booking is the share of one call in a budget.
type Booking struct {
	Budget *Budget
	size   atomic.Int64
}

// Add books size bytes, or gives them back if size is negative. It returns the budget's new total.
func (b *Booking) Add(size int64) (total int64) {
	b.size.Add(size)
	return b.Budget.add(size)
}

// Size returns the booked bytes.
func (b *Booking) Size() int64 { return b.size.Load() }

// Release gives all bytes back.
func (b *Booking) Release() { b.Budget.add(-b.size.Swap(0)) }
