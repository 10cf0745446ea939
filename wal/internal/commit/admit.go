package commit

import (
	"context"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

// This file decides whether an append may enter the queue now, and removes what is in its way.

// try is what an append that is not queued yet has found out.
type try struct {
	ticket
	end *backEnd // with Batch.TruncateBack: where the log ends after it; nil: not known yet
}

// obstacle is why an append cannot be queued yet.
type obstacle struct {
	kind    obstacleKind
	lead    *lead       // for obstacleFull
	size    int64       // for obstacleSpace: bytes of the append
	misses  uint64      // for obstacleSpace: stall.misses
	seq     uint64      // for obstacleAppend: position of the other append
	list    *chain.List // for obstacleEnd: the segments
	back    LSN         // for obstacleEnd: Batch.Back
	rewound uint64      // for obstacleEnd: Line.mu.rewound
}

type obstacleKind uint8

const (
	obstacleWait   obstacleKind = iota // Line.room says when to try again
	obstacleFull                       // the queue is full, and this goroutine has taken the lead
	obstacleSpace                      // the disk was full: the append must find space first
	obstacleAppend                     // another append must be durable first
	obstacleEnd                        // the end of the log after a truncation must be read first
)

var mustWait = &obstacle{kind: obstacleWait}

// overcome removes the obstacle o. Its caller then calls admit again. An error fails the append.
func (l *Line) overcome(ctx context.Context, o *obstacle, t *try) error {
	switch o.kind {
	case obstacleFull:
		if ctx.Done() == nil {
			l.writeForOthers(o.lead)
		} else {
			go l.writeForOthers(o.lead)
		}
	case obstacleSpace:
		return l.findSpace(ctx, o.size, o.misses)
	case obstacleAppend:
		_ = l.wait(ctx, wantDurable(ctx, o.seq)) // the error is of the other append
	case obstacleEnd:
		var end *backEnd
		err := l.detached.Do(ctx, func() (err error) {
			end, err = l.findEnd(o)
			return err
		})
		if err != nil {
			return err
		}
		t.end = end
	}
	return ctx.Err()
}

// writeForOthers makes the turn t, which has no append of the caller.
func (l *Line) writeForOthers(t *lead) {
	t.loss = t.Write()
	l.settle(t, want{seq: nothing})
}

// admit returns nil if e can be queued now, and otherwise the obstacle. An error fails e. Requires
// mu.
func (l *Line) admit(e *Entry, t *try) (*obstacle, error) {
	if err := l.refusal(); err != nil {
		return nil, err
	}
	size, b := l.sizeOf(e), e.Batch
	if s := &l.mu.stall; s.stops(int64(size)) && !l.mayUseKeptSpace(b) {
		return &obstacle{kind: obstacleSpace, size: int64(size), misses: s.misses}, nil
	}
	o := l.findRoom(size, &t.ticket)
	if o != nil {
		return o, nil
	}
	if b != nil && l.truncates(b) {
		if o, err := l.admitBack(b.Back, t.end); o != nil || err != nil {
			return o, err
		}
	}
	if e.First != 0 && e.First != l.firstOf(b) {
		return nil, &ConflictError{Want: e.First, Next: l.firstOf(b)}
	}
	return nil, nil
}

// sizeOf returns how many bytes of a segment e needs. Requires mu.
func (l *Line) sizeOf(e *Entry) int {
	if b := e.Batch; b != nil && (b.Reset != 0 || l.truncates(b)) {
		return max(e.size(), truncationSize)
	}
	return e.size()
}

// mayUseKeptSpace reports whether b, which may be nil, may take the space that the log leaves free.
// Then b passes a stall, and does not end it.
func (l *Line) mayUseKeptSpace(b *Batch) bool {
	return b != nil && (b.Records == 0 || b.UsesKeptSpace) && l.supply.KeepsFree()
}

// findRoom returns nil if the queue has room for an append of size bytes. Otherwise the append
// joins the backlog, with the ticket t. Requires mu.
func (l *Line) findRoom(size int, t *ticket) *obstacle {
	q := &l.mu.queue
	t.large = size > QueueSize-segment.GroupHeaderSize
	if !q.isFull(size) && l.mu.backlog.isNext(*t) {
		l.leaveBacklog(t)
		return nil
	}
	l.mu.backlog.join(t)
	if l.mu.freeLead == nil || len(q.ops) == 0 {
		return mustWait
	}
	return &obstacle{kind: obstacleFull, lead: l.begin(l.take(), want{seq: nothing})}
}

// truncates reports whether b drops records at the back. Requires mu.
func (l *Line) truncates(b *Batch) bool {
	return b.TruncateBack && b.Reset == 0 && b.Back < l.mu.next-1
}

// firstOf returns the LSN that the first record of b would get now. b is nil for a single record.
// Requires mu.
func (l *Line) firstOf(b *Batch) LSN {
	switch {
	case b == nil:
	case b.Reset != 0:
		return b.Reset
	case l.truncates(b):
		return b.Back + 1
	}
	return l.mu.next
}
