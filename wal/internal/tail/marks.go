package tail

import (
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/supply"
)

// This file writes marks. A mark is a group without records. It claims that earlier groups are
// durable.

// MarkLater writes a mark if the newest group has none. No sync is made for it alone: the next one
// of the segment includes it, or the operating system writes it to the disk.
func (t *Tail) MarkLater() {
	end := t.unmarked
	if t.failed != nil || t.active == nil || end == 0 {
		return
	}
	t.Mark()
	if t.failed == nil && t.active != nil && t.unmarked == 0 {
		t.loose = end
	}
}

// Mark writes a mark if the newest group has none, for the next sync. If the disk is full, Mark
// ends the active segment, since a part of the mark may be in the file.
func (t *Tail) Mark() {
	t.loose = 0 // an earlier mark may still need the sync
	if t.failed != nil || t.active == nil || t.unmarked == 0 {
		return
	}
	if err := t.writeMark((*segment.Writer).Mark); err != nil && supply.IsFatal(err) {
		t.failed = err
	} else if err != nil {
		_ = t.endActive(err)
	}
}

// writeMark writes a mark with the method write. The mark claims the synced groups. If the newest
// group is not synced, it still needs another mark.
func (t *Tail) writeMark(write func(*segment.Writer) error) error {
	w := t.active
	claims := w.Synced() >= t.unmarked // a mark after the group need not be synced
	if err := t.reserve(w.Header().Size, segment.GroupHeaderSize); err != nil {
		return err
	}
	if err := write(w); err != nil {
		return err
	}
	if claims {
		t.unmarked = 0
	}
	t.grew()
	return nil
}
