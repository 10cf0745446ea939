// Package codec compresses and encrypts records, metas and files. Section 10 of package segment has
// the format. Package wal has the public face, and says what the options mean.
//
// A nil *Codec is that of a log without one: it passes plain data, and refuses all other.
package codec

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// The errors of a Codec that lacks something. Data that is wrong gives a [segment.CorruptError].
var (
	ErrKey   = errors.New("missing or wrong key")
	ErrCodec = errors.New("wrong codec")
)

// Compressor is wal.Compressor.
type Compressor interface {
	Method() segment.Codec
	Compress(dst, src []byte) []byte
	Decompress(method segment.Codec, dst, src []byte) error
}

// MaxExpanded is the most bytes that compressed data may stand for. Larger data is stored as it is.
const MaxExpanded = 64 << 20

// Codec never changes, except for its keys. It is safe for concurrent use.
type Codec struct {
	compressor  Compressor    // nil: it cannot read compressed data
	method      segment.Codec // of compressor
	keys        keyring       // nil: it does not encrypt
	acceptPlain bool

	visible func(meta []byte) int // see ForLog; may be nil
	ofSet   bool                  // see ForSet
	stored  bool                  // see AsStored
	heads   bool                  // see ForHeads
}

// New returns a Codec. keys and compressor may be nil.
func New(keys func() ([]Key, error), compressor Compressor, acceptPlain bool) (*Codec, error) {
	c := &Codec{compressor: compressor, acceptPlain: acceptPlain}
	if compressor != nil {
		if c.method = compressor.Method(); c.method > segment.CodecZstd {
			return nil, fmt.Errorf("the method of the compressor is %v, want s2, zstd or none", c.method)
		}
	}
	if keys != nil {
		c.keys = newRing(keys)
	}
	return c, c.Reload()
}

// AsStored returns the Codec of a tool that has no key. It opens any log. A record or meta that it
// appends is one byte with the codec, and then the stored bytes. Of a meta it shows the visible part.
func AsStored() *Codec { return &Codec{stored: true} }

// ForLog returns c for a log. visible is Options.VisibleMeta of package wal.
func (c *Codec) ForLog(visible func(meta []byte) int) *Codec {
	if c == nil {
		return nil
	}
	own := *c
	own.visible = visible
	return &own
}

// ForSet returns c for the log of a set of streams. It compresses no record, since the set calls
// [Codec.Compress]. It accepts empty plain records, which an import has put in the place of lost ones.
func (c *Codec) ForSet() *Codec {
	if c = c.ForLog(nil); c != nil {
		c.ofSet = true
	}
	return c
}

// ForKeyCheck returns c for a reader that only asks whether the keys fit. It accepts plain data. It does
// not expand compressed data, and returns zeros in its place.
func (c *Codec) ForKeyCheck() *Codec {
	return &Codec{compressor: zeros{}, keys: c.keys, acceptPlain: true}
}

// ForHeads is ForKeyCheck, but decodes no record. It returns the head in its place: the id of the key,
// and the salt. A record that is not encrypted has an empty head.
func (c *Codec) ForHeads() *Codec {
	own := cmp.Or(c, new(Codec)).ForKeyCheck()
	own.heads = true
	return own
}

func headOf(form segment.Codec, stored []byte) []byte {
	if form&segment.CodecEncrypted == 0 {
		return nil
	}
	return stored[:min(headSize, len(stored))]
}

// zeros is the Compressor of ForKeyCheck.
type zeros struct{}

func (zeros) Method() segment.Codec { return 0 }

func (zeros) Compress(dst, src []byte) []byte { return append(dst, src...) }

func (zeros) Decompress(_ segment.Codec, dst, _ []byte) error {
	clear(dst)
	return nil
}

// Encrypts reports whether c has keys.
func (c *Codec) Encrypts() bool { return c != nil && c.keys != nil }

// Reload asks for the keys again. The last one encrypts from then on.
func (c *Codec) Reload() error {
	if !c.Encrypts() {
		return nil
	}
	return c.keys.reload(func([]Key) error { return nil })
}

// ReloadIf is Reload. It first passes accept a Codec that has only the new keys.
func (c *Codec) ReloadIf(accept func(next *Codec) error) error {
	if !c.Encrypts() {
		return nil
	}
	return c.keys.reload(func(keys []Key) error {
		next, err := New(func() ([]Key, error) { return keys, nil }, c.compressor, c.acceptPlain)
		if err != nil {
			return err
		}
		return accept(next)
	})
}

