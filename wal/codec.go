package wal

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// Codec compresses and encrypts the records of a log, and encrypts its meta: see Options.Codec. It is
// safe for concurrent use, and many logs may share one. A nil Codec stores data as it is.
//
// The caller's goroutine encodes a record, before it takes the log's lock. A set of streams encrypts
// under its own lock. A journal has only the encoded bytes.
//
// Before [Open] changes anything, it checks the keys of the file FRONT, of the meta, and of the last
// record in the newest segment. If another key is missing, only the reads of its records fail. A set of
// streams, or an engine that replays these records, may then fail to open. [Codec.MissingKeys] finds such
// keys in advance.
//
// Open alone never makes a log need a new key, so you can still go back to the earlier keys. The
// exception is a set of streams that has space to reclaim, since it writes by itself.
//
// A recycled file keeps its old bytes, which may be plain. So an encrypted log deletes the dropped files
// from before Open, and recycles only newer ones.
//
// The file docs/library/codec.md says what stays visible, and what a writer of the files can still do.
type Codec codec.Codec

// CodecOptions are the options of [NewCodec].
type CodecOptions struct {
	// Keys turns encryption on. It returns all keys that the data needs. The last one encrypts new
	// data. Pass the result of [KeyFile], or a function that asks your key service. If Keys is nil,
	// the Codec does not encrypt.
	//
	// NewCodec and [Codec.Reload] call it. So does a read that needs an unknown key, at most once a
	// second for that key. The calls do not overlap. Keys must not call the Codec or its logs.
	Keys func() ([]Key, error)

	// Compressor turns compression on. The module adapter/compress has one for zstd and one for s2.
	// A record is compressed only if that saves space, and if it has at most 64 MiB. No file can make a
	// record expand beyond that size. Metas are not compressed. Once a log has compressed records, each
	// Open needs a Compressor.
	Compressor Compressor

	// AcceptPlain lets a Codec with Keys read data that is not encrypted. Set it while a log has
	// records from before its first key. A writer of the files can then forge records.
	AcceptPlain bool
}

// Key is a key for AES-256: 32 random bytes. Its method ID returns the id that encrypted data has in
// its place.
type Key = codec.Key

// KeyFile returns a function for CodecOptions.Keys that reads the file at path. Each line has a key
// in 64 hexadecimal digits, or nothing. A # begins a comment. This command adds a key:
//
//	openssl rand -hex 32 >> FILE
//
// The file is in UTF-8, with or without a byte-order mark. Its lines end in LF or CRLF.
//
// The function syncs the file, so that a power loss does not take a new key. On Windows that needs the right to write
// to the file. The function reads a pipe only once.
func KeyFile(path string) func() ([]Key, error) { return codec.KeyFile(path) }

// Compressor compresses records. It is safe for concurrent use, and has these methods:
//
//	Method() Compression                                   what Compress makes; 0: the log never calls it
//	Compress(dst, src []byte) []byte                       appends the compressed src to dst
//	Decompress(method Compression, dst, src []byte) error  fills dst, and fails if src has another size
type Compressor = codec.Compressor

// Compression is a format of compressed data.
type Compression = segment.Codec

// The formats.
const (
	S2   Compression = segment.CodecS2   // a block of S2
	Zstd Compression = segment.CodecZstd // a frame of Zstandard
)

// NewCodec returns a Codec. If the keys are not valid, or Keys fails, the error is [ErrKey].
func NewCodec(o CodecOptions) (*Codec, error) {
	if o.Keys == nil && o.Compressor == nil {
		return nil, errors.New("wal: CodecOptions has neither Keys nor a Compressor")
	}
	c, err := codec.New(o.Keys, o.Compressor, o.AcceptPlain)
	if err != nil {
		return nil, fmt.Errorf("wal: %w", err)
	}
	return (*Codec)(c), nil
}

// Reload calls CodecOptions.Keys again. When it returns nil, the last key encrypts all later appends.
// Older records keep their keys, and the Codec forgets none. A log encrypts its meta again when it
// begins a segment: see [Log.Rotate].
//
// The keys must include the one that has encrypted so far. After an [ErrKey] that one goes on.
func (c *Codec) Reload() error {
	if err := (*codec.Codec)(c).Reload(); err != nil {
		return fmt.Errorf("wal: %w", err)
	}
	return nil
}

// ReloadIf is [Codec.Reload] with a check, such as [Codec.MissingKeys]. It passes accept a Codec that has
// only the new keys. If accept returns an error, so does ReloadIf, and the key in use goes on. accept must
// not call c or its logs.
func (c *Codec) ReloadIf(accept func(next *Codec) error) error {
	return (*codec.Codec)(c).ReloadIf(func(next *codec.Codec) error { return accept((*Codec)(next)) })
}

// KeyIDs returns the ids of the keys that NewCodec or the last successful reload has got, in their
// order. The last one encrypts. A Codec that does not encrypt has none.
func (c *Codec) KeyIDs() []segment.KeyID { return (*codec.Codec)(c).KeyIDs() }

// EncodeFile appends the encoded form of data to dst. It is for a file that an engine keeps beside
// its log, such as a snapshot. data has at most 32 GiB. label is not stored, and DecodeFile needs the
// same one. If it is the name of the file, nobody can swap two encrypted files.
//
// If the first byte of the encoded form is 0, the rest is data as it is.
func (c *Codec) EncodeFile(dst, label, data []byte) ([]byte, error) {
	dst, err := (*codec.Codec)(c).EncodeFile(dst, label, data)
	if err != nil {
		return dst, fmt.Errorf("%w: %w", ErrTooLarge, err)
	}
	return dst, nil
}

// DecodeFile returns the data that [Codec.EncodeFile] has encoded. The result may share memory with
// encoded. The errors are [ErrKey], [ErrCodec], [ErrVersion], and [ErrCorrupt] if encrypted data or
// its label has changed. Without encryption nothing has a checksum.
func (c *Codec) DecodeFile(label, encoded []byte) ([]byte, error) {
	data, err := (*codec.Codec)(c).DecodeFile(label, encoded)
	if bad, ok := err.(*CorruptError); ok {
		return nil, fmt.Errorf("%w: %s", ErrCorrupt, bad.Reason)
	}
	return data, err
}

// DecodePiece returns the data of a record or a meta that [recovery.Rescue] has found. The result may
// be p.Data. The errors are [ErrKey], [ErrCodec] and a [CorruptError].
func (c *Codec) DecodePiece(p recovery.Piece) ([]byte, error) {
	if p.Kind != recovery.PieceMeta {
		data, err := (*codec.Codec)(c).Decode(new(codec.Buffer), p.Codec, p.Data)
		return data, codec.At(err, p.Path, p.Offset, p.LSN)
	}
	meta, err := (*codec.Codec)(c).DecodeMeta(p.Codec, p.Data)
	if meta == nil {
		return nil, codec.At(err, p.Path, p.Offset, 0)
	}
	return meta.Data, nil
}

// decodeInto replaces the stored record in data[at:] by its data.
func (l *Log) decodeInto(data []byte, at int, form segment.Codec) ([]byte, error) {
	buf := codec.Borrow()
	defer buf.Return()
	record, err := l.codec.Decode(buf, form, data[at:])
	return append(data[:at], record...), err
}
