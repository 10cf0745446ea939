package recovery

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/tidemark/tidemark/segment"
)

// LSN is the number of a record.
type LSN = segment.LSN

// Tail says how the log ends.
type Tail uint8

// The ends of a log.
const (
	// TailClean: only zeros follow the last record, or nothing. In a recycled file the zeros end at
	// the next page.
	TailClean Tail = iota
	// TailTorn: a crash interrupted a write. There are zeros where a header would be, and then
	// something else, or the file ends inside a group.
	TailTorn
	// TailAmbiguous: the bytes after the last record may be a group that was acknowledged and is
	// damaged. Nothing after it says whether it was durable.
	TailAmbiguous
)

// String returns "clean", "torn" or "ambiguous".
func (t Tail) String() string { return [...]string{"clean", "torn", "ambiguous"}[t] }

// Report is what a recovery found and did, or what it would do.
type Report struct {
	Dir      string
	Log      string // id of the log: 32 hexadecimal digits; "" if there is none
	Segments int    // of the log

	First   LSN  // oldest record retained; Last+1 when the log is empty
	Last    LSN  // newest record
	Durable LSN  // newest record that the files themselves prove durable
	Closed  bool // the log was closed in order
	Copy    bool // it was a backup, a restored archive or an import, or has given up records, and its program had not opened it since

	Tail     Tail
	CutPath  string // the file in which the recovery ends the log; "" if it cuts nothing
	CutAt    int64  // where, in bytes
	CutBytes int64  // from CutAt to the last byte in use
	LostFrom LSN    // the first LSN that the log may have lost
	LostTo   LSN    // the last lost LSN that a header names; below LostFrom: none is named, or nothing is lost

	EmptyAt   LSN   // not 0: the recovery found no record from the first LSN on; the log is empty there
	Covered   LSN   // not 0: the log ended before this LSN, which the caller has elsewhere, and goes on after it
	Rewritten int64 // bytes rewritten and synced, since no watermark proves them durable

	NewestMeta   []byte                  // PointInTime: the newest meta that verifies; the one in force may be older
	FrontDamaged bool                    // one slot of FRONT does not verify, or cannot be read; the other one counts
	Removed      []string                // names of files that are not part of the log any more
	Quarantined  []string                // names of segments that were set aside: after damage, or as a [Surplus]
	Strays       []string                // names of files that never were part of the log; they are left alone
	Corruptions  []*segment.CorruptError // why the log is refused; PointInTime: why it ends there
	Rows         []string                // labels of the decision table, in the order of the decisions
	Flipped      []Place                 // bytes of the tail in which [Settle] has flipped a bit back

	// Harmless lists the damage that has cost only dropped records, oldest first. Open reads few of those, and [Inspect] all.
	Harmless []*segment.CorruptError

	// Passed lists the damage that PassDamage has passed, oldest first. Each has cost the records from its LSN
	// up to, and without, its Next. If Next is 0, only a read can tell. Reads may find more damage in older
	// segments. A later recovery may list the same damage again.
	Passed      []*segment.CorruptError
	EndUnknown  bool // with Passed or Plan.Hidden: any number of records after Last may be lost, and new records get their LSNs
	MetaUnknown bool // with Passed or Unreadable: the newest meta may be lost; an older one is in force then, or none

	// Unreadable lists the bad sectors that the examination has met in segments, oldest first. Their records stay in the log.
	Unreadable []*segment.UnreadableError
}

// String returns the report as lines of text.
func (r Report) String() string {
	log := fmt.Sprintf("log %s in %s", cmp.Or(r.Log, "(none)"), r.Dir)
	if len(r.Corruptions) == 0 {
		log += fmt.Sprintf(": segments: %d, records %d to %d, known to be durable up to %d", r.Segments, r.First, r.Last, r.Durable)
	}
	lines := []string{log, r.tailText()}
	add := func(when bool, format string, arg any) {
		if when {
			lines = append(lines, fmt.Sprintf(format, arg))
		}
	}
	add(r.EmptyAt != 0, "no record is left: the log is empty at LSN %d", r.EmptyAt)
	add(r.Covered != 0, "the log ended before LSN %d, which its user has elsewhere: it goes on after that", r.Covered)
	add(r.Rewritten > 0, "rewrite and sync %d bytes that may exist only in the page cache", r.Rewritten)
	add(r.FrontDamaged, "one of the two slots of %s is damaged", segment.FrontName)
	add(len(r.Removed) > 0, "remove: %s", strings.Join(r.Removed, " "))
	add(len(r.Quarantined) > 0, "give up and rename: %s", strings.Join(r.Quarantined, " "))
	add(len(r.Strays) > 0, "not part of the log: %s", strings.Join(r.Strays, " "))
	for _, f := range r.Flipped {
		add(true, "flip back: %s", fmt.Sprintf("one bit of %s at %d", f.Path, f.Off))
	}
	for _, c := range r.Harmless {
		add(true, "damage to dropped records: %v", c)
	}
	for _, c := range r.Passed {
		add(true, "pass damage: %v", c)
	}
	for _, u := range r.Unreadable {
		add(true, "unreadable: %v", u)
	}
	add(r.EndUnknown, "an unknown number of records after LSN %d may be lost", r.Last)
	add(r.MetaUnknown, "%s", "the newest meta may be lost")
	for _, c := range r.Corruptions {
		add(true, "corrupt: %v", c)
	}
	return strings.Join(lines, "\n") + "\n"
}

// tailText says how the log ends, and which records may be lost there.
func (r Report) tailText() string {
	s := "tail " + r.Tail.String()
	if r.Closed {
		s += ", closed in order"
	}
	if r.CutPath != "" {
		s += fmt.Sprintf(": cut off %d bytes of %s at %d", r.CutBytes, r.CutPath, r.CutAt)
	}
	switch {
	case r.Tail == TailClean && r.LostTo <= r.Last:
	case r.LostTo < r.LostFrom:
		s += fmt.Sprintf("; records from LSN %d on may be lost", r.LostFrom)
	default:
		s += fmt.Sprintf("; records from LSN %d to %d may be lost", r.LostFrom, r.LostTo)
	}
	return s
}