// KeyIDs returns the ids of the keys of the last reload that has succeeded.
func (c *Codec) KeyIDs() []segment.KeyID {
	if !c.Encrypts() {
		return nil
	}
	return c.keys.ids()
}

// Overhead returns the most bytes that c adds to a record.
func (c *Codec) Overhead() int {
	if c.Encrypts() {
		return overhead
	}
	return 0
}

// Limits returns the most bytes that a caller may append as a record and as a meta, if a log without
// a codec takes that many.
func (c *Codec) Limits(record, meta int64) (int64, int64) {
	if c != nil && c.stored {
		return 1 + record, 1 + meta + metaOverhead
	}
	return min(record, int64(segment.MaxData-c.Overhead())), meta
}

// Mark returns f with all that it must say before c writes to the log. If f has a key, it stays.
func (c *Codec) Mark(f frontfile.Front) frontfile.Front {
	if c.Encrypts() && f.Codecs&segment.CodecEncrypted == 0 {
		f.Codecs, f.Key = f.Codecs|segment.CodecEncrypted, c.Key()
	}
	if c != nil {
		f.Codecs |= c.method
	}
	return f
}

// Key returns the id of the key that encrypts. 0: c has none.
func (c *Codec) Key() segment.KeyID {
	if !c.Encrypts() {
		return 0
	}
	return c.keys.newest()
}

// Admit returns the meta of the log that plan describes, or an error if c does not fit that log.
func (c *Codec) Admit(plan *recovery.Plan) (*Meta, error) {
	if err := c.fits(plan); err != nil {
		return nil, fmt.Errorf("%s: %w", plan.Report.Dir, err)
	}
	meta, err := c.DecodeMeta(plan.MetaCodec, plan.Meta)
	return meta, At(err, plan.Report.Dir, 0, 0)
}

// fits checks c against FRONT, and against the last record if recovery has read that.
func (c *Codec) fits(plan *recovery.Plan) error {
	f, hasRecords := plan.Front, plan.Next > plan.Front.First
	encrypted := f.Codecs&segment.CodecEncrypted != 0
	switch {
	case c != nil && c.stored:
		return nil
	case encrypted && !c.Encrypts():
		return ErrNoKeys
	case f.Codecs&segment.CodecCompressed != 0 && (c == nil || c.compressor == nil):
		return errNoCompressor
	case !encrypted && hasRecords:
		return c.mayBePlain()
	case encrypted && hasRecords:
		return c.need(f.Key, plan.Last.Key)
	}
	return c.need(f.Key)
}

// need returns an error if c lacks one of the keys. An id may be 0.
func (c *Codec) need(ids ...segment.KeyID) (err error) {
	for _, id := range ids {
		if id != 0 && err == nil {
			_, err = c.keys.find(id)
		}
	}
	return err
}

var (
	// ErrNoKeys is the ErrKey of a codec without any key.
	ErrNoKeys = fmt.Errorf("%w: the data is encrypted, and no keys were given", ErrKey)

	errNoCompressor = fmt.Errorf("%w: the log has been compressed, and no Compressor was given: see adapter/compress", ErrCodec)

	// ErrPlain is the ErrCodec for plain data, if the codec has keys and accepts no such data.
	ErrPlain = fmt.Errorf("%w: the data is not encrypted: if it is older than the first key, set CodecOptions.AcceptPlain", ErrCodec)
)

func (c *Codec) mayBePlain() error {
	if c.Encrypts() && !c.acceptPlain {
		return ErrPlain
	}
	return nil
}

// Encode appends the stored form of a record to dst.
func (c *Codec) Encode(dst, record []byte) ([]byte, segment.Codec) {
	if c.stored {
		return append(dst, record[1:]...), segment.Codec(record[0])
	}
	return c.encode(dst, kindRecord, nil, record, !c.ofSet)
}

func (c *Codec) encode(dst []byte, k kind, label, data []byte, compress bool) (_ []byte, form segment.Codec) {
	if compress && c.Compresses() {
		buf := Borrow()
		defer buf.Return()
		if buf.B, form = c.Compress(buf.B, data); form != 0 {
			data = buf.B
		}
	}
	if !c.Encrypts() {
		return append(dst, data...), form
	}
	form |= segment.CodecEncrypted
	return c.keys.encrypt(dst, associated(k, form, label), data), form
}

// Decode returns the record with that stored form. The result is stored itself, or is in buf.
func (c *Codec) Decode(buf *Buffer, form segment.Codec, stored []byte) ([]byte, error) {
	if c != nil && c.heads {
		return headOf(form, stored), nil
	}
	if form == 0 && len(stored) == 0 && c != nil && c.ofSet {
		return stored, nil
	}
	return c.decode(buf, kindRecord, form, nil, stored)
}

