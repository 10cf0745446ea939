package commit

import (
	"fmt"
	"sync/atomic"

	"github.com/tidemark/tidemark/wal/internal/tail"
)

// losses remembers the appends that the log has accepted and could not write, until their callers know.
//
// A loss takes one append and all later ones, and other appends then get their LSNs. A caller that waits gets the error
// at once. But nobody may wait for an AppendAsync. If the log simply went on, that caller's next records would follow a
// gap. So after such a loss the log refuses appends, until a Wait or a Sync has reported it:
//
//	AppendAsync 7, 8   are lost; the log refuses appends
//	Wait for 7         returns the error; the log takes appends again
//	Sync               returns the error too, since nobody knows about 8
//	Sync               returns nil
//
// All of it is under Line.mu, except that any goroutine may load count.
type losses struct {
	ranges    []lostRange // the newest MaxLosses, oldest first
	forgotten uint64      // appends up to here may belong to a range that is no longer in ranges
	refusal   error       // a loss that a Wait or a Sync must report before the log takes appends

	count atomic.Uint64 // of all ranges so far

	// The lost appends that no caller waited for.
	unawaited  uint64          // counts them, reported or not
	outcomeErr error           // of the newest one
	unreported map[uint64]bool // positions of those that no Wait or Sync has reported
	overflowed bool            // there are more than unreported can hold
}

// lostRange has the appends at the positions [from, to), which were not written because of err.
type lostRange struct {
	from, to uint64
	err      error
}

// MaxLosses is how many losses a Line remembers, for callers that have not called Wait yet.
const MaxLosses = 64

// maxUnreported limits the memory for appends that nobody asks about. A single loss fits: it is at
// most a full turn and a full queue.
const maxUnreported = 2 * QueueOps

// add notes a loss, which takes the appends up to position last. accepted has those appends, and may have earlier ones.
func (s *losses) add(loss *tail.Loss, last uint64, accepted ...[]tail.Op) {
	s.count.Add(1)
	if len(s.ranges) == MaxLosses {
		s.forgotten = s.ranges[0].to - 1
		s.ranges = append(s.ranges[:0], s.ranges[1:]...)
	}
	s.ranges = append(s.ranges, lostRange{from: loss.From, to: last + 1, err: loss.Outcome})
	for _, ops := range accepted {
		for _, o := range ops {
			if o.Seq >= loss.From && !o.Waits {
				s.addUnawaited(o.Seq, loss)
			}
		}
	}
}

func (s *losses) addUnawaited(seq uint64, loss *tail.Loss) {
	s.refusal = loss.Err
	s.outcomeErr = loss.Outcome
	s.unawaited++
	if len(s.unreported) == maxUnreported {
		s.overflowed = true
		return
	}
	if s.unreported == nil {
		s.unreported = map[uint64]bool{}
	}
	s.unreported[seq] = true
}

// outcome returns the error of the append at position seq, or nil if no loss has taken it.
func (s *losses) outcome(seq uint64) error {
	for _, r := range s.ranges {
		if r.from <= seq && seq < r.to {
			return r.err
		}
	}
	if seq <= s.forgotten {
		return fmt.Errorf("%w: too many appends have failed since", tail.ErrUnknownOutcome)
	}
	return nil
}

// reported notes that a Wait has returned an error for the append at position seq. The error of an older loss does not
// end the refusal.
func (s *losses) reported(seq uint64) {
	delete(s.unreported, seq)
	if n := len(s.ranges); n > 0 && seq >= s.ranges[n-1].from {
		s.refusal = nil
	}
}

// reportAll returns the error for a Sync, or nil, and ends the refusal. before is unawaited from when that Sync began. It
// reports the appends that were lost since then, even if a Wait has done so meanwhile.
func (s *losses) reportAll(before uint64) error {
	s.refusal = nil
	if len(s.unreported) == 0 && !s.overflowed && s.unawaited == before {
		return nil
	}
	clear(s.unreported)
	s.overflowed = false
	return s.outcomeErr
}
