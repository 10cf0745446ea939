package tail

import (
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/supply"
)

// This file gives back the space of the newest segment, which no truncation drops.

// ReplaceNewest begins a small segment if the newest one wastes space, and has no live record from needed on. It
// reports whether it did. A [Tail.Sweep] then drops the old one. The errors are those of [Tail.Rotate].
func (t *Tail) ReplaceNewest(needed LSN) (replaced bool, err error) {
	if !t.newestIsWaste(max(needed, t.first())) {
		return false, nil
	}
	t.supply.StartSmall()
	err = t.beginNext()
	return err == nil, err
}

// newestIsWaste reports whether the newest segment has only records before needed, or has none and is large.
func (t *Tail) newestIsWaste(needed LSN) bool {
	if len(t.next.Segments) == 0 {
		return false
	}
	if t.newestHasRecords() {
		return needed > t.written.last
	}
	return t.supply.IsLarge(t.newest().Room())
}

// newestHasRecords requires a segment.
func (t *Tail) newestHasRecords() bool { return t.newest().MayBeginBefore(t.written.last + 1) }

// Room is [supply.Supply.Room].
func (t *Tail) Room() (supply.Room, error) { return t.supply.Room(t.active) }

// EndKilled begins a segment if the newest one is of an earlier run, and has unused space. Only then can the Tail cut that
// space off. The errors are those of [Tail.Rotate].
func (t *Tail) EndKilled() error {
	if len(t.next.Segments) == 0 || t.newest().Written || t.newest().Unused() <= 2*segment.HeaderSize {
		return nil
	}
	return t.beginNext()
}
