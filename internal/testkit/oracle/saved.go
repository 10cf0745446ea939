package oracle

import (
	"fmt"

	"github.com/tidemark/tidemark/wal"
)

// This file has the rules of TruncateSaved under SyncNone. That call may drop fewer records than it was asked to. Its
// truncation is durable when it returns, but the earlier operations are not. So a crash leaves a view of the line,
// without the dropped records.

// sparing says how far such a call has come.
type sparing uint8

const (
	sparesNot   sparing = iota // the operation is of another kind, or the policy is another
	sparesAny                  // it may have dropped the records below Op.LSN, or below any lower LSN
	sparesKnown                // it has returned, and Op.LSN is where the log begins
)

// sparingOf returns how an operation of kind k begins under that policy.
func sparingOf(k Kind, policy wal.SyncPolicy) sparing {
	if k == TruncateSaved && policy == wal.SyncNone {
		return sparesAny
	}
	return sparesNot
}

// endSaved notes that the TruncateSaved with the number n has returned, and that FirstLSN is first.
func (h *History) endSaved(n int, first wal.LSN) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := &h.steps[n]
	if least, most := h.steps[n-1].view.First, s.view.First; first < least || first > most {
		return fmt.Errorf("after %v FirstLSN is %d, want %d to %d", s.op, first, least, most)
	}
	s.op.LSN = first
	s.sparing = sparesKnown
	replay(h.steps, n)
	for i := 1; i < n; i++ { // the call does sync a truncation at the back
		if earlier := &h.steps[i]; earlier.outcome >= open && rewindOf(earlier.op, h.steps[i-1].view) != (rewind{}) {
			earlier.outcome = durable
		}
	}
	return nil
}

// sparingSteps returns the numbers of the calls of TruncateSaved that may have had an effect.
func sparingSteps(steps []step) (numbers []int) {
	for n := range steps {
		if steps[n].sparing != sparesNot && steps[n].outcome != lost {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

// afterSparing returns what becomes of a, the views after operation n, by the calls of TruncateSaved with those numbers.
func (a Allowed) afterSparing(n int, steps []step, numbers []int) Allowed {
	for _, m := range numbers {
		switch s := &steps[m]; {
		case s.sparing == sparesAny:
			a = append(a, a.truncatedUpTo(s.op.LSN)...)
		case m > n:
			a = a.truncated(s.op.LSN)
		}
	}
	return a
}

// truncated returns the views without the records below first. It leaves out those that end before that.
func (a Allowed) truncated(first wal.LSN) (left Allowed) {
	for _, c := range a {
		if first <= c.Last()+1 {
			left.add(c.TruncateFront(first))
		}
	}
	return left
}

// truncatedUpTo returns each view after each truncation at the front to an LSN up to most.
func (a Allowed) truncatedUpTo(most wal.LSN) (all Allowed) {
	for _, c := range a {
		for first := c.First + 1; first <= min(most, c.Last()+1); first++ {
			all.add(c.TruncateFront(first))
		}
	}
	return all
}
