package server

import (
	"context"
	"time"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
)

// Readers get only committed records, unless they ask for the others too. Kafka's consumers drop aborted
// records by themselves. For all other clients, the server does that.

const (
	// maxSkipped bounds the bytes of aborted batches that one answer passes over.
	maxSkipped = 16 << 20

	// stablePatience is how long a linearizable read waits for open transactions.
	stablePatience = 5 * time.Second
)

// isolation says which records of transactions a reader gets.
type isolation struct{ uncommitted bool }

// end returns the offset at which the partition ends for the reader.
func (i isolation) end(b engine.Bounds) uint64 {
	if i.uncommitted {
		return b.HighWatermark
	}
	return b.Stable()
}

// durableEnd returns the high watermark, or nil if the reader gets that far.
func (i isolation) durableEnd(b engine.Bounds) *uint64 {
	if i.end(b) == b.HighWatermark {
		return nil
	}
	return new(b.HighWatermark)
}

// isAborted reports whether the reader skips the entry at which its cursor is.
func (r *reading) isAborted() bool {
	if r.committed == nil {
		return false
	}
	_, aborted := r.committed.Aborted()
	return aborted
}

// setCursor gives the reading its position.
func (r *reading) setCursor(c engine.Cursor) {
	r.cursor = c
	if !r.uncommitted {
		r.committed = engine.Committed(c)
	}
}

// awaitStable returns once no open transaction holds back a record that is durable now.
func awaitStable(ctx context.Context, log string, p engine.Partition) error {
	first, err := p.Bounds()
	if err != nil || first.Unstable == 0 {
		return err
	}
	timeout := time.After(stablePatience)
	for {
		changed := p.Changed()
		b, err := p.Bounds()
		if err != nil || b.Stable() >= first.HighWatermark {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-timeout:
			return reason.New(reason.Overloaded,
				"log %s: a linearizable read waits for the transaction that is open since offset %d; see tidemark transactions list",
				log, b.Stable())
		}
	}
}
