package commit

import (
	"context"
	"errors"

	"github.com/tidemark/tidemark/internal/detach"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// stall says which appends must find space before they are queued. It begins when an append finds
// no space. An append that finds none during a stall fails alone, and gets no LSN.
type stall struct {
	err    error  // of the last append that found no space; nil: there is no stall
	size   int64  // bytes of the last append that found no space; with partly: of the smallest one
	partly bool   // a smaller append has found space: only appends of at least size bytes stall
	misses uint64 // counts the appends that found no space

	fullTurns uint64 // counts the turns that found no space
	logged    error  // the cause of the refusals, as it was logged; nil: appends succeed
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
		return
	}
	s.partly = size < s.size
	if !s.partly {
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

// noteEnded is noteMiss for an append whose failure has ended the active segment. The room in that segment no longer helps
// smaller appends.
func (s *stall) noteEnded(size int64, err error) {
	s.partly = false
	s.noteMiss(size, err)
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
		t.beginOther()
		t.searched = size
		return nil
	})
	if err == errChanged {
		return nil
	}
	if err != nil {
		return err
	}
	return detach.Run(ctx, func(*detach.Caller) error { return l.search(t, size) })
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

// logStall logs and reports when the log begins to refuse appends, and when it writes them again.
// It does not log each refused append. Requires mu.
func (l *Line) logStall(t *lead, now tail.State, c tail.Counts) {
	err := t.noSpace
	if t.loss != nil {
		err = t.loss.Err
	}
	was := l.mu.stall.logged
	news := t.loss != nil
	switch {
	case err != nil && l.mu.stall.ofAll() != nil && (was == nil || errors.Is(was, tail.ErrNoSpace) != errors.Is(err, tail.ErrNoSpace)):
		l.mu.stall.logged = err
		news = true
		l.Logger.Error("wal: appends are refused until one can be written again",
			"dir", l.Path, "last", now.Last, "err", err)
	case err == nil && was != nil && l.writesAgain(now, c):
		l.mu.stall.logged = nil
		l.Logger.Info("wal: appends are written again", "dir", l.Path, "last", now.Last)
	}
	if news && errors.Is(err, tail.ErrNoSpace) {
		l.Events.NoSpace(err)
	}
}

// writesAgain reports whether a turn has written appends, and not only those that pass a stall.
// Requires mu.
func (l *Line) writesAgain(now tail.State, c tail.Counts) bool {
	return now.Failed == nil && c.Groups > 0 && l.mu.stall.ofAll() == nil
}
