package supply

import (
	"errors"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file passes the segment that is ready from one run of the log to the next.

// errJournaled says why a log below a journal takes no part in that. The journal relies on the syncs that make a
// segment: they cover its mark in the directory, and the whole header.
var errJournaled = errors.New("the log has a journal")

// Leave makes a small segment ready, and leaves its file to the next Open. It returns the salt, for FRONT, or 0
// if there is no such segment. The file and its name are durable then. Only the leader may call Leave.
func (s *Supply) Leave() (salt uint64) {
	if vfs.KnowsJournals(s.dir) {
		return 0
	}
	if w := s.awaitReady(); !s.mayLeave(w) {
		s.forgetSize()
		if w != nil {
			s.giveUp(w)
			s.mu.Lock()
			s.mu.nextID = w.Header().ID // with a gap in the ids, each Open would read two more heads
			s.mu.Unlock()
		}
		s.MakeNow()
	}
	w := s.awaitReady()
	if !s.mayLeave(w) {
		return 0
	}
	if err := w.Sync(); err != nil { // Adopt may have left a copy of the header unsynced
		return 0
	}
	s.mu.Lock()
	s.mu.ready = nil
	s.mu.Unlock()
	_ = w.Close() // all of it is durable
	return w.Header().Salt
}

// mayLeave reports whether w, which may be nil, suits a closed log. Open reads the whole file, and the next
// run may have a key that the old bytes of a reused file lack.
func (s *Supply) mayLeave(w *segment.Writer) bool {
	return w != nil && w.Reserved() <= s.first && !w.Header().Reused()
}

// Adopt makes the segment with the header h ready, which an earlier run has left. If that fails, Adopt deletes
// the file. The caller calls it before any other method.
func (s *Supply) Adopt(h segment.Header) {
	w, err := s.adopt(h)
	if err == nil {
		s.measure()
		s.noteMade(w)
		s.mu.ready = w
		return
	}
	s.logger.Info("wal: a new segment replaces the one that Close has left", "err", err)
	if s.dir.Remove(segment.Path(s.path, h.ID)) == nil { // or the next Open removes it
		s.mu.nextID = h.ID
	}
	if err := noSegment(err); IsFatal(err) {
		s.mu.err = err
	}
}

func (s *Supply) adopt(h segment.Header) (*segment.Writer, error) {
	if vfs.KnowsJournals(s.dir) {
		return nil, errJournaled
	}
	salt, err := randomWord()
	if err != nil {
		return nil, err
	}
	return segment.Adopt(s.dir, s.path, h, salt, time.Now().UnixNano())
}
