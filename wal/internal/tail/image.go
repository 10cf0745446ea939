package tail

import (
	"cmp"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/frontfile"
)

// NeedsSegment reports whether [Tail.Image] must begin a segment. It must if the active one has
// records, or begins with a truncation. It must also if there is no other: the log may have a meta.
func (t *Tail) NeedsSegment() bool {
	if t.active == nil {
		return len(t.next.Segments) == 0 && t.written.meta != nil
	}
	return !t.active.Empty() || t.before.ID == 0 || len(t.next.Segments) == 1
}

// Image returns the FRONT of a copy of the log with all ops that are written. The log writes no more
// records to the segments of the copy. They are durable once a [Request] that follows is done. For the
// errors, see [Tail.Rotate].
func (t *Tail) Image() (frontfile.Front, error) {
	meta := cmp.Or(t.written.meta, &codec.Meta{}) // the next segment may encrypt it anew
	if t.NeedsSegment() {
		if err := t.beginNext(); err != nil {
			return frontfile.Front{}, err
		}
	}
	list, end := t.next.Segments, t.pin
	if t.active != nil {
		list, end = list[:len(list)-1], t.before
	}
	end.Durable = end.Length
	front := frontfile.Front{Log: t.front.Log, First: t.first(), Oldest: 1, Ended: true, End: end, Codecs: t.front.Codecs, Key: t.marked().Key}
	if len(list) > 0 {
		front.Oldest, front.Newest = list[0].ID, end.ID
		front.MetaSum = frontfile.SumMeta(end.Salt, meta.Stored)
	}
	return front, nil
}
