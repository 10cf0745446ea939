package codec

import (
	"bytes"
	"encoding/binary"

	"github.com/tidemark/tidemark/segment"
)

// Meta is the meta of a log in both forms. It never changes.
type Meta struct {
	Data   []byte // as the caller has set it; never nil
	Stored []byte
	Codec  segment.Codec
}

const (
	visibleSize  = 4 // bytes of the number of visible bytes
	metaOverhead = visibleSize + overhead
)

// PlainMeta returns a Meta that stores a copy of data as it is.
func PlainMeta(data []byte) *Meta {
	own := append([]byte{}, data...)
	return &Meta{Data: own, Stored: own}
}

// EncodeMeta returns a Meta with a copy of data.
func (c *Codec) EncodeMeta(data []byte) *Meta {
	m := PlainMeta(data)
	if c.stored {
		m, _ = c.DecodeMeta(segment.Codec(m.Data[0]), m.Data[1:]) // this Codec refuses none
	}
	return c.Renew(m)
}

// encryptMeta leaves n bytes visible.
func (c *Codec) encryptMeta(data []byte, n int) *Meta {
	stored := binary.LittleEndian.AppendUint32(make([]byte, 0, len(data)+metaOverhead), uint32(n))
	stored, form := c.encode(append(stored, data[:n]...), kindMeta, data[:n], data[n:], false)
	return &Meta{Data: data, Stored: stored, Codec: form}
}

// DecodeMeta returns the Meta with that stored form, which it keeps. If stored is nil, so is the result.
func (c *Codec) DecodeMeta(form segment.Codec, stored []byte) (*Meta, error) {
	if stored == nil {
		return nil, nil
	}
	visible, rest := splitMeta(form, stored)
	m := &Meta{Data: visible, Stored: stored, Codec: form}
	if c != nil && c.stored {
		return m, nil
	}
	hidden, err := c.decode(new(Buffer), kindMeta, form, visible, rest)
	if err != nil {
		return nil, err
	}
	if form != 0 {
		m.Data = append(bytes.Clone(visible), hidden...)
	}
	return m, nil
}

// IsStale reports whether c encrypts, and m lacks its newest key. m may be nil.
func (c *Codec) IsStale(m *Meta) bool {
	return m != nil && c.Encrypts() && KeyOfMeta(m.Codec, m.Stored) != c.Key()
}

// Renew returns m, encoded again if it is stale. If m is encrypted, its visible part stays as it is:
// the log may be open in a program that would show more.
func (c *Codec) Renew(m *Meta) *Meta {
	switch {
	case !c.IsStale(m):
		return m
	case m.Codec != 0:
		return c.encryptMeta(m.Data, len(Visible(m.Codec, m.Stored)))
	case c.visible != nil:
		return c.encryptMeta(m.Data, min(max(c.visible(m.Data), 0), len(m.Data)))
	}
	return c.encryptMeta(m.Data, 0)
}

// Visible returns the part of a stored meta that needs no key.
func Visible(form segment.Codec, stored []byte) []byte {
	visible, _ := splitMeta(form, stored)
	return visible
}

// KeyOfMeta is [segment.KeyOf] for a meta.
func KeyOfMeta(form segment.Codec, stored []byte) segment.KeyID {
	_, rest := splitMeta(form, stored)
	return segment.KeyOf(form, rest)
}

// splitMeta returns the visible and the encrypted part of a meta. Both are empty if it is too short.
func splitMeta(form segment.Codec, stored []byte) (visible, rest []byte) {
	if form == 0 {
		return stored, nil
	}
	if len(stored) < visibleSize {
		return stored[:0], nil
	}
	n, rest := binary.LittleEndian.Uint32(stored), stored[visibleSize:]
	if uint64(n) > uint64(len(rest)) {
		return stored[:0], nil
	}
	return rest[:n:n], rest[n:]
}
