package main

import (
	"errors"
	"iter"

	"github.com/tidemark/tidemark/internal/codec"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// This file decodes compressed and encrypted data for the commands that show it. All others work on
// the stored bytes.

// The usages of -keys.
const (
	keysToRead     = "decrypt with the keys in `FILE`"
	keysForStreams = "look into the streams of an encrypted set, with the keys in `FILE`"
)

// asStored opens any log, and needs no key.
var asStored = (*wal.Codec)(codec.AsStored())

// newCodec returns a codec with the keys of -keys.
func (t *tool) newCodec(acceptPlain bool) (*codec.Codec, error) {
	var keys func() ([]codec.Key, error)
	if t.keys != "" {
		if t.keyFile == nil {
			t.keyFile = codec.KeyFile(t.keys)
		}
		keys = t.keyFile
	}
	return codec.New(keys, &t.decompressor, acceptPlain)
}

// visibleMeta returns the part of the meta in force that needs no key.
func visibleMeta(plan *recovery.Plan) []byte { return codec.Visible(plan.MetaCodec, plan.Meta) }

// keyOf returns the id of the key of a record or a meta; 0: it is not encrypted.
func keyOf(isMeta bool, c segment.Codec, stored []byte) segment.KeyID {
	if isMeta {
		return codec.KeyOfMeta(c, stored)
	}
	return segment.KeyOf(c, stored)
}

// decoded returns p with plain data. After an error it returns p.
func (t *tool) decoded(p piece) (piece, error) {
	if p.codec == 0 {
		return p, nil
	}
	stored := recovery.Piece{LSN: p.lsn, Data: p.data, Codec: p.codec, Path: p.path, Offset: p.off}
	if p.kind == pieceMeta {
		stored.Kind = recovery.PieceMeta
	}
	data, err := (*wal.Codec)(t.codec).DecodePiece(stored)
	if err == nil {
		p.data, p.codec = data, 0
	}
	return p, err
}

// allDecoded returns the pieces of r with plain data. Data that is not authentic counts as lost.
func (t *tool) allDecoded(r *reader) iter.Seq2[piece, error] {
	return func(yield func(piece, error) bool) {
		for p, err := range r.pieces() {
			if err == nil {
				p, err = t.decodedOrLost(p)
			}
			if !yield(p, err) || err != nil {
				return
			}
		}
	}
}

// decodedOrLost is decoded. For data that is not authentic, it returns a lost piece.
func (t *tool) decodedOrLost(p piece) (piece, error) {
	p, err := t.decoded(p)
	if !errors.Is(err, segment.ErrCorrupt) {
		return p, err
	}
	if p.kind == pieceMeta {
		return piece{kind: pieceLost, lsn: p.lsn, last: p.lsn - 1, why: err}, nil
	}
	return piece{kind: pieceLost, lsn: p.lsn, last: p.lsn, why: err}, nil
}
