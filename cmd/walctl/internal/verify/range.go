package verify

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// Span is the records from First to Last of the log, or of one of its streams. Last may be [recovery.Unknown].
type Span struct {
	Stream      string
	First, Last segment.LSN
}

// MarshalJSON implements [json.Marshaler].
func (s Span) MarshalJSON() ([]byte, error) {
	last := &s.Last
	if s.Last == recovery.Unknown {
		last = nil
	}
	return json.Marshal(struct {
		Stream string       `json:"stream,omitempty"`
		First  segment.LSN  `json:"first"`
		Last   *segment.LSN `json:"last"`
	}{s.Stream, s.First, last})
}

// spans are records of one log, in the order of their LSNs.
type spans []Span

// plus appends records that do not begin before those of s.
func (s spans) plus(first, last segment.LSN) spans {
	if n := len(s); n > 0 && first-1 <= s[n-1].Last {
		s[n-1].Last = max(s[n-1].Last, last)
		return s
	}
	return append(s, Span{First: first, Last: last})
}

// with returns a copy of s with the records from first to last.
func (s spans) with(first, last segment.LSN) spans {
	first = max(first, 1)
	if last < first {
		return s
	}
	return joined(append(slices.Clone(s), Span{First: first, Last: last}))
}

// joined sorts spans, and returns them without overlaps.
func joined(all spans) (s spans) {
	slices.SortFunc(all, func(a, b Span) int { return cmp.Compare(a.First, b.First) })
	for _, span := range all {
		s = s.plus(span.First, span.Last)
	}
	return s
}

// without returns the records of s that lost lacks.
func (s spans) without(lost spans) (left spans) {
	for _, have := range s {
		for len(lost) > 0 && lost[0].First <= have.Last && have.First <= have.Last {
			if have.First < lost[0].First {
				left = append(left, Span{First: have.First, Last: lost[0].First - 1})
			}
			have.First = max(have.First, min(lost[0].Last, have.Last)+1)
			if lost[0].Last <= have.Last {
				lost = lost[1:]
			}
		}
		if have.First <= have.Last {
			left = append(left, have)
		}
	}
	return left
}

// count returns the number of records. Each span must have an end.
func (s spans) count() (n uint64) {
	for _, span := range s {
		n += uint64(span.Last + 1 - span.First)
	}
	return n
}

// noRecords is the value of -accept-loss for a step that loses at most a meta.
const noRecords = "none"

// flag returns the spans as -accept-loss takes them.
func (s spans) flag() string {
	var ranges []string
	for _, span := range s {
		if span.Last == recovery.Unknown {
			ranges = append(ranges, fmt.Sprintf("%d-", span.First))
		} else {
			ranges = append(ranges, fmt.Sprintf("%d-%d", span.First, span.Last))
		}
	}
	return cmp.Or(strings.Join(ranges, ","), noRecords)
}

// mostSpans is the number of spans that a sentence names.
const mostSpans = 8

// String returns the spans for a sentence.
func (s spans) String() string {
	var parts []string
	for _, span := range s[:min(len(s), mostSpans)] {
		text := words.Span(span.First, span.Last)
		if span.Last < span.First {
			text = "no record"
		}
		if span.Last == recovery.Unknown {
			text = fmt.Sprintf("all records from LSN %d on", span.First)
		}
		if span.Stream != "" {
			text += fmt.Sprintf(" in stream %q", span.Stream)
		}
		parts = append(parts, text)
	}
	if len(s) > mostSpans {
		parts = append(parts, "and "+words.Count(len(s)-mostSpans, "more range"))
	}
	return cmp.Or(strings.Join(parts, ", "), "no record")
}

// ParseLoss returns the value of -accept-loss as a [Consent] has it. Commas join ranges, each FIRST-LAST or FIRST-.
func ParseLoss(text string) (string, error) {
	if text == noRecords {
		return text, nil
	}
	var all spans
	for part := range strings.SplitSeq(text, ",") {
		from, to, found := strings.Cut(part, "-")
		if !found {
			return "", fmt.Errorf("%.40q is no range of LSNs: want FIRST-LAST", part)
		}
		first, err := strconv.ParseUint(from, 10, 64)
		last := uint64(recovery.Unknown)
		if err == nil && to != "" {
			last, err = strconv.ParseUint(to, 10, 64)
		}
		if err != nil {
			return "", fmt.Errorf("%.40q is no range of LSNs: %w, want decimal digits", part, errors.Unwrap(err))
		}
		if last < first {
			return "", fmt.Errorf("%.40q is no range of LSNs: it ends before it begins", part)
		}
		all = append(all, Span{First: segment.LSN(first), Last: segment.LSN(last)})
	}
	return joined(all).flag(), nil
}
