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

// A set looks so often.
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
}

// holder names the archive or the hold that keeps the oldest segment, or returns "".
func (s *Set) holder() string {
	if inner.Of(s.log).AwaitsCopy() {
		return "an archive that lacks them"
	}
	for _, h := range s.log.Holds() {
		if h.LSN <= s.log.FirstLSN() {
			return fmt.Sprintf("the hold %.200q", h.Name)
		}
	}
	return ""
}

// isHeldBack reports whether a hold keeps segments that the set has dropped. Further moves would free nothing. Requires
// cleaner.working.
func (s *Set) isHeldBack() bool { return s.log.FirstLSN() < s.cleaner.held.cut && s.holder() != "" }

// noteHeld ends a census. Requires cleaner.working.
func (s *Set) noteHeld() {
	h := &s.cleaner.held
	switch {
	case s.log.FirstLSN() >= h.cut && !inner.Of(s.log).HasSpent():
		h.lookEvery = 0
	case s.log.Stats().NoSpace > 0: // since Open
		h.lookEvery = lookWhenFull
	default:
		h.lookEvery = lookOtherwise
	}
}

// isReleased reports whether segments that were held at the last census are free now. Requires cleaner.working.
func (s *Set) isReleased() bool { return s.cleaner.held.lookEvery != 0 && s.holder() == "" }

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
		return fmt.Errorf("%w, and the log keeps its oldest segments for %s%s", wal.ErrNoSpace, by, inner.Of(s.log).HeldNote())
	}
	return nil
}