func (c *Codec) decode(buf *Buffer, k kind, form segment.Codec, label, stored []byte) (data []byte, err error) {
	method := form & segment.CodecCompressed
	switch {
	case !form.Suits(segment.TypeRecord):
		err = fmt.Errorf("%w: %v", segment.ErrVersion, form)
	case form == method:
		data, err = stored, c.mayBePlain()
	case !c.Encrypts():
		err = ErrNoKeys
	case method == 0:
		buf.B, err = c.keys.decrypt(buf.B[:0], associated(k, form, label), stored)
		data = buf.B
	default:
		between := Borrow()
		defer between.Return()
		between.B, err = c.keys.decrypt(between.B, associated(k, form, label), stored)
		data = between.B
	}
	if err == nil && method != 0 {
		buf.B, err = c.Decompress(buf.B[:0], method, data)
		data = buf.B
	}
	if err != nil {
		return nil, err
	}
	return data, nil
}

// Compresses reports whether c compresses new data.
func (c *Codec) Compresses() bool { return c != nil && c.method != 0 }

// Compress appends the compressed form of data to dst, and returns its method. If that would not make
// a frame smaller, it appends nothing, and the method is 0.
func (c *Codec) Compress(dst, data []byte) ([]byte, segment.Codec) {
	if len(data) > MaxExpanded {
		return dst, 0
	}
	out := c.compressor.Compress(binary.AppendUvarint(dst, uint64(len(data))), data)
	if segment.FrameSize(len(out)-len(dst)) >= segment.FrameSize(len(data)) {
		return out[:len(dst)], 0
	}
	return out, c.method
}

// Decompress is the reverse of Compress. After an error it returns dst.
func (c *Codec) Decompress(dst []byte, method segment.Codec, stored []byte) ([]byte, error) {
	if c == nil || c.compressor == nil {
		return dst, errNoCompressor
	}
	size, n := binary.Uvarint(stored)
	if n <= 0 || size > MaxExpanded {
		return dst, damage("compressed data of %d bytes, want at most %d", size, MaxExpanded)
	}
	end := len(dst) + int(size)
	out := slices.Grow(dst, int(size))[:end]
	switch err := c.compressor.Decompress(method, out[len(dst):end:end], stored[n:]); {
	case errors.Is(err, ErrCodec): // the compressor cannot run
		return dst, err
	case err != nil:
		return dst, damage("the data is not valid %v: %v", method, err)
	}
	return out, nil
}

// EncodeFile appends the stored form of the data of a file: its codec, and then that of a record.
func (c *Codec) EncodeFile(dst, label, data []byte) ([]byte, error) {
	if size := int64(len(data)); size > maxFile {
		return dst, fmt.Errorf("a file of %d bytes, want at most %d", size, int64(maxFile))
	}
	out, form := c.encode(append(dst, 0), kindFile, label, data, true)
	out[len(dst)] = byte(form)
	return out, nil
}

// DecodeFile is the reverse of EncodeFile. The result may be a part of stored.
func (c *Codec) DecodeFile(label, stored []byte) ([]byte, error) {
	if len(stored) == 0 {
		return nil, damage("encoded data is empty")
	}
	return c.decode(new(Buffer), kindFile, segment.Codec(stored[0]), label, stored[1:])
}

func damage(format string, args ...any) error {
	return &segment.CorruptError{Reason: fmt.Sprintf(format, args...)}
}

// At adds the place of a record to an error of this package. If lsn is 0, it is that of a meta.
func At(err error, path string, off int64, lsn segment.LSN) error {
	switch bad, _ := err.(*segment.CorruptError); {
	case err == nil:
		return nil
	case bad != nil:
		return &segment.CorruptError{Path: path, Offset: off, LSN: lsn, Reason: bad.Reason}
	case lsn == 0:
		return fmt.Errorf("%s: the meta: %w", path, err)
	}
	return fmt.Errorf("%s: LSN %d: %w", path, lsn, err)
}

// Buffer is memory for encoded or decoded data.
type Buffer struct{ B []byte }

var buffers = sync.Pool{New: func() any { return new(Buffer) }}

// Borrow returns an empty Buffer from a pool.
func Borrow() *Buffer { return buffers.Get().(*Buffer) }

// maxPooled is the most bytes that a Buffer keeps in the pool.
const maxPooled = 2 << 20

// Return puts b into the pool. The caller must use it no more.
func (b *Buffer) Return() {
	if b.B = b.B[:0]; cap(b.B) > maxPooled {
		b.B = nil
	}
	buffers.Put(b)
}
