package logdir

import (
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// Kind is the kind of a [Piece].
type Kind uint8

// The kinds of piece.
const (
	Record    Kind = iota
	Meta           // its LSN is that of the next record
	Lost           // records that are damaged or missing
	Truncated      // records that the writer has dropped before they were read
	Rewound        // records that the writer has dropped after they were read
)

// Piece is a part of a log: a record, a meta, or a range of records that are not there.
type Piece struct {
	Kind Kind
	LSN  segment.LSN

	// Of a range.
	Last segment.LSN // of a lost one also [recovery.Unknown], or LSN-1: only a meta may be lost
	Why  error       // of a lost one

	// Of a record or a meta.
	Data     []byte        // valid until the next step
	Codec    segment.Codec // of Data
	More     bool          // the next record or meta belongs to the same batch
	Repeated bool          // a meta that was set before: each segment repeats the one in force
	Path     string        // its file
	Offset   int64         // in bytes

	Segment *Head // the last one that the reader has entered by itself, without a rescue; nil: none
}

// Stored returns a record or a meta as package recovery has it.
func (p Piece) Stored() recovery.Piece {
	stored := recovery.Piece{LSN: p.LSN, Data: p.Data, More: p.More, Codec: p.Codec, Path: p.Path, Offset: p.Offset}
	if p.Kind == Meta {
		stored.Kind = recovery.PieceMeta
	}
	return stored
}

// pieceOf returns a piece of [recovery.Rescue] as one of a reader.
func pieceOf(p recovery.Piece) Piece {
	kinds := [...]Kind{recovery.PieceRecord: Record, recovery.PieceMeta: Meta, recovery.PieceGap: Lost}
	return Piece{Kind: kinds[p.Kind], LSN: p.LSN, Last: p.Last, Why: p.Why,
		Data: p.Data, Codec: p.Codec, More: p.More, Path: p.Path, Offset: p.Offset}
}

// Types of frames. See section 4 of package segment.
const (
	TypeOpening segment.Type = 3
	TypeSeal    segment.Type = 4
	TypeIndex   segment.Type = 5
)
