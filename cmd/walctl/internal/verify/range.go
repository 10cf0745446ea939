package verify

import (
	"fmt"
	"math"
	"strings"

	"github.com/tidemark/tidemark/internal/human"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// Range is the records that an operator agrees to give up. Last may be [recovery.Unknown].
type Range struct{ First, Last segment.LSN }

// String returns the range as -accept-loss takes it.
func (r Range) String() string {
	if r.Last == recovery.Unknown {
		return fmt.Sprintf("%d-", r.First)
	}
	return fmt.Sprintf("%d-%d", r.First, r.Last)
}

// ParseRange returns the LSNs of FIRST-LAST, or of FIRST-, which has no end.
func ParseRange(s string) (Range, error) {
	from, to, found := strings.Cut(s, "-")
	first, err := human.Uint(from, math.MaxUint64)
	last := uint64(recovery.Unknown)
	if err == nil && to != "" {
		last, err = human.Uint(to, math.MaxUint64)
	}
	if !found {
		return Range{}, fmt.Errorf("%q is no range of LSNs: want FIRST-LAST", s)
	}
	if err != nil {
		return Range{}, fmt.Errorf("%q is no range of LSNs: %w", s, err)
	}
	return Range{segment.LSN(first), segment.LSN(last)}, nil
}
