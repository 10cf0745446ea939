package machinefmt

import (
	"fmt"

	"github.com/tidemark/tidemark/segment"
)

// This file tells copies and tools which records a machine needs.

// Needs returns the root in meta if the machine needs all records after Covered. ok is false for the meta of
// another program or format. It is also false for a machine with a store, since only the store knows what it needs.
func Needs(meta []byte) (r Root, ok bool) {
	r, err := ParseRoot(meta)
	return r, err == nil && r.Kind == InLog
}

// End returns the lowest LSN with which the log may end.
func (r Root) End() segment.LSN { return max(r.Covered, r.Last) }

// Check returns a GapError if a machine with that meta needs other records than first to last.
func Check(meta []byte, first, last segment.LSN) error {
	r, ok := Needs(meta)
	switch {
	case ok && first > r.Covered+1:
		return GapError{r.Covered + 1, first - 1}
	case ok && last < r.End():
		return GapError{last + 1, r.End()}
	}
	return nil
}

// GapError names records that a machine needs and lacks. It is a segment.ErrCorrupt.
type GapError struct{ First, Last segment.LSN }

func (e GapError) Error() string {
	return fmt.Sprintf("the state machine lacks the records from LSN %d to %d", e.First, e.Last)
}

// Is makes e a segment.ErrCorrupt.
func (e GapError) Is(target error) bool { return target == segment.ErrCorrupt }
