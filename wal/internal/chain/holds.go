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
	From     atomic.Uint64 // id of the oldest segment that it keeps
	Name     string        // of the holder, for people
	Since    time.Time
	Exceeded atomic.Bool  // the log has dropped segments, since they had more than Most bytes
	Most     atomic.Int64 // bytes; it keeps the newest segments that fit; 0: no limit
}

// NewSegmentHold returns a hold of all segments.
func NewSegmentHold(name string) *SegmentHold { return &SegmentHold{Name: name, Since: time.Now()} }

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

// oldest gives up old segments before new ones. At first, From is 0 until the holder knows how far its copy reaches,
// and that copy most likely has the old ones.
func (h *SegmentHold) oldest(l List, needed int) int {
	from, size := l.From(h.From.Load()), int64(0)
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
	at, err := list.At(c.First.Load())
	if err != nil && !errors.Is(err, segment.ErrUnreadable) { // otherwise at may be a segment too early
		return nil
	}
	return list[:at]
}

// HeldBytes returns the bytes of the segments that the chain has only for a SegmentHold. It does no I/O, so it leaves out
// those that are not loaded.
func (c *Chain) HeldBytes() (size int64) {
	list, first := *c.List(), c.First.Load()
	from := len(list)
	for _, h := range c.Holds.All() {
		from = min(from, list.From(h.From.Load()))
	}
	for at := from; at+1 < len(list); at++ {
		if next := list[at+1]; next.loaded.Load() && next.Base() <= first {
			size += list[at].End.Load()
		}
	}
	return size
}

// LoadHeld loads the segments that the chain has only for h. The holder reports one that cannot be read.
func (c *Chain) LoadHeld(h *SegmentHold) {
	list := *c.List()
	needed, _ := list.At(c.First.Load())
	for at := list.From(h.From.Load()); at < needed; at++ {
		_ = list.Load(at)
	}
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
