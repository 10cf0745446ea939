package recovery

import (
	"iter"
	"slices"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/segment"
)

// This file has the rules for which segments belong to a log. A lost FRONT is the zero Front.

// isDropped reports whether a truncation at the front has dropped segment id.
func isDropped(front frontfile.Front, id uint64) bool { return id < front.Oldest }

// isKept reports whether id names a segment that the log still needs. An opening that follows nothing has id 0.
func isKept(front frontfile.Front, id uint64) bool { return id != 0 && !isDropped(front, id) }

// kept returns those of the rising ids that no truncation at the front has dropped.
func kept(front frontfile.Front, ids []uint64) []uint64 {
	at, _ := slices.BinarySearch(ids, front.Oldest)
	return ids[at:]
}

// isPinned reports whether pin names the segment with the header h. The id is not enough: a restored copy of
// the log gives the same ids to other segments.
func isPinned(h segment.Header, pin segment.Pin) bool { return h.ID == pin.ID && h.Salt == pin.Salt }

// isOfOtherLog reports whether h certainly is not of log, which is zero if it is not known.
func isOfOtherLog(h segment.Header, log segment.LogID) bool {
	return log != segment.LogID{} && h.Log != log
}

// beginsAnew reports whether segment id has begun the log since FRONT was written, as after a reset. Then the
// segment has the first LSN, and FRONT has an old one.
func beginsAnew(front frontfile.Front, id uint64, first segment.First) bool {
	return first.Prev.ID == 0 && id > front.Newest
}

// Link is what a log says about a segment outside of the segment's own file.
type Link struct {
	ID  uint64
	End *segment.Pin // from the next segment, or from the FRONT of a checkpoint; nil: neither names it

	wasBegun bool // FRONT or the next segment shows that
}

// Remains says what is left of a segment whose opening group does not verify.
type Remains uint8

// The kinds of remains.
const (
	RemainsUnused Remains = iota // the file was made in advance, or a crash has interrupted its first write
	RemainsNone                  // the log shows that the segment had begun, but no later group has a valid header
	RemainsGroups                // a later group has a valid header
)

// Remains looks at f, the file of the segment, which has a header and size bytes. The error is one of the file.
func (l Link) Remains(f *segment.File, size int64) (Remains, error) {
	later, err := new(segment.Scanner).Claims(f, segment.HeaderSize+segment.GroupHeaderSize, size)
	switch {
	case later.Headers > 0:
		return RemainsGroups, err
	case l.wasBegun:
		return RemainsNone, err
	}
	return RemainsUnused, err
}

// Walk calls visit for the segments of a log that may be damaged, newest first. ids has the ids of the files,
// in any order, and Walk may range over it several times. front is zero if FRONT is lost.
//
// visit returns the pin in the opening of its segment. The walk goes on with the segment that this pin names,
// even if its file is missing. Files between the two are dead. If the opening is lost, visit returns nil, and
// the walk goes on with the next older file. A zero pin ends the walk.
//
// [Examine] does not use Walk. It judges each segment that it reads by the table.
func Walk(front frontfile.Front, ids iter.Seq[uint64], visit func(Link) *segment.Pin) {
	at := Link{ID: max(highestBelow(ids, segment.MaxID+1), front.Newest)}
	if front.Ended {
		at = linkTo(front.End)
	}
	for isKept(front, at.ID) {
		at.wasBegun = at.End != nil || at.ID <= front.Newest
		if pin := visit(at); pin != nil {
			at = linkTo(*pin)
		} else {
			at = Link{ID: highestBelow(ids, at.ID)}
		}
	}
}

func linkTo(pin segment.Pin) Link { return Link{ID: pin.ID, End: &pin} }

// highestBelow returns 0 if no id is below limit.
func highestBelow(ids iter.Seq[uint64], limit uint64) (highest uint64) {
	for id := range ids {
		if id < limit {
			highest = max(highest, id)
		}
	}
	return highest
}
