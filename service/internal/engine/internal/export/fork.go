package export

import (
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// This file keeps two histories out of one copy. They fork when a server goes back to an older copy of its
// directory, or gives up records. New records then reuse offsets, and new commands reuse LSNs.
//
// A fork needs a restart. So a server trusts what it has copied itself since its start. After a restart it
// stores the catalog again, and each partition must prove that it still has the last record that the backup saw.

// noteStart reports whether the server is new to the series, or has restarted.
func noteStart(c *pb.BackupCursor, dir *storage.Dir) (isNew bool) {
	member := dir.Identity().MemberID
	start, isKnown := c.Starts[member]
	if start == dir.StartID {
		return false
	}
	if isKnown || c.Starts == nil { // the others may belong to the history that has ended
		c.Starts = map[uint64]uint32{}
	}
	c.Starts[member] = dir.StartID
	return true
}

// evidence is what a partition shows about the history of its copy.
type evidence int

const (
	noEvidence evidence = iota // a trim or a compaction has dropped the record that would tell
	sameHistory
	otherHistory
)

// continuesCopy reports whether a fork is ruled out. After an error the copy must stay as it is: the
// partition is damaged, and a new copy would have fewer records.
func (c *copying) continuesCopy() (bool, error) {
	found, err := c.findEvidence()
	if found == noEvidence && c.at.CheckedBy == c.set.Dir.StartID {
		return true, nil
	}
	return found == sameHistory, err
}

func (c *copying) findEvidence() (evidence, error) {
	end, now := seenEnd(c.at), c.Committed()
	switch {
	case now.Next < end || now.Start < c.at.Start:
		return otherHistory, nil
	case end == 0 || wasSeen(c.at, now.Position) || wasSeen(c.at, c.Recovered()):
		return sameHistory, nil
	}
	last, err := c.entryAt(end - 1)
	switch {
	case reason.Of(err) == reason.Trimmed:
		return noEvidence, nil
	case err != nil:
		return noEvidence, err
	case !hasOffset(last, end-1):
		return noEvidence, nil
	case wasSeen(c.at, committed.Position{Next: end, Time: last.Time, MaxTime: last.MaxTime}):
		return sameHistory, nil
	}
	return otherHistory, nil
}

// noteSeen remembers the end of the partition. The copy depends on the records up to there, even if it lacks
// them so far: they have replaced compacted ones, and the producers include them.
func (c *copying) noteSeen() {
	now := c.Committed()
	c.at.Seen = now.Next
	c.at.TimeMs = now.Time
	c.at.MaxTimeMs = now.MaxTime
}

// seenEnd returns the offset after the last record that the backup has seen. Older servers move only Next.
func seenEnd(at *pb.BackupPosition) uint64 { return max(at.Seen, at.Next) }

// wasSeen reports whether p is the end that the backup has seen. The records of another history were appended
// later. If the clock has gone back too, they still have other timestamps.
func wasSeen(at *pb.BackupPosition, p committed.Position) bool {
	hasMaxTime := at.Seen >= at.Next
	return p.Next == seenEnd(at) && p.Time <= at.TimeMs && (!hasMaxTime || p.MaxTime == at.MaxTimeMs)
}

// entryAt returns a copy of the entry that takes an offset.
func (c *copying) entryAt(offset uint64) (entry.Entry, error) {
	from, err := c.Cursor(offset)
	if err != nil {
		return entry.Entry{}, err
	}
	for e, err := range from.Entries() {
		e.Payload = slices.Clone(e.Payload)
		return e, err
	}
	return entry.Entry{}, reason.New(reason.Failed, "%s has no entry at offset %d", c.Name, offset)
}

// hasOffset reports whether an entry was appended with that offset. Compaction stretches entries over the dropped ones.
func hasOffset(e entry.Entry, offset uint64) bool {
	if !e.Compacted || e.Kind == entry.KindMarker {
		return true
	}
	for _, err := range entry.RecordsFrom(e, offset) {
		return err == nil
	}
	return false
}
