package server

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/service/reason"
)

// itemCost is about the memory of a decoded record or header, without its bytes.
const itemCost = 128

// budget counts the bytes that calls hold.
type budget struct {
	name     string
	limit    int64
	patience time.Duration

	used atomic.Int64

	mu   sync.Mutex
	room chan struct{} // closed when used falls below limit; nil if no call waits
}

// add books size bytes, or gives them back if size is negative. It returns the new total.
func (b *budget) add(size int64) int64 {
	used := b.used.Add(size)
	if used < b.limit && used-size >= b.limit {
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.room != nil {
			close(b.room)
			b.room = nil
		}
	}
	return used
}

// short reports whether half of the budget is used. The rest is for calls that have begun.
func (b *budget) short() bool { return b.used.Load() > b.limit/2 }

func (b *budget) exhausted() error { return overloaded("the server has no memory left for %s", b.name) }

// wait returns once the budget has room. The caller must hold none of it.
func (b *budget) wait(ctx context.Context) error {
	if b.used.Load() < b.limit {
		return nil
	}
	timer := time.NewTimer(b.patience)
	defer timer.Stop()
	for {
		b.mu.Lock()
		if b.room == nil {
			b.room = make(chan struct{})
		}
		room := b.room
		b.mu.Unlock()
		if b.used.Load() < b.limit {
			return nil
		}
		select {
		case <-room:
		case <-timer.C:
			return b.exhausted()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func overloaded(format string, args ...any) error {
	e := reason.New(reason.Overloaded, format+"; try again soon", args...)
	e.Info.RetryAfterMs = 250
	return e
}

// booking is the share of one call in a budget.
type booking struct {
	budget *budget
	size   atomic.Int64
}

func (b *booking) add(size int64) (total int64) {
	b.size.Add(size)
	return b.budget.add(size)
}

func (b *booking) release() { b.budget.add(-b.size.Swap(0)) }
