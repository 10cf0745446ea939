// Package words has the phrases that walctl's output, errors and advice share.
package words

import (
	"errors"
	"fmt"
	"time"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// Undecoded returns the text of err. If that is about missing keys, it adds the flag.
func Undecoded(err error) string {
	if errors.Is(err, codec.ErrNoKeys) {
		return err.Error() + ": pass -keys FILE"
	}
	return err.Error()
}

// Cause returns the text of err, without the remedy that the library names for damage or a bad sector.
func Cause(err error) string {
	var hole *segment.UnreadableError
	if errors.As(err, &hole) {
		return fmt.Sprintf("read %s: %v", hole.Path, innermost(hole.Err))
	}
	if damage := (*segment.CorruptError)(nil); errors.As(err, &damage) {
		return damage.Error()
	}
	return err.Error()
}

func innermost(err error) error {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err
}

// Reason returns the reason of a [segment.CorruptError] or a [segment.UnreadableError] without the place.
func Reason(err error) string {
	var hole *segment.UnreadableError
	if errors.As(err, &hole) {
		return "the disk cannot read it: " + innermost(hole.Err).Error()
	}
	var c *segment.CorruptError
	if !errors.As(err, &c) {
		return err.Error()
	}
	if c.Stored != c.Computed {
		return fmt.Sprintf("%s %016x, want %016x", c.Reason, c.Stored, c.Computed)
	}
	return c.Reason
}

// Count returns n and the noun, which gets an s unless n is 1.
func Count[N int | uint32 | int64 | uint64 | segment.LSN](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Bytes returns n with a unit, such as "1.5 MiB".
func Bytes(n int64) string {
	if n < 1<<10 {
		return fmt.Sprintf("%d B", n)
	}
	value, units := float64(n)/1024, []string{"KiB", "MiB", "GiB", "TiB"}
	for value >= 1024 && len(units) > 1 {
		value /= 1024
		units = units[1:]
	}
	return fmt.Sprintf("%.1f %s", value, units[0])
}

// Range returns a range as text.
func Range(r [2]segment.LSN) string {
	if r[0] == r[1] {
		return fmt.Sprintf("record %d", r[0])
	}
	return fmt.Sprintf("records %d to %d", r[0], r[1])
}

// Span is [Range] for the records of a log, which may have none.
func Span(first, last segment.LSN) string {
	if last == 0 && first == 0 { // nothing says which LSNs the log had
		return "no records"
	}
	if last < first {
		return fmt.Sprintf("no records, the next one gets LSN %d", last+1)
	}
	return Range([2]segment.LSN{first, last})
}

// Gap says what is missing in a gap.
func Gap(p recovery.Piece) string {
	switch {
	case p.LSN == 0:
		return "missing: all records, if there were any"
	case p.Last == recovery.Unknown:
		return fmt.Sprintf("missing: the records from LSN %d on, if there were any", p.LSN)
	case p.Last < p.LSN && IsWholeSegment(p):
		return "missing: all records of a segment, if it had any"
	case p.Last < p.LSN:
		return fmt.Sprintf("damaged before LSN %d, but no LSN is missing", p.LSN)
	case p.Last == p.LSN:
		return fmt.Sprintf("missing: record %d", p.LSN)
	}
	return fmt.Sprintf("missing: records %d to %d", p.LSN, p.Last)
}

// IsWholeSegment reports whether the gap is a segment with a bad sector in its header, which nothing replaces.
func IsWholeSegment(gap recovery.Piece) bool {
	return gap.Offset == 0 && errors.Is(gap.Why, segment.ErrUnreadable)
}

// Time returns a time since 1970 in UTC, to the millisecond.
func Time(nanoseconds int64) string {
	return time.Unix(0, nanoseconds).UTC().Format("2006-01-02T15:04:05.000Z")
}
