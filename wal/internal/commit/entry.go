package commit

import (
	"math"

	"github.com/tidemark/tidemark/segment"
)

// This file has what a caller appends.

// Entry is one append: one record, or a batch.
type Entry struct {
	Data  []byte   // of the record, if Batch and Parts are nil
	Parts [][]byte // of the record, which is their concatenation
	Batch *Batch
	First LSN // not 0: the append fails with a ConflictError unless its first record gets this LSN

	awaited bool // the caller is certain to ask for the outcome
}

// Batch is an append of any number of records, with a meta or a truncation if it has them. After a
// crash the log has all of it or nothing. The truncation comes first, then Entry.First is compared,
// then come the meta and the records.
type Batch struct {
	Drafts        []byte // frames of the records, all with MORE
	Records       int
	Last          int  // offset in Drafts of the last record's frame
	Lent          bool // the caller may have changed data in Drafts after it was hashed
	UsesKeptSpace bool // the records may take the space that the log leaves free

	Meta    []byte
	HasMeta bool

	Stored []byte        // Meta as it is stored, unless Codec is 0
	Codec  segment.Codec // of Stored

	TruncateBack bool
	Back         LSN // with TruncateBack: the last record that stays
	Reset        LSN // not 0: all records are dropped, and the next one gets this LSN
}

// truncationSize is how many bytes a truncation without records needs, since it begins a segment.
const truncationSize = segment.GroupHeaderSize

// Len returns how many bytes of data the record e has, or math.MaxInt if that is less.
func (e *Entry) Len() int {
	n := len(e.Data)
	for _, p := range e.Parts {
		n += min(len(p), math.MaxInt-n)
	}
	return n
}

// size returns how many bytes e takes in the queue.
func (e *Entry) size() int {
	switch b := e.Batch; {
	case b == nil:
		return segment.FrameSize(e.Len())
	case b.Codec != 0:
		return len(b.Drafts) + segment.FrameSize(len(b.Stored))
	case b.HasMeta:
		return len(b.Drafts) + segment.FrameSize(len(b.Meta))
	default:
		return len(b.Drafts)
	}
}

// appendDraft appends the draft of the record e to buf. It hashes its copy, and never the caller's data: a caller that
// changes the data too early would damage the log.
func (e *Entry) appendDraft(buf []byte) []byte {
	if e.Parts != nil {
		return segment.AppendParts(buf, e.Parts)
	}
	return segment.AppendDraft(buf, segment.TypeRecord, false, e.Data)
}
