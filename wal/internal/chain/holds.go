package chain

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/internal/format/holdmark"
	"github.com/tidemark/tidemark/segment"
)

// SegmentHold makes a truncation at the front leave segments in the chain, for a copy that lacks them.
// Unlike a Hold, it lets the first LSN move. It names a segment and not an LSN, since ids only rise. So it
// also covers the records that follow a truncation at the back or a reset.
type SegmentHold struct {
	Copied   atomic.Pointer[Place] // the copy has all bytes before it
	Name     string                // of the holder, for people
	Since    time.Time
	Exceeded atomic.Bool  // the log has dropped segments, since they had more than Most bytes
	Most     atomic.Int64 // bytes; it keeps the newest segments that fit; 0: no limit
}

// Place is an offset in a segment.
type Place struct {
	ID     uint64
	Length int64
}

// NewSegmentHold returns a hold of all segments.
func NewSegmentHold(name string) *SegmentHold {
	h := &SegmentHold{Name: name, Since: time.Now()}
	h.Copied.Store(new(Place))
	return h
}

// From returns the index of the oldest segment in l that the copy may lack. It does no I/O.
func (h *SegmentHold) From(l List) int {
	copied := h.Copied.Load()
	at := l.From(copied.ID)
	if at+1 >= len(l) || l[at].ID != copied.ID || l[at].Written { // a segment of this run may have marks beyond its End
		return at
	}
	if end := l[at].End.Load(); end != 0 && end <= copied.Length {
		return at + 1
	}
	return at
}

// SegmentHolds has the holds of a chain. It is safe for concurrent use.
type SegmentHolds struct {
	mu   sync.Mutex
	list []*SegmentHold // is replaced, and never changed
}

// Add begins h, if it has not begun.
func (hs *SegmentHolds) Add(h *SegmentHold) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if !slices.Contains(hs.list, h) {
		hs.list = append(slices.Clip(hs.list), h)
	}
}

// Remove ends h, if it has not ended.
func (hs *SegmentHolds) Remove(h *SegmentHold) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	hs.list = slices.DeleteFunc(slices.Clone(hs.list), func(other *SegmentHold) bool { return other == h })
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

// oldest gives up old segments before new ones. At first, Copied is zero until the holder knows how far its copy reaches,
// and that copy most likely has the old ones.
func (h *SegmentHold) oldest(l List, needed int) int {
	if at := h.From(l); at < needed {
		_ = l.Load(at) // so that From sees where it ends
	}
	from, size := h.From(l), int64(0)
	most := h.Most.Load()
	for at := needed - 1; at >= from && most > 0; at-- {
		_ = l.Load(at) // the holder reports a segment that cannot be read
		size += l[at].End.Load()
		if size > most {
			h.Exceeded.Store(true)
			return at + 1
		}
	}
	return from
}

// Spent returns the segments before the one with the first record. Only a SegmentHold needs them.
func (c *Chain) Spent() List {
	list := *c.List()
	return list[:list.spent(c.First.Load())]
}

// spent returns the number of segments before the one with record first, or 0 if that is not known.
func (l List) spent(first LSN) int {
	at, err := l.At(first)
	if err != nil && !errors.Is(err, segment.ErrUnreadable) { // otherwise at may be a segment too early
		return 0
	}
	return at
}

// HeldBytes returns the bytes of the segments that the chain has only for a SegmentHold. It does no I/O, so it leaves out
// those that are not loaded.
func (c *Chain) HeldBytes() (size int64) {
	list, first := *c.List(), c.First.Load()
	from := len(list)
	for _, h := range c.Holds.All() {
		from = min(from, h.From(list))
	}
	for at := from; at+1 < len(list); at++ {
		if next := list[at+1]; next.loaded.Load() && next.Base() <= first {
			size += list[at].End.Load()
		}
	}
	return size
}

// LoadHeld loads and returns the segments that the chain has only for h. The holder reports one that cannot be read.
func (c *Chain) LoadHeld(h *SegmentHold) List {
	list := *c.List()
	needed := list.spent(c.First.Load())
	for at := h.From(list); at < needed; at++ {
		_ = list.Load(at)
	}
	return list[min(h.From(list), needed):needed]
}

// HeldNote returns what the error for a full disk adds about HeldBytes, or "".
func (c *Chain) HeldNote() string {
	held := c.HeldBytes()
	if held == 0 {
		return ""
	}
	return fmt.Sprintf("; the log keeps %d bytes that its archive lacks. Let the archiver upload them. To give up the archive, %s",
		held, holdmark.HowToEnd)
}
