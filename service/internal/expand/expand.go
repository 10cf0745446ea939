// Package expand makes a reader borrow the memory for a compressed batch before it expands the batch.
package expand

import (
	"context"
	"iter"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
)

// Lender bounds the memory of expansions. A budget.Booking is one.
type Lender interface {
	// Borrow runs work once size bytes are free. It fails only if ctx ends first.
	Borrow(ctx context.Context, size int, work func()) error
}

// Records is [entry.RecordsFrom] with memory from l. A nil Lender has no limit. The body of the loop must not wait.
func Records(l Lender, e entry.Entry, offset uint64) iter.Seq2[*pb.Record, error] {
	records, cost := entry.RecordsFrom(e, offset), entry.ExpansionCost(e)
	if l == nil || cost == 0 {
		return records
	}
	return func(yield func(*pb.Record, error) bool) {
		l.Borrow(context.Background(), cost, func() { records(yield) })
	}
}

type lenderKey struct{}

// With returns a context for a search in the engine. Its caller cannot know which batches it will expand.
func With(ctx context.Context, l Lender) context.Context {
	return context.WithValue(ctx, lenderKey{}, l)
}

// LenderOf returns the argument of With, or nil.
func LenderOf(ctx context.Context) Lender {
	l, _ := ctx.Value(lenderKey{}).(Lender)
	return l
}
