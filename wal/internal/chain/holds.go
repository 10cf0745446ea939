package chain

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/segment"
)

// SegmentHold makes a truncation at the front leave segments in the chain, for a copy that lacks them.
// Unlike a Hold, it lets the first LSN move. It names a segment and not an LSN, since ids only rise. So it
// also covers the records that follow a truncation at the back or a reset.
type SegmentHold struct {
	From     atomic.Uint64 // id of the oldest segment that it keeps
	Name     string        // of the holder, for people
	Since    time.Time
	Exceeded atomic.Bool // the log has dropped segments, since they had more than most bytes
	Lapsing  atomic.Bool // its holder is closed, so it ends soon
	most     int64       // bytes; it keeps the newest segments that fit; 0: no limit
}

// SegmentHolds has the holds of a chain. It is safe for concurrent use.
type SegmentHolds struct {
	await *SegmentHold // set by Await, then read-only; may be nil

	mu     sync.Mutex
	list   []*SegmentHold // is replaced, and never changed
	frozen bool
}

// Await holds all segments until the first Add. It is called before the chain is used.
func (hs *SegmentHolds) Await(name string) { hs.await = hs.add(name, 0) }

// Add returns a SegmentHold of all segments, which holds at most that many bytes; 0: any number.
func (hs *SegmentHolds) Add(name string, most int64) *SegmentHold {
	h := hs.add(name, most)
	hs.Remove(hs.await)
	return h
}

func (hs *SegmentHolds) add(name string, most int64) *SegmentHold {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	h := &SegmentHold{Name: name, Since: time.Now(), most: most}
	hs.list = append(slices.Clip(hs.list), h)
	return h
}

// Remove ends h, if it has not ended.
func (hs *SegmentHolds) Remove(h *SegmentHold) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if hs.frozen {
		return
	}
	hs.list = slices.DeleteFunc(slices.Clone(hs.list), func(other *SegmentHold) bool { return other == h })
}

// RemoveLapsing ends the holds of closed holders at once. It is for an owner that needs the space now.
func (hs *SegmentHolds) RemoveLapsing() {
	for _, h := range hs.All() {
		if h.Lapsing.Load() {
			hs.Remove(h)
		}
	}
}

// Freeze lets no hold end any more. It is for a log that will close.
func (hs *SegmentHolds) Freeze() {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	hs.frozen = true
}

// All returns the holds. The caller must not change the result.
func (hs *SegmentHolds) All() []*SegmentHold {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	return hs.list
}

// Oldest returns the index of the oldest segment that must stay, if the log itself needs l[needed:].
func (hs *SegmentHolds) Oldest(l List, needed int) int {
	oldest := needed
	for _, h := range hs.All() {
		oldest = min(oldest, h.oldest(l, needed))
	}
	return oldest
}

// oldest gives up old segments before new ones. After a restart, From is 0 until the holder knows how far its copy reaches,
// and that copy most likely has the old ones.
func (h *SegmentHold) oldest(l List, needed int) int {
	from, size := l.From(h.From.Load()), int64(0)
	for at := needed - 1; at >= from && h.most > 0; at-- {
		_ = l.Load(at) // the holder reports a segment that cannot be read
		size += l[at].End.Load()
		if size > h.most {
			h.Exceeded.Store(true)
			return at + 1
		}
	}
	return from
}

// Spent returns the segments before the one with the first record. Only a SegmentHold needs them.
func (c *Chain) Spent() List {
	list := *c.List()
	at, err := list.At(c.First.Load())
	if err != nil && !errors.Is(err, segment.ErrUnreadable) { // otherwise at may be a segment too early
		return nil
	}
	return list[:at]
}
