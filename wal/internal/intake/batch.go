// Package intake prepares an append for package commit: it builds a batch, checks the sizes, and encodes the records. All
// that happens on the caller's goroutine, without a lock.
package intake

import (
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/commit"
)

// Batch builds a [commit.Batch]. wal.Batch has the contract of its methods.
type Batch struct {
	commit.Batch
	Restarts bool // the caller has set Reset, perhaps to an invalid LSN

	bytes   int // of data
	largest int // bytes of the largest record
}

// Add adds a copy of data.
func (b *Batch) Add(data []byte) {
	b.count(len(data))
	b.Drafts = segment.AppendDraft(b.Drafts, segment.TypeRecord, true, data)
}

// AddParts adds one record, with a copy of prefix and of data.
func (b *Batch) AddParts(prefix, data []byte) {
	b.count(len(prefix) + len(data))
	b.Drafts = segment.AppendRoom(b.Drafts, segment.TypeRecord, true, 0)
	b.Drafts = append(b.Drafts, prefix...)
	b.Drafts = append(b.Drafts, data...)
	b.Drafts = segment.EndDraft(b.Drafts, b.Last, 0)
}

// Extend adds a record of n zero bytes and returns them for the caller to fill.
func (b *Batch) Extend(n int) []byte {
	b.count(n)
	b.Lent = true
	b.Drafts = segment.AppendRoom(b.Drafts, segment.TypeRecord, true, n)
	return segment.DraftData(b.Drafts[b.Last:])
}

func (b *Batch) count(n int) {
	b.Last = len(b.Drafts)
	b.Records++
	b.bytes += n
	b.largest = max(b.largest, n)
}

// SetMeta sets a copy of meta.
func (b *Batch) SetMeta(meta []byte) {
	b.Meta = append(b.Meta[:0], meta...)
	b.HasMeta = true
}

// Size returns the number of bytes in the records and in the meta.
func (b *Batch) Size() int { return b.bytes + len(b.Meta) }

// Clear empties the batch and keeps its memory. That memory stays lent, since the caller may still have a slice of it.
func (b *Batch) Clear() {
	*b = Batch{Batch: commit.Batch{Drafts: b.Drafts[:0], Meta: b.Meta[:0], Lent: b.Lent}}
}
