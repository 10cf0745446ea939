package commit

import (
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// This file orders TruncateFront and Hold among the appends. Their rules are in retention.go.

// TruncateFront drops the records below first, except for those that a Hold needs. It returns once
// that is durable. If first is above the next LSN, the error is chain.ErrNotFound. If the error is
// ErrUnknownOutcome, the records may be gone when the log is opened again. After any other error
// nothing was dropped.
//
// Unlike TruncateBack, it is no append, and has no position. It takes the lead, so that the appends before it are written,
// and asks the tail for a new FRONT.
func (l *Line) TruncateFront(first LSN) error { return l.truncateFront(first, func(*tail.Request) {}) }

// TruncateSaved is TruncateFront, but need not make the earlier appends durable. To save that sync, it may drop fewer records.
func (l *Line) TruncateSaved(first LSN) error { return l.truncateFront(first, (*tail.Request).Saved) }

func (l *Line) truncateFront(first LSN, amend func(*tail.Request)) error {
	f, err := l.announceFront(first)
	if err != nil {
		return err
	}
	defer l.endFront(f)
	if l.endsSegment(f) {
		l.supply.MakeNow() // without the lead, so that appends go on
	}
	return l.leadAndSyncAfter(f.seq, func(t *tail.Tail, q *tail.Request) error {
		switch now := t.State(); {
		case now.Reset > f.seq: // a later Reset has dropped these records already
			return nil
		case f.first > now.Last+1: // earlier appends were lost
			return chain.Above(f.first, now.Last)
		}
		l.mu.Lock()
		l.mu.retention.begin(f)
		l.mu.Unlock()
		amend(q)
		t.EndDropped(f.first)
		return t.TruncateFront(q, f.first)
	})
}

// endsSegment reports whether f will probably want the next segment: see [tail.Tail.EndDropped].
func (l *Line) endsSegment(f *frontTruncation) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.worthEnding && f.first == l.mu.next
}

// announceFront is the first step of TruncateFront. The caller must call endFront.
func (l *Line) announceFront(first LSN) (*frontTruncation, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.ended(); err != nil {
		return nil, err
	}
	if first > l.mu.next {
		return nil, chain.Above(first, l.mu.next-1)
	}
	return l.mu.retention.announce(first, l.mu.seq), nil
}

func (l *Line) endFront(f *frontTruncation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.retention.end(f)
	l.room.Broadcast() // for admitBack
}

// front returns where the log begins. Requires mu.
func (l *Line) front() front {
	f := front{visible: l.chain.First.Load(), reset: l.mu.reset.seq}
	f.accepted = f.visible
	if known, _ := l.outcome(want{seq: f.reset, durable: !l.Relaxed}); !known {
		f.accepted = l.mu.reset.next
	}
	return f
}

// Hold keeps TruncateFront from dropping a record and all later ones. Its methods are safe for
// concurrent use.
type Hold struct {
	line *Line
	info *HoldInfo // under Line.mu
}

// Hold returns a hold on record lsn and all later ones. Once Hold has returned, no TruncateFront
// drops them. TruncateBack and Reset do. name is for messages. The error is chain.ErrTruncated if
// the record is gone, or a running TruncateFront or Reset may drop it, or ErrClosed.
func (l *Line) Hold(name string, lsn LSN) (*Hold, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.closed {
		return nil, ErrClosed
	}
	info, err := l.mu.retention.hold(name, lsn, l.front())
	if err != nil {
		return nil, err
	}
	return &Hold{l, info}, nil
}

// Holds describes the holds, those with the lowest LSNs first.
func (l *Line) Holds() []HoldInfo {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.retention.list()
}

// Move moves the hold forward to lsn. It does nothing if lsn is lower, or h was released.
func (h *Hold) Move(lsn LSN) {
	h.line.mu.Lock()
	defer h.line.mu.Unlock()
	h.line.mu.retention.move(h.info, lsn)
}

// Release ends the hold. A second call does nothing.
func (h *Hold) Release() {
	h.line.mu.Lock()
	defer h.line.mu.Unlock()
	h.line.mu.retention.release(h.info)
}
