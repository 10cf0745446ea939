package commit

import (
	"context"
	"fmt"
	"sort"

	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// This file waits until appends are durable.

// Wait returns once the append at position seq is durable. If ctx ends first, Wait returns its
// error, and the append goes on. If the error is ErrUnknownOutcome, the append may be in the log.
// After any other error of the log it is not, and will not appear.
func (l *Line) Wait(ctx context.Context, seq uint64) error {
	return l.report(ctx, wantDurable(ctx, seq))
}

// WaitWritten is Wait, but in a relaxed log it returns once the append was written to the OS.
func (l *Line) WaitWritten(ctx context.Context, seq uint64) error {
	w := wantDurable(ctx, seq)
	w.durable = !l.Relaxed
	return l.report(ctx, w)
}

// report waits for the outcome of an AppendAsync, and notes that its caller knows of a loss.
func (l *Line) report(ctx context.Context, w want) error {
	l.mu.Lock()
	if w.seq > l.mu.taken {
		l.noteWaited()
	}
	s := l.nextStep(w)
	l.mu.Unlock()
	err := l.await(ctx, w, s)
	if err == nil || err == ctx.Err() {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.losses.reported(w.seq)
	return err
}

// Over is a channel that is closed.
var Over = func() <-chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// Done returns a channel that is closed once Wait would return at once for position seq. Appends of
// one turn may share the channel, which then waits for all of them.
func (l *Line) Done(seq uint64) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isDecided(seq) {
		return Over
	}
	from := seq
	if seq > l.mu.taken {
		from = l.mu.taken + 1
		l.noteWaited()
	} else if len(l.mu.turn) > 0 {
		from = min(seq, l.mu.turn[0].Seq)
	}
	w := l.mu.notice
	if w == nil || w.link == nil || w.from != from {
		w = l.nextStep(want{seq: seq, durable: true, passive: true}).waiter
		w.from, l.mu.notice = from, w
	}
	w.seq = max(w.seq, seq)
	return w.wake
}

// wait returns the outcome that w needs.
func (l *Line) wait(ctx context.Context, w want) error {
	l.mu.Lock()
	s := l.nextStep(w)
	l.mu.Unlock()
	return l.await(ctx, w, s)
}

// WaitLSN returns once the record that has that LSN now is durable. If the log has dropped the
// record, WaitLSN returns nil, unless its LSN is above the last one: then the error is
// chain.ErrNotFound. The other errors are those of Wait.
func (l *Line) WaitLSN(ctx context.Context, lsn LSN) error {
	for {
		l.mu.Lock()
		rewind, decided := l.mu.rewound, l.isDecided(l.mu.rewound)
		seq, err := l.position(lsn)
		l.mu.Unlock()
		if decided && seq == nothing {
			return err
		}
		if decided {
			return l.Wait(ctx, seq)
		}
		// A truncation is under way, and may give the LSN to another record. Its error is for its
		// own caller.
		_ = l.wait(ctx, wantDurable(ctx, rewind))
		if err := ctx.Err(); err != nil {
			return err
		}
	}
}

// position returns the position of the append with record lsn, or nothing if the record is durable.
// If earlier turns have written it, position returns that of the last append that they have
// written. No truncation at the back may be under way. Requires mu.
func (l *Line) position(lsn LSN) (seq uint64, err error) {
	durable := lsn <= l.chain.Durable.Load()
	switch { // a failure has emptied the queue and the turn
	case l.mu.failed != nil && (!durable || l.mu.rewound > l.mu.synced):
		return nothing, fmt.Errorf("%w: %w", tail.ErrUnknownOutcome, l.mu.failed)
	case lsn >= l.mu.next:
		return nothing, chain.Above(lsn, l.mu.next-1)
	case durable:
		return nothing, nil
	}
	l.awaitRiders()
	for _, ops := range [][]tail.Op{l.mu.queue.ops, l.mu.turn} {
		if after := sort.Search(len(ops), func(i int) bool { return ops[i].First > lsn }); after > 0 {
			return ops[after-1].Seq, nil
		}
	}
	return l.mu.written, nil
}
