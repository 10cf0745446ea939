package intake

import (
	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/commit"
)

// Encode returns e as a batch in the stored form, whose frames are in drafts. It runs on the caller's
// goroutine, and holds no lock.
func Encode(c *codec.Codec, e commit.Entry, drafts *codec.Buffer) (b commit.Batch) {
	add := func(record []byte) {
		b.Last = len(drafts.B)
		frames, form := c.Encode(segment.AppendRoom(drafts.B, segment.TypeRecord, true, 0), record)
		drafts.B = segment.EndDraft(frames, b.Last, form)
	}
	plain := codec.Borrow() // a copy, so that the data of a log without a codec does not escape to the heap
	defer plain.Return()
	if from := e.Batch; from != nil {
		b = commit.Batch{Records: from.Records, UsesKeptSpace: from.UsesKeptSpace, TruncateBack: from.TruncateBack, Back: from.Back, Reset: from.Reset}
		for rest := from.Drafts; len(rest) > 0; rest = rest[segment.FrameSize(len(plain.B)):] {
			plain.B = append(plain.B[:0], segment.DraftData(rest)...)
			add(plain.B)
		}
		b.HasMeta = from.HasMeta
		if b.HasMeta {
			m := c.EncodeMeta(from.Meta)
			b.Meta = m.Data
			b.Stored = m.Stored
			b.Codec = m.Codec
		}
	} else {
		plain.B = append(plain.B, e.Data...)
		for _, part := range e.Parts {
			plain.B = append(plain.B, part...)
		}
		b.Records = 1
		add(plain.B)
	}
	b.Drafts = drafts.B
	return b
}
