package streamop

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/tidemark/tidemark/segment"
)

// MaxName is the most bytes in the name of a stream.
const MaxName = 255

// Description is the body of a describe.
type Description struct {
	Rewinds uint64
	Name    string
	Meta    []byte
}

// Append appends the encoding of b.
func (b Description) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, b.Rewinds), uint64(len(b.Name)))
	return append(append(dst, b.Name...), b.Meta...)
}

// DecodeDescription decodes the body of a describe. Meta is a part of body.
func DecodeDescription(body []byte) (b Description, err error) {
	d := decoder{rest: body}
	b.Rewinds = d.number()
	b.Name = string(d.bytes(d.size(MaxName)))
	b.Meta = d.rest
	return b, d.err
}

// Place says where the log has a record of a stream.
type Place struct {
	Pos    LSN // 0: not known
	Size   int // bytes of the record, without the header of its op
	Joined bool
}

// AppendPlaces appends the body of a places op.
func AppendPlaces(dst []byte, list []Place) []byte {
	var before LSN
	for _, p := range list {
		size := uint64(p.Size) << 1
		if p.Joined {
			size |= 1
		}
		dst, before = binary.AppendUvarint(binary.AppendVarint(dst, int64(p.Pos-before)), size), p.Pos
	}
	return dst
}

// DecodePlaces appends the places in body to dst.
func DecodePlaces(dst []Place, body []byte) ([]Place, error) {
	d := decoder{rest: body}
	for pos := LSN(0); len(d.rest) > 0; {
		step, size := d.number(), d.number()
		if size>>1 > segment.MaxData {
			d.fail(fmt.Sprintf("a record of %d bytes, want at most %d", size>>1, segment.MaxData))
		}
		pos += LSN(step>>1 ^ -(step & 1))
		dst = append(dst, Place{Pos: pos, Size: int(size >> 1), Joined: size&1 != 0})
	}
	return dst, d.err
}

// Root is the meta of the log: see section 3.
type Root struct {
	Start, Recap, Covered LSN
	Next                  uint64
	Lost                  LSN // the fifth number, or 0
}

const (
	magic   = "tmstream"
	version = 1
)

// IsRoot reports whether a log with this meta is a set of streams, of any version. No version is a
// printable character, so a text that begins with the magic is no root.
func IsRoot(meta []byte) bool {
	rest, ok := bytes.CutPrefix(meta, []byte(magic))
	return ok && len(rest) > 0 && rest[0] < ' '
}

// Append appends the encoding of r.
func (r Root) Append(dst []byte) []byte {
	dst = append(dst, magic...)
	for _, v := range []uint64{version, uint64(r.Start), uint64(r.Recap), uint64(r.Covered), r.Next} {
		dst = binary.AppendUvarint(dst, v)
	}
	if r.Lost != 0 {
		dst = binary.AppendUvarint(dst, uint64(r.Lost))
	}
	return dst
}

// DecodeRoot decodes a meta for which IsRoot is true. For another version the error is
// segment.ErrVersion.
func DecodeRoot(meta []byte) (Root, error) {
	d := decoder{rest: bytes.TrimPrefix(meta, []byte(magic))}
	if v := d.number(); d.err == nil && v != version {
		return Root{}, fmt.Errorf("%w: streams of version %d, want %d", segment.ErrVersion, v, version)
	}
	r := Root{Start: LSN(d.number()), Recap: LSN(d.number()), Covered: LSN(d.number()), Next: d.number()}
	if len(d.rest) > 0 {
		r.Lost = LSN(d.number())
	}
	if r.Start == 0 || r.Covered < r.Start || r.Next == 0 {
		d.fail(fmt.Sprintf("the root %+v contradicts itself", r))
	}
	return r, d.err
}

// LostBelow returns the lowest position of a live record that a set lacks, if its log has that meta and
// begins at first. It returns 0 if the root names none, and for any other log.
func LostBelow(meta []byte, first LSN) LSN {
	if !IsRoot(meta) {
		return 0
	}
	root, err := DecodeRoot(meta)
	if err != nil || root.Lost >= first {
		return 0
	}
	return root.Lost
}

// ErrLost is the error of a copy of a set that lacks live records.
var ErrLost = fmt.Errorf("%w: the set has given up damaged records that its streams still need, and an earlier copy may have them. "+
	"walctl verify lists them. For new copies, truncate those streams, or open the set once with Options.AcceptLoss", segment.ErrCorrupt)
