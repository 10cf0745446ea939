package commit

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// This file drops records at the front. Holds keep records from being dropped.

// frontTruncation is a TruncateFront that has not returned. Until it returns, Hold and TruncateBack
// refuse the LSNs below first.
//
// There is one exception: while a later Reset is pending, Hold accepts them, since the Reset gives
// them to new records. If the Reset fails, the TruncateFront keeps what the holds need:
//
//	TruncateFront(50)          Reset(1)                   Hold(10)
//	reserves 50
//	                           is queued
//	                                                      accepts 10
//	                           fails: no space
//	drops the records below 10
type frontTruncation struct {
	seq   uint64 // position of the newest append when TruncateFront was called
	first LSN    // the first LSN after the truncation
	begun bool   // the TruncateFront has the lead, or waits for its sync
}

// TruncateFront drops the records below first, except for those that a Hold needs. It returns once
// that is durable. If first is above the next LSN, the error is chain.ErrNotFound. If the error is
// ErrUnknownOutcome, the records may be gone when the log is opened again. After any other error
// nothing was dropped.
func (l *Line) TruncateFront(first LSN) error {
	f, err := l.reserveFront(first)
	if err != nil {
		return err
	}
	defer l.releaseFront(f)
	return l.leadAndSyncAfter(f.seq, func(t *tail.Tail, q *tail.Request) error {
		switch now := t.State(); {
		case now.Reset > f.seq: // a later Reset has dropped these records already
			return nil
		case f.first > now.Last+1: // earlier appends were lost
			return chain.Above(f.first, now.Last)
		}
		l.beginFront(f)
		return t.TruncateFront(q, f.first)
	})
}

// reserveFront begins a TruncateFront. The caller must call releaseFront.
func (l *Line) reserveFront(first LSN) (*frontTruncation, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.ended(); err != nil {
		return nil, err
	}
	if first > l.mu.next {
		return nil, chain.Above(first, l.mu.next-1)
	}
	f := &frontTruncation{seq: l.mu.seq, first: l.held(first)}
	l.mu.fronts = append(l.mu.fronts, f)
	return f, nil
}

// held returns first or, if that is lower, the lowest LSN that a Hold needs. Requires mu.
func (l *Line) held(first LSN) LSN {
	for h := range l.mu.holds {
		first = min(first, h.info.LSN)
	}
	return first
}

// beginFront notes that f begins to drop records. From now on Hold refuses them, even if a Reset is
// called later.
func (l *Line) beginFront(f *frontTruncation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f.first, f.begun = l.held(f.first), true
}

// releaseFront removes f, since its TruncateFront returns.
func (l *Line) releaseFront(f *frontTruncation) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.fronts = slices.DeleteFunc(l.mu.fronts, func(g *frontTruncation) bool { return g == f })
	l.room.Broadcast() // for admitBack
}

// firstAccepted returns the first LSN that the log will have if all appends in the queue succeed.
// Requires mu.
func (l *Line) firstAccepted() LSN {
	if known, _ := l.outcome(want{seq: l.mu.reset.seq, durable: !l.Relaxed}); !known {
		return l.mu.reset.next
	}
	return l.chain.First.Load()
}

// firstReserved returns the first LSN that the log will have if all appends in the queue and all
// TruncateFronts succeed. Requires mu.
func (l *Line) firstReserved() LSN {
	first := l.firstAccepted()
	for _, f := range l.mu.fronts {
		if f.seq >= l.mu.reset.seq {
			first = max(first, f.first)
		}
	}
	return first
}

// firstHeld returns the lowest LSN that a Hold may have. Requires mu.
func (l *Line) firstHeld() LSN {
	first := max(l.firstReserved(), l.chain.First.Load()) // a Reset to a lower LSN may fail
	for _, f := range l.mu.fronts {
		if f.begun { // a Reset that was called later may fail
			first = max(first, f.first)
		}
	}
	return first
}

// Hold keeps TruncateFront from dropping a record and all later ones. Its methods are safe for
// concurrent use.
type Hold struct {
	line *Line
	info HoldInfo // its LSN is under Line.mu
}

// HoldInfo describes a Hold.
type HoldInfo struct {
	Name  string
	LSN   LSN       // of the first record that it keeps
	Since time.Time // when it began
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
	if first := l.firstHeld(); lsn < first {
		return nil, fmt.Errorf("hold %q: %w", name, chain.Below(lsn, first))
	}
	h := &Hold{l, HoldInfo{name, lsn, time.Now()}}
	l.mu.holds[h] = true
	return h, nil
}

// Holds describes the holds, those with the lowest LSNs first.
func (l *Line) Holds() []HoldInfo {
	l.mu.Lock()
	defer l.mu.Unlock()
	list := make([]HoldInfo, 0, len(l.mu.holds))
	for h := range l.mu.holds {
		list = append(list, h.info)
	}
	slices.SortFunc(list, func(a, b HoldInfo) int {
		return cmp.Or(cmp.Compare(a.LSN, b.LSN), a.Since.Compare(b.Since))
	})
	return list
}

// Move moves the hold forward to lsn. It does nothing if lsn is lower, or h was released.
func (h *Hold) Move(lsn LSN) {
	h.line.mu.Lock()
	defer h.line.mu.Unlock()
	h.info.LSN = max(h.info.LSN, lsn)
}

// Release ends the hold. A second call does nothing.
func (h *Hold) Release() {
	h.line.mu.Lock()
	defer h.line.mu.Unlock()
	delete(h.line.mu.holds, h)
}
