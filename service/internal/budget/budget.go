// Package budget shares the memory and the throughput of a server among its callers. A caller is a
// principal, or an address without one. To book bytes means to count them against a budget.
//
// A caller's share is a multiple of the bytes that are still free. So a lone caller gets most of a
// budget, busy callers tend to equal parts, and each leaves room for the next. The package keeps
// nothing about a caller that holds no bytes.
package budget

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/share"
	"github.com/tidemark/tidemark/service/reason"
)

// Caller names the owner of a share.
type Caller string

// CallerOf returns the caller for a principal that has connected from host:port.
func CallerOf(principal auth.Principal, address string) Caller {
	if principal != "" && principal != auth.Anonymous {
		return Caller(principal)
	}
	host, _, _ := net.SplitHostPort(address)
	return Caller(host)
}

// Share is how many bytes a caller may hold for each free byte.
type Share int64

// The shares. Each name says how much of the budget a lone caller gets.
const (
	Half      Share = 1 // to begin a large request
	TwoThirds Share = 2 // to finish a large request, and for a large answer
	NearlyAll Share = 7 // for small messages, which go on when a caller's large ones have stalled
)

// Budget is a number of bytes that all calls share. Its methods are safe for concurrent use.
type Budget struct {
	Name     string // of its use, for errors
	Limit    int64
	Patience time.Duration // the longest wait

	Refusals share.Refusals

	glancing sync.Mutex // see Booking.Fill

	mu struct {
		sync.Mutex
		used    int64                // the sum of held
		held    map[Caller]int64     // never 0
		waiting map[Caller][]*waiter // oldest first, and never empty
		loans   loans
	}
}

// waiter is a call of Reserve.
type waiter struct {
	booking *Booking
	size    int64
	share   Share
	booked  chan struct{}
}

// Used returns the booked bytes.
func (b *Budget) Used() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.used
}

// Exhausted notes that a call is refused for lack of room, and returns its error.
func (b *Budget) Exhausted() error {
	b.Refusals.Note()
	return b.noRoom()
}

func (b *Budget) noRoom() error {
	return Overloaded("this caller's share of the server's memory for %s is used up", b.Name)
}

// wake books for the waiters that fit now. The caller holds mu.
func (b *Budget) wake() {
	for caller, queue := range b.mu.waiting {
		for ; len(queue) > 0 && queue[0].booking.fits(queue[0].size, queue[0].share); queue = queue[1:] {
			queue[0].booking.add(queue[0].size)
			close(queue[0].booked)
			queue[0] = nil
		}
		if b.mu.waiting[caller] = queue; len(queue) == 0 {
			delete(b.mu.waiting, caller)
		}
	}
}

// Overloaded returns an error with that reason, and a time after which to try again.
func Overloaded(format string, args ...any) error {
	e := reason.New(reason.Overloaded, format+"; try again soon", args...)
	e.Info.RetryAfterMs = 250
	return e
}

// Booking is the bytes of one call in a budget.
type Booking struct {
	Budget *Budget
	Caller Caller // may change only while Size is 0

	size atomic.Int64 // changes under Budget.mu
}

// Size returns the booked bytes.
func (b *Booking) Size() int64 { return b.size.Load() }

// Add books size bytes even beyond the budget, or gives them back if size is negative.
func (b *Booking) Add(size int64) {
	if size == 0 {
		return
	}
	b.Budget.mu.Lock()
	defer b.Budget.mu.Unlock()
	if b.add(size); size < 0 {
		b.Budget.wake()
	}
}

// Release gives all bytes back.
func (b *Booking) Release() {
	if b.Size() == 0 {
		return
	}
	b.Budget.mu.Lock()
	defer b.Budget.mu.Unlock()
	b.add(-b.Size())
	b.Budget.wake()
}

// Fits reports whether size more bytes are within the caller's share. They always are if no other
// call holds any bytes.
func (b *Booking) Fits(size int64, share Share) bool {
	b.Budget.mu.Lock()
	defer b.Budget.mu.Unlock()
	return b.fits(size, share)
}

// Grow books size bytes if they fit. Otherwise the reason is Overloaded.
func (b *Booking) Grow(size int64, share Share) error {
	b.Budget.mu.Lock()
	defer b.Budget.mu.Unlock()
	if !b.fits(size, share) {
		return b.Budget.Exhausted()
	}
	b.add(size)
	return nil
}

// Reserve is like Grow, but waits up to Budget.Patience. The calls of one caller take turns. The
// booking must be empty, or calls could wait for each other.
func (b *Booking) Reserve(ctx context.Context, size int64, share Share) error {
	if b.tryReserve(size, share) {
		return nil
	}
	mu, w := &b.Budget.mu, &waiter{b, size, share, make(chan struct{})}
	mu.Lock()
	if mu.waiting == nil {
		mu.waiting = map[Caller][]*waiter{}
	}
	mu.waiting[b.Caller] = append(mu.waiting[b.Caller], w)
	b.Budget.wake()
	mu.Unlock()

	var err error
	select {
	case <-w.booked:
		return nil
	case <-time.After(b.Budget.Patience):
		err = b.Budget.Exhausted()
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	mu.Lock()
	defer mu.Unlock()
	i := slices.Index(mu.waiting[b.Caller], w)
	if i < 0 { // wake came first
		return nil
	}
	mu.waiting[b.Caller] = slices.Delete(mu.waiting[b.Caller], i, i+1)
	b.Budget.wake() // the next one may be smaller
	return err
}

func (b *Booking) tryReserve(size int64, share Share) bool {
	b.Budget.mu.Lock()
	defer b.Budget.mu.Unlock()
	ok := len(b.Budget.mu.waiting[b.Caller]) == 0 && b.fits(size, share)
	if ok {
		b.add(size)
	}
	return ok
}

// fits and add need Budget.mu.
func (b *Booking) fits(size int64, share Share) bool {
	mu, own := &b.Budget.mu, b.Size()
	free, rest := b.Budget.Limit-mu.used-size, mu.held[b.Caller]-own
	return mu.used == own || free >= 0 && rest/int64(share) <= free
}

func (b *Booking) add(size int64) {
	mu := &b.Budget.mu
	if mu.held == nil {
		mu.held = map[Caller]int64{}
	}
	b.size.Add(size)
	mu.used += size
	if mu.held[b.Caller] += size; mu.held[b.Caller] == 0 {
		delete(mu.held, b.Caller)
	}
}
