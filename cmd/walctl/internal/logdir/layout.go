package logdir

import (
	"maps"
	"slices"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/lineage"
	"github.com/tidemark/tidemark/segment"
)

// Layout says which files of a directory are the log.
type Layout struct {
	Live    []*Head     // oldest first. The newest one has begun; an older one may be damaged
	Lacking []uint64    // ids of the live segments that have not begun, and of those that a live opening names in vain
	First   segment.LSN // of the log or, if it has no record, the next LSN; 0: not known
}

// Arrange returns the layout of a log that may be damaged, and notes its place in each head. It reads nothing.
// heads are in the order of their ids. front is zero if FRONT is lost. If no segment is live, the layout
// lacks the oldest one.
func Arrange(front frontfile.Front, heads []*Head) Layout {
	files := headsByID{}
	for _, h := range heads {
		h.End, h.EndedBy = nil, 0
		h.Foreign = h.HeaderErr == nil && lineage.IsOfOtherLog(h.Header, front.Log)
		h.Dead = !h.Foreign // until the walk comes to it
		h.Parted = false
		h.firstLive = 0
		if h.ID <= front.Newest {
			h.firstLive = front.First
		}
		if files[h.ID] == nil || h.HeaderErr == nil {
			files[h.ID] = h
		}
	}
	for _, h := range heads { // a dead segment has an end too, and the newest opening wins
		if h.Begun() {
			files.end(h.First.Prev, h.ID)
		}
	}
	files.end(front.End, 0)
	live := files.walk(front)
	return Layout{Live: live, Lacking: lacking(front, live), First: firstLSN(front, live)}
}

type headsByID map[uint64]*Head

// end notes that segment by ends the segment that pin names.
func (files headsByID) end(pin segment.Pin, by uint64) {
	if h := files[pin.ID]; h != nil && h.HeaderErr == nil && lineage.IsPinned(h.Header, pin) {
		h.End, h.EndedBy = &pin, by
	}
}

// expect calls the file with the id of pin foreign if it has another segment.
func (files headsByID) expect(pin segment.Pin) {
	if h := files[pin.ID]; h != nil && h.HeaderErr == nil && !lineage.IsPinned(h.Header, pin) {
		h.Foreign = true
		h.Dead = false
	}
}

// walk returns the live segments, oldest first.
func (files headsByID) walk(front frontfile.Front) (live []*Head) {
	files.expect(front.End)
	lineage.Walk(front, maps.Keys(files), func(l lineage.Link) *segment.Pin {
		h := files[l.ID]
		if h == nil || h.Foreign {
			return nil
		}
		h.Dead = false
		isFollowed := len(live) > 0
		if isFollowed || h.Begun() {
			live = append(live, h)
		}
		if !h.Begun() {
			return nil
		}
		h.Parted = h.End == nil && (isFollowed || front.Ended)
		files.expect(h.First.Prev)
		return &h.First.Prev
	})
	slices.Reverse(live)
	return live
}

func lacking(front frontfile.Front, live []*Head) (ids []uint64) {
	if len(live) == 0 {
		return []uint64{front.Oldest}
	}
	for i, h := range live {
		switch prev := h.First.Prev.ID; {
		case !h.Begun():
			ids = append(ids, h.ID)
		case lineage.IsKept(front, prev) && (i == 0 || live[i-1].ID != prev):
			ids = append(ids, prev)
		}
	}
	return ids
}

func firstLSN(front frontfile.Front, live []*Head) segment.LSN {
	if len(live) == 0 || !live[0].Begun() {
		return front.First
	}
	if oldest := live[0]; front == (frontfile.Front{}) || lineage.BeginsAnew(front, oldest.ID, oldest.First) {
		return oldest.First.Base
	}
	return front.First
}
