package commit

import (
	"context"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// This file has the short path of the most common append under load: one record, in a queue that others wait for.
//
// Its caller only takes its room under the lock. Then it writes its draft and its op, and arrives at the gate: see riders.
// The path is flat on purpose. A woken goroutine often runs on another processor, where each frame costs a cache miss.

// enqueue puts e into the queue. If the caller is going to wait for e, w says for what. Then
// enqueue sets w.seq, and returns the caller's next step.
func (l *Line) enqueue(ctx context.Context, e *Entry, w *want) (Place, step, error) {
	size := e.size()
	if l.flooded.Load() {
		l.mu.Mutex.Mutex.Lock() // without the spin
	} else {
		l.mu.Lock()
	}
	if e.Batch != nil || e.First != 0 && e.First != l.mu.next || !l.isShort(size, w) {
		return l.enqueueLong(ctx, e, w)
	}
	seq, lsn := l.number()
	op, buf := l.mu.queue.extend(size)
	waits := w != nil || e.awaited
	l.noteQueued(waits)
	var s step
	if w != nil {
		w.seq = seq
		s = l.join(*w)
	}
	var copier *gate
	if s.gate == nil {
		copier = l.addCopier()
	}
	l.mu.Unlock()

	buf = e.appendDraft(buf)
	*op = tail.Op{Seq: seq, First: lsn, Records: 1, End: len(buf), Waits: waits}
	if copier != nil {
		copier.arrived.Unlock()
	}
	return Place{Seq: seq, First: lsn, Last: lsn}, s, nil
}

// AppendRecord is [Line.Append] for one record, and returns its LSN. For a rider it is enqueue and await in one frame,
// which is up to a fifth faster with a thousand committers.
func (l *Line) AppendRecord(data []byte) (LSN, error) {
	if l.Relaxed {
		return l.appendAsEntry(data)
	}
	size, w := segment.FrameSize(len(data)), want{durable: true}
	l.mu.Lock()
	if !l.mu.riders.hasLeader || !l.isShort(size, &w) {
		l.mu.Unlock()
		return l.appendAsEntry(data)
	}
	seq, lsn := l.number()
	op, buf := l.mu.queue.extend(size)
	gate := l.ride()
	l.mu.Unlock()

	buf = segment.AppendDraft(buf, segment.TypeRecord, false, data)
	*op = tail.Op{Seq: seq, First: lsn, Records: 1, End: len(buf), Waits: true}
	gate.cond.Wait()
	err := gate.outcome(seq)
	if err == errUndecided {
		w.seq = seq
		err = l.wait(context.Background(), w)
	}
	return lsn, err
}

// appendAsEntry is for a caller that does not ride. Its variables stay out of the frame of AppendRecord.
//
//go:noinline
func (l *Line) appendAsEntry(data []byte) (LSN, error) {
	p, err := l.Append(Entry{Data: data})
	return p.First, err
}

// isShort reports whether a record that takes size bytes can have the short path. It can if admit would accept it, the
// buffer need not grow, and its caller would start no turn. w is that of enqueue. Requires mu.
func (l *Line) isShort(size int, w *want) bool {
	switch q := &l.mu.queue; {
	case q.waited.IsZero(): // no crowd needs the lock
		return false
	case l.refusal() != nil, l.mu.stall.err != nil, len(l.mu.backlog.waiting) > 0, q.isFull(size):
		return false
	case !q.hasCapacity(size):
		return false
	}
	return w == nil || !l.mayLead(*w)
}

// number gives the next position and the next LSN to one record. Requires mu.
func (l *Line) number() (seq uint64, lsn LSN) {
	l.mu.seq++
	l.mu.next++
	return l.mu.seq, l.mu.next - 1
}
