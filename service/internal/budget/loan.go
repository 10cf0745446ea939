package budget

import (
	"context"
	"slices"
)

// loans is the memory of work that needs only a processor, such as the expansion of a batch.
//
// Loans take free bytes of the budget, up to a quarter of its limit. One loan may always run, whatever
// its size. So a call can wait for a loan while it holds a booking. Loans are brief, so they make no
// booking fail.
type loans struct {
	lent    int64
	turns   []Caller           // the keys of waiting; the first gets the next loan
	waiting map[Caller][]*loan // oldest first, and never empty
}

type loan struct {
	size    int64
	granted chan struct{}
}

// Borrow runs work once size bytes are free. Waiting callers take turns. work must neither wait for
// a client nor borrow again. Borrow fails only if ctx ends first.
func (b *Booking) Borrow(ctx context.Context, size int, work func()) error {
	if size > 0 {
		if err := b.Budget.lend(ctx, b.Caller, int64(size)); err != nil {
			return err
		}
		defer b.Budget.repay(int64(size))
	}
	work()
	return nil
}

func (b *Budget) lend(ctx context.Context, caller Caller, size int64) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := &b.mu.loans
	if len(all.turns) == 0 && b.mayLend(size) {
		all.lent += size
		return nil
	}
	l := &loan{size, make(chan struct{})}
	all.enqueue(caller, l)

	b.mu.Unlock()
	select {
	case <-l.granted:
	case <-ctx.Done():
	}
	b.mu.Lock()

	i := slices.Index(all.waiting[caller], l)
	if i < 0 { // it is granted
		return nil
	}
	all.dequeue(caller, i)
	b.grant() // the next one may be smaller
	return ctx.Err()
}

func (b *Budget) repay(size int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.loans.lent -= size
	b.grant()
}

// mayLend and grant need mu.
func (b *Budget) mayLend(size int64) bool {
	lent := b.mu.loans.lent
	return lent == 0 || lent+size <= min(b.Limit/4, b.Limit-b.mu.used)
}

func (b *Budget) grant() {
	all := &b.mu.loans
	for len(all.turns) > 0 {
		caller := all.turns[0]
		l := all.waiting[caller][0]
		if !b.mayLend(l.size) {
			return
		}
		all.lent += l.size
		close(l.granted)
		all.turns = append(all.turns[1:], caller)
		all.dequeue(caller, 0)
	}
}

func (all *loans) enqueue(caller Caller, l *loan) {
	if all.waiting == nil {
		all.waiting = map[Caller][]*loan{}
	}
	if all.waiting[caller] == nil {
		all.turns = append(all.turns, caller)
	}
	all.waiting[caller] = append(all.waiting[caller], l)
}

func (all *loans) dequeue(caller Caller, i int) {
	all.waiting[caller] = slices.Delete(all.waiting[caller], i, i+1)
	if len(all.waiting[caller]) == 0 {
		delete(all.waiting, caller)
		all.turns = slices.DeleteFunc(all.turns, func(c Caller) bool { return c == caller })
	}
}
