// Package keyring decodes compressed and encrypted data for the commands that show it. All others work on the
// stored bytes.
package keyring

import (
	"errors"
	"iter"

	"github.com/tidemark/tidemark/adapter/compress"
	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/cmd/walctl/internal/text"
	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// AsStored opens any log, and needs no key.
var AsStored = (*wal.Codec)(codec.AsStored())

// Ring has the keys of a key file.
type Ring struct {
	path  string
	read  func() ([]codec.Key, error) // nil: there is no key file
	codec *codec.Codec
}

// Open returns a ring with the keys in the file at path, or without keys if path is empty.
func Open(path string) (*Ring, error) {
	r := &Ring{path: path}
	if path != "" {
		r.read = codec.DecodedKeyFile(path, text.Decode)
	}
	var err error
	r.codec, err = codec.New(r.read, compress.Off(), true)
	if err != nil {
		return nil, err
	}
	return r, nil
}

// Path returns the path of the key file.
func (r *Ring) Path() string { return r.path }

// HasKeys reports whether there is a key file.
func (r *Ring) HasKeys() bool { return r.path != "" }

// IDs returns the ids of the keys, in the order of the file.
func (r *Ring) IDs() (ids []segment.KeyID, err error) {
	if !r.HasKeys() {
		return nil, nil
	}
	keys, err := r.read()
	for _, key := range keys {
		ids = append(ids, key.ID())
	}
	return ids, err
}

// Codec returns a codec that has the keys, and accepts plain data too.
func (r *Ring) Codec() *wal.Codec { return (*wal.Codec)(r.codec) }

// StrictCodec returns a codec for a writer. If it has keys, it refuses a plain log. A mistaken key file would
// otherwise turn encryption on, and lock the log's program out.
func (r *Ring) StrictCodec() (*wal.Codec, error) {
	c, err := codec.New(r.read, compress.Off(), false)
	return (*wal.Codec)(c), err
}

// CannotDecode reports whether err only says that walctl has got no keys.
func (r *Ring) CannotDecode(err error) bool {
	return errors.Is(err, wal.ErrKey) && !r.HasKeys()
}

// Decode returns p with plain data. After an error it returns p.
func (r *Ring) Decode(p logdir.Piece) (logdir.Piece, error) {
	if p.Codec == 0 {
		return p, nil
	}
	data, err := r.Codec().DecodePiece(p.Stored())
	if err == nil {
		p.Data = data
		p.Codec = 0
	}
	return p, err
}

// DecodeOrLose is Decode. For data that is not authentic, it returns a lost piece.
func (r *Ring) DecodeOrLose(p logdir.Piece) (logdir.Piece, error) {
	p, err := r.Decode(p)
	if !errors.Is(err, segment.ErrCorrupt) {
		return p, err
	}
	if p.Kind == logdir.Meta {
		return logdir.Piece{Kind: logdir.Lost, LSN: p.LSN, Last: p.LSN - 1, Why: err}, nil
	}
	return logdir.Piece{Kind: logdir.Lost, LSN: p.LSN, Last: p.LSN, Why: err}, nil
}

// DecodeAll returns the pieces with plain data. Data that is not authentic counts as lost.
func (r *Ring) DecodeAll(pieces iter.Seq2[logdir.Piece, error]) iter.Seq2[logdir.Piece, error] {
	return func(yield func(logdir.Piece, error) bool) {
		for p, err := range pieces {
			if err == nil {
				p, err = r.DecodeOrLose(p)
			}
			if !yield(p, err) || err != nil {
				return
			}
		}
	}
}

// KeyOf returns the id of the key of a record or a meta; 0: it is not encrypted.
func KeyOf(p recovery.Piece) segment.KeyID {
	if p.Kind == recovery.PieceMeta {
		return codec.KeyOfMeta(p.Codec, p.Data)
	}
	return segment.KeyOf(p.Codec, p.Data)
}
