package commit

import (
	"context"
	"errors"
)

// stall says which appends must find space before they are queued. It begins when an append finds
// no space. An append that finds none during a stall fails alone, and gets no LSN.
type stall struct {
	err    error  // of the last append that found no space; nil: there is no stall
	size   int64  // bytes of the last append that found no space; with partly: of the smallest one
	partly bool   // a smaller append has found space: only appends of at least size bytes stall
	misses uint64 // counts the appends that found no space
}

// stops reports whether an append of size bytes must find space first. One of 0 bytes needs none.
func (s *stall) stops(size int64) bool {
	return s.err != nil && size > 0 && (!s.partly || size >= s.size)
}

// ofAll returns the cause if appends of every size stall, or nil.
func (s *stall) ofAll() error {
	if s.partly {
		return nil
	}
	return s.err
}

// noteSearch notes that an append of size bytes has looked for space. err is nil if it found some.
func (s *stall) noteSearch(size int64, err error) {
	if err != nil {
		s.noteMiss(size, err)
	} else if s.partly = size < s.size; !s.partly {
		s.err = nil
	}
}

// noteMiss notes that an append of size bytes found no space.
func (s *stall) noteMiss(size int64, err error) {
	if !s.partly || size < s.size {
		s.size = size
	}
	s.err = err
	s.misses++
}

// findSpace makes a segment ready that has room for an append of size bytes. misses is stall.misses
// from when the caller found that it needs one. If findSpace returns nil, the caller calls admit
// again.
func (l *Line) findSpace(ctx context.Context, size int64, misses uint64) error {
	t, err := l.acquire(ctx, func(t *lead) error {
		switch s := &l.mu.stall; {
		case l.refusal() != nil || !s.stops(size):
			return errChanged
		case s.misses != misses && !s.partly && size >= s.size: // another append has just found no space
			return s.err
		}
		t.beginOther(turn{searched: size})
		return nil
	})
	if err == errChanged {
		return nil
	}
	if err != nil {
		return err
	}
	return detach(ctx, func() error { return l.search(t, size) })
}

// search is the turn of findSpace.
func (l *Line) search(t *lead, size int64) error {
	err := t.FindSpace(size)
	if t.Failed() != nil { // admit returns the failure
		err = nil
	}
	t.noSpace = err
	l.settle(t, want{seq: nothing})
	return err
}

// errChanged says that the append may no longer need to find space.
var errChanged = errors.New("commit: the stall has changed")

// unreported are lost appends that no caller knows about yet. Wait reports one append only. So
// after a Wait has returned an error, Sync still has to report the other lost appends.
type unreported struct {
	err    error           // of the append that was lost last
	seqs   map[uint64]bool // positions of the lost appends
	many   bool            // there are more than seqs can hold
	losses uint64          // counts the lost appends, reported or not
}

// maxUnreported limits the memory for appends that nobody asks about. A single loss fits: it is at
// most a full turn and a full queue.
const maxUnreported = 2 * QueueOps

func (u *unreported) add(seq uint64, err error) {
	u.err = err
	u.losses++
	if len(u.seqs) == maxUnreported {
		u.many = true
		return
	}
	if u.seqs == nil {
		u.seqs = map[uint64]bool{}
	}
	u.seqs[seq] = true
}

// remove notes that a caller got the error of the append at position seq.
func (u *unreported) remove(seq uint64) { delete(u.seqs, seq) }

// take returns the error to report, or nil, and forgets all appends. It also reports appends that
// were lost after losses was before, even if a Wait has reported them meanwhile.
func (u *unreported) take(before uint64) error {
	if len(u.seqs) == 0 && !u.many && u.losses == before {
		return nil
	}
	clear(u.seqs)
	u.many = false
	return u.err
}
