package streams

import (
	"errors"
	"fmt"
	"time"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// This file resumes the reclaiming that a hold or an archive has stopped. The log does not say when these
// end, so the cleaner looks.

// A set looks so often. It drops segments at the second look that finds them free. So a program may
// close its archiver and then the set, and the next run still has the segments that the archive lacks.
const (
	lookWhenFull  = time.Second
	lookOtherwise = 30 * time.Second
)

// fullFor is how long the disk counts as full after a refused change. Smaller ones may fit meanwhile.
const fullFor = time.Minute

// held is the cleaner's state while the log has segments that the set has dropped.
type held struct {
	cut       LSN           // the highest position at which the set has truncated its log
	lookEvery time.Duration // 0: nothing was held at the last census
	freeSince time.Time     // zero: the last look has found a holder
}

// holder names the archive or the hold that keeps the oldest segment, or returns "".
func (s *Set) holder() string {
	if inner.Of(s.log).AwaitsCopy() {
		return "an archive that lacks them"
	}
	for _, h := range s.log.Holds() {
		if h.LSN <= s.log.FirstLSN() {
			return fmt.Sprintf("the hold %q", h.Name)
		}
	}
	return ""
}

// noteHeld ends a census. Requires cleaner.working.
func (s *Set) noteHeld() {
	h := &s.cleaner.held
	h.freeSince = time.Time{}
	first := s.log.FirstLSN()
	switch gain := inner.Of(s.log).GainAt(first); {
	case first >= h.cut && !gain.Uncopied && !gain.Released:
		h.lookEvery = 0
	case s.log.Stats().NoSpace > 0: // since Open
		h.lookEvery = lookWhenFull
	default:
		h.lookEvery = lookOtherwise
	}
}

// isReleased reports whether held segments have been free for long enough. Requires cleaner.working.
func (s *Set) isReleased() bool {
	h := &s.cleaner.held
	if h.lookEvery == 0 || s.holder() != "" {
		h.freeSince = time.Time{}
		return false
	}
	if h.freeSince.IsZero() {
		h.freeSince = time.Now()
	}
	return time.Since(h.freeSince) >= h.lookEvery
}

// refusals is Stats.NoSpace of the log, and when the cleaner has first seen that value.
type refusals struct {
	count uint64
	at    time.Time
}

// noteRefusals requires cleaner.working.
func (k *cleaner) noteRefusals(count uint64) {
	if last := k.refusals.Load(); count > 0 && (last == nil || count > last.count) {
		k.refusals.Store(&refusals{count, time.Now()})
	}
}

func (s *Set) isFull() bool {
	last := s.cleaner.refusals.Load()
	return last != nil && time.Since(last.at) < fullFor || errors.Is(s.log.Err(), wal.ErrNoSpace)
}

// heldError says why a full disk stays full, or is nil.
func (s *Set) heldError() error {
	if !s.isFull() {
		return nil
	}
	if by := s.holder(); by != "" {
		return fmt.Errorf("%w, and the log keeps its oldest segments for %s", wal.ErrNoSpace, by)
	}
	return nil
}
