package commit

import (
	"context"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// This file has the short path of the most common append under load: one record, whose caller becomes a rider.

// AppendRecord is [Line.Append] for one record, and returns its LSN.
//
// A rider only takes its room under the lock. Then it copies data, and hashes the copy. It must not hash data
// itself: a caller that changes data too early would damage the log.
//
// The path is flat on purpose. A woken goroutine often runs on another processor, where each frame costs a cache miss.
func (l *Line) AppendRecord(data []byte) (LSN, error) {
	if l.Relaxed {
		return l.appendAsEntry(data)
	}
	size := segment.FrameSize(len(data))
	l.mu.Lock()
	if !l.mayRide(size) {
		l.mu.Unlock()
		return l.appendAsEntry(data)
	}
	l.mu.seq++
	seq, lsn := l.mu.seq, l.mu.next
	l.mu.next++
	op, buf := l.mu.queue.extend(size)
	gate := l.ride()
	l.mu.Unlock()

	buf = segment.AppendDraft(buf, segment.TypeRecord, false, data)
	*op = tail.Op{Seq: seq, First: lsn, Records: 1, End: len(buf), Waits: true}
	gate.cond.Wait()
	err := gate.outcome(seq)
	if err == errUndecided {
		err = l.wait(context.Background(), want{seq: seq, durable: true})
	}
	return lsn, err
}

// appendAsEntry is the long path. Its variables stay out of the frame of AppendRecord.
//
//go:noinline
func (l *Line) appendAsEntry(data []byte) (LSN, error) {
	p, err := l.Append(Entry{Data: data})
	return p.First, err
}

// mayRide reports whether a record that takes size bytes can have the short path. It can if admit would
// accept it, the buffer need not grow, and nextStep would make its caller a rider. Requires mu.
func (l *Line) mayRide(size int) bool {
	switch q := &l.mu.queue; {
	case l.mu.riders.first == 0:
		return false
	case l.refusal() != nil, l.mu.stall.err != nil, len(l.mu.backlog.waiting) > 0, q.isFull(size):
		return false
	case !q.hasCapacity(size):
		return false
	}
	return l.mu.freeLead == nil || l.gathers(l.mu.waiters.durable+1)
}
