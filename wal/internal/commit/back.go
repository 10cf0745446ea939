package commit

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// This file drops records at the back: TruncateBack and Reset. Each is an append of a Batch, so it has a position, and may
// be lost like any other. The tail writes it as the opening of a new segment, which says where the log before it ends.

// backEnd is where the log ends after a TruncateBack. It is read before the TruncateBack is queued.
// So a read error fails that call alone, and no other append.
type backEnd struct {
	pin     segment.Pin
	rewound uint64 // Line.mu.rewound when it was read; if that has changed, it must be read again
}

// reset is a Reset that was queued.
type reset struct {
	seq  uint64 // its position
	next LSN    // the LSN that it gives to the next record
}

// admitBack is the part of admit for an append that drops the records above back. It returns nil
// once end is known. Requires mu.
func (l *Line) admitBack(back LSN, end *backEnd) (*obstacle, error) {
	if first := l.mu.retention.firstPlanned(l.front()); back < first-1 {
		if back+1 < l.chain.First.Load() {
			return nil, chain.Below(back, first)
		}
		// Only a pending Reset or TruncateFront makes back too low. It may fail: wait for it.
		if !l.isDecided(l.mu.reset.seq) {
			return &obstacle{kind: obstacleAppend, seq: l.mu.reset.seq}, nil
		}
		if l.mu.retention.truncates() {
			return mustWait, nil
		}
		return nil, chain.Below(back, first)
	}
	if end != nil && end.rewound == l.mu.rewound {
		return nil, nil
	}
	// findEnd reads the files. So record back must be written, and the newest TruncateBack or
	// Reset too, which may drop it.
	list := l.chain.List()
	if !l.isDecided(l.mu.rewound) || back > l.chain.Last.Load() || len(*list) == 0 {
		return &obstacle{kind: obstacleAppend, seq: l.mu.seq}, nil
	}
	return &obstacle{kind: obstacleEnd, back: back, list: list, rewound: l.mu.rewound}, nil
}

// isDecided reports whether the append at position seq is durable, or has failed. Requires mu.
func (l *Line) isDecided(seq uint64) bool {
	known, _ := l.outcome(want{seq: seq, durable: true})
	return known
}

// findEnd reads from the files where the log ends after record o.back. It returns nil without an
// error if the record may have moved.
func (l *Line) findEnd(o *obstacle) (*backEnd, error) {
	pin, err := o.list.EndAfter(o.back, l.chain.First.Load())
	if err == nil {
		return &backEnd{pin, o.rewound}, nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.mu.closed:
		return nil, ErrClosed
	case o.rewound != l.mu.rewound, o.list != l.chain.List():
		return nil, nil
	}
	return nil, tail.Unread("TruncateBack", o.back, err)
}

// TruncateBack drops the records above last, even if a Hold needs them. It returns once that is
// durable. If last+1 is below the first LSN, the error is chain.ErrTruncated. If record last cannot
// be read, the error is ErrNotReady or a segment.CorruptError, and no other append fails. The other
// errors are those of Append.
func (l *Line) TruncateBack(last LSN) error { return l.rewind(&Batch{TruncateBack: true, Back: last}) }

// Reset drops all records. The next one gets the LSN next. Reset returns once that is durable. The
// errors are those of Append.
func (l *Line) Reset(next LSN) error { return l.rewind(&Batch{Reset: next}) }

// rewind appends b, and then a durable mark. Without the mark, damage to the group of the
// truncation could bring back the dropped records. If the log is closed before rewind writes the
// mark, the mark that Close writes has the same effect. If the log fails before that, the outcome
// is unknown.
func (l *Line) rewind(b *Batch) error {
	if _, err := l.append(Entry{Batch: b}, want{durable: true}); err != nil {
		return err
	}
	err := l.leadAndSync(func(t *tail.Tail, _ *tail.Request) error {
		t.Mark()
		return nil
	})
	switch {
	case errors.Is(err, ErrClosed):
		return nil
	case errors.Is(err, ErrFailed) && !errors.Is(err, tail.ErrUnknownOutcome):
		return fmt.Errorf("%w: %w", tail.ErrUnknownOutcome, err)
	}
	return err
}
