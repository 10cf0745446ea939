// Package lineage has the rules for which segments belong to a log. It reads no file. A lost FRONT is the zero Front.
package lineage

import (
	"iter"
	"slices"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/segment"
)

// IsDropped reports whether a truncation at the front has dropped segment id.
func IsDropped(front frontfile.Front, id uint64) bool { return id < front.Oldest }

// IsKept reports whether id names a segment that the log still needs. An opening that follows nothing has id 0.
func IsKept(front frontfile.Front, id uint64) bool { return id != 0 && !IsDropped(front, id) }

// Kept returns those of the rising ids that no truncation at the front has dropped.
func Kept(front frontfile.Front, ids []uint64) []uint64 {
	at, _ := slices.BinarySearch(ids, front.Oldest)
	return ids[at:]
}

// IsPinned reports whether pin names the segment with the header h. The id is not enough: a restored copy of
// the log gives the same ids to other segments.
func IsPinned(h segment.Header, pin segment.Pin) bool { return h.ID == pin.ID && h.Salt == pin.Salt }

// IsOfOtherLog reports whether h certainly is not of log, which is zero if it is not known.
func IsOfOtherLog(h segment.Header, log segment.LogID) bool {
	return log != segment.LogID{} && h.Log != log
}

// BeginsAnew reports whether segment id has begun the log since FRONT was written, as after a reset. Then the
// segment has the first LSN, and FRONT has an old one.
func BeginsAnew(front frontfile.Front, id uint64, first segment.First) bool {
	return first.Prev.ID == 0 && id > front.Newest
}

// Link is what a log says about a segment outside of the segment's own file.
type Link struct {
	ID  uint64
	End *segment.Pin // from the next segment, or from the FRONT of a checkpoint; nil: neither names it

	WasBegun bool // FRONT or the next segment shows that the segment had begun
}

// Walk calls visit for the segments of a log that may be damaged, newest first. ids has the ids of the files,
// in any order, and Walk may range over it several times. front is zero if FRONT is lost.
//
// visit returns the pin in the opening of its segment. The walk goes on with the segment that this pin names,
// even if its file is missing. Files between the two are dead. If the opening is lost, visit returns nil, and
// the walk goes on with the next older file. A zero pin ends the walk.
//
// recovery.Examine does not use Walk. It judges each segment that it reads by its table.
func Walk(front frontfile.Front, ids iter.Seq[uint64], visit func(Link) *segment.Pin) {
	at := Link{ID: max(highestBelow(ids, segment.MaxID+1), front.Newest)}
	if front.Ended {
		at = linkTo(front.End)
	}
	for IsKept(front, at.ID) {
		at.WasBegun = at.End != nil || at.ID <= front.Newest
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
