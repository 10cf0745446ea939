package streams

import (
	"slices"
	"sort"

	"github.com/tidemark/tidemark/wal"
)

// census says how much of each segment is live. Its methods choose how many of the oldest segments
// to drop.
type census struct {
	segments []segmentUse
	live     int64 // bytes: table.liveBytes
	index    int64 // bytes: table.indexBytes
	journal  int64 // bytes of ops that the next index must recap
	start    LSN   // of the set: to drop this position takes a new index
}

type segmentUse struct {
	first      LSN
	size, live int64 // bytes
	records    int64 // live ones
}

func newCensus(list []wal.SegmentInfo) census {
	var c census
	for i := len(list) - 1; i >= 0; i-- {
		if n := len(c.segments); list[i].First != 0 && (n == 0 || list[i].First <= c.segments[n-1].first) { // otherwise its head is damaged
			c.segments = append(c.segments, segmentUse{first: list[i].First, size: list[i].Size})
		}
	}
	slices.Reverse(c.segments)
	return c
}

// find returns the index of the segment with position pos. It tries hint first.
func (c *census) find(pos LSN, hint int) int {
	if c.segments[hint].first <= pos && (hint+1 == len(c.segments) || pos < c.segments[hint+1].first) {
		return hint
	}
	return max(0, sort.Search(len(c.segments), func(i int) bool { return c.segments[i].first > pos })-1)
}

// sum returns the bytes of the segments in [from, to), and the live ones among them.
func (c *census) sum(from, to int) (size, live int64) {
	for _, s := range c.segments[from:to] {
		size, live = size+s.size, live+s.live
	}
	return size, live
}

// old returns the number of segments that the log can drop: all except for the newest one.
func (c *census) old() int { return max(0, len(c.segments)-1) }

// keepsBelow reports whether a segment has records, and all of them are below first.
func (c *census) keepsBelow(first LSN) bool {
	at := slices.IndexFunc(c.segments, func(s segmentUse) bool { return s.first > c.segments[0].first })
	return at >= 0 && c.segments[at].first <= first
}

// dead returns how many segments have no live record. It leaves out those that are not worth the
// index that they would take.
func (c *census) dead() (n int) {
	var freed int64
	for i := 0; i < c.old() && c.segments[i].live == 0; i++ {
		if freed += c.segments[i].size; c.segments[i+1].first <= c.start || freed >= 8*c.index {
			n = i + 1
		}
	}
	return n
}

// padded returns c as if no segment had fewer bytes than least.
func (c census) padded(least int64) *census {
	c.segments = slices.Clone(c.segments)
	for i := range c.segments {
		c.segments[i].size = max(c.segments[i].size, least)
	}
	return &c
}

// toLeave returns how many segments must go, so that the others have at most that many dead bytes.
// It adds the ones that cost nothing more.
func (c *census) toLeave(most int64) (n int) {
	size, live := c.sum(0, c.old())
	for dead := size - live; n < c.old() && (dead > most || n > 0 && c.segments[n].live == 0); n++ {
		dead -= c.segments[n].size - c.segments[n].live
	}
	return n
}

// stage returns where a stage ends that begins with segment from, if all segments before to must
// go. A stage has about a quarter of the live data, since the disk has that twice for a while.
func (c *census) stage(from, to int) int {
	n, moved := from+1, c.segments[from].live
	for ; n < to && moved+c.segments[n].live <= max(moved, c.live/4); n++ {
		moved += c.segments[n].live
	}
	return n
}

// A relief drops the oldest segments on a full disk, in rounds. Each round moves the live records of some segments, and
// drops these. The next round has their space. So the set needs room for one segment at a time, however far away the
// dead ones are.
type relief struct {
	segments int   // that all rounds drop; 0: no relief gains space
	round    int   // of them, in the first round
	room     int64 // bytes that the rounds need at the beginning
}

// planRelief returns the relief of up to most segments that gains the most space, and needs at most room bytes. Its first
// round takes at most roundBytes, or has one segment. The moves come in steps of that many bytes.
func (c *census) planRelief(most int, room, roundBytes, step int64) (best relief) {
	var r relief
	var freed, spent, records, bestGain int64
	indexed := false
	for i, s := range c.segments[:most] {
		moved := min(s.live, s.size) + grownByMove*s.records
		spent += moved + moved*stepBytes/step
		records += s.records
		if !indexed && (i == c.old() || c.segments[i+1].first > c.start) {
			spent += c.index*5/4 + c.journal + recapOfMove*records + wal.MinSegmentSize
			indexed = true
		}
		r.segments++
		if spent <= max(0, roundBytes) || r.round == 0 {
			r.round++
		}
		if spent > 0 {
			r.room = max(r.room, spent+wal.MinSegmentSize-freed)
		}
		if r.room > max(0, room) {
			break
		}
		freed += s.size
		if gain := freed - spent*5/4; gain > bestGain {
			best, bestGain = r, gain
		}
	}
	return best
}

// About how many bytes a relief writes, besides the records.
const (
	grownByMove = 4       // a move has the old position
	recapOfMove = 8       // in the next recap
	stepBytes   = 4 << 10 // each step may begin a segment
)
