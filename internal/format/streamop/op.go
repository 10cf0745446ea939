package streamop

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/segment"
)

// LSN is the number of a record in a stream, or a position.
type LSN = segment.LSN

// Kind says what an op does.
type Kind uint8

// The kinds: see section 1.
const (
	Append Kind = iota + 1
	Move
	Meta
	Front
	Back
	Reset
	Delete
	Describe
	Places
	Recap
	Pad
	Lost
)

// The first byte of an op.
const (
	kindBits    = 1<<methodShift - 1
	methodShift = 5
	joinedBit   = 1 << 7
)

// layouts says which fields of an Op each kind has.
var layouts = [...]struct {
	name             string
	stream, lsn, arg bool
	bulk             bool // a recap leaves the body out
}{
	Append:   {name: "append", stream: true, lsn: true, bulk: true},
	Move:     {name: "move", stream: true, lsn: true, arg: true, bulk: true},
	Meta:     {name: "meta", stream: true},
	Front:    {name: "front", stream: true, lsn: true},
	Back:     {name: "back", stream: true, lsn: true},
	Reset:    {name: "reset", stream: true, lsn: true},
	Delete:   {name: "delete", stream: true},
	Describe: {name: "describe", stream: true, lsn: true, arg: true},
	Places:   {name: "places", stream: true, lsn: true},
	Recap:    {name: "recap", lsn: true, arg: true, bulk: true},
	Pad:      {name: "pad", bulk: true},
	Lost:     {name: "lost"},
}

// String returns the name of a valid kind.
func (k Kind) String() string { return layouts[k].name }

// MaxHeader is the most bytes that an op has before its body.
const MaxHeader = 1 + 3*binary.MaxVarintLen64

// ErrMalformed is wrapped by the errors of the decoders.
var ErrMalformed = errors.New("not an op of a set of streams")

// Op is one record of the log.
type Op struct {
	Kind   Kind
	Joined bool          // bit 7
	Method segment.Codec // bits 5 and 6: how the body of an append or a move is compressed; 0: it is not

	// The numbers, in this order, as far as the kind has them.
	Stream   uint64
	LSN, Arg LSN

	Body []byte
	Size int // bytes of the body, also if a recap has left it out. The decoders set it
}

// AppendHeader appends the bytes that precede the body in the record of o.
func (o *Op) AppendHeader(dst []byte) []byte {
	first, has := byte(o.Kind)|byte(o.Method)<<methodShift, &layouts[o.Kind]
	if o.Joined {
		first |= joinedBit
	}
	dst = append(dst, first)
	if has.stream {
		dst = binary.AppendUvarint(dst, o.Stream)
	}
	if has.lsn {
		dst = binary.AppendUvarint(dst, uint64(o.LSN))
	}
	if has.arg {
		dst = binary.AppendUvarint(dst, uint64(o.Arg))
	}
	return dst
}

// AppendBrief appends o as a recap repeats it.
func (o *Op) AppendBrief(dst []byte) []byte {
	dst = binary.AppendUvarint(o.AppendHeader(dst), uint64(len(o.Body)))
	if layouts[o.Kind].bulk {
		return dst
	}
	return append(dst, o.Body...)
}

// Decode sets o to the op in a record of the log. o.Body is a part of record.
func (o *Op) Decode(record []byte) error {
	d := decoder{rest: record}
	o.decodeHeader(&d)
	o.Body, o.Size = d.rest, len(d.rest)
	return d.err
}

// DecodeBrief sets o to the first op in the body of a recap, and returns the other ones. o.Body is
// a part of ops.
func (o *Op) DecodeBrief(ops []byte) (rest []byte, err error) {
	d := decoder{rest: ops}
	o.decodeHeader(&d)
	if o.Size = d.size(segment.MaxData); !layouts[o.Kind].bulk {
		o.Body = d.bytes(o.Size)
	}
	return d.rest, d.err
}

func (o *Op) decodeHeader(d *decoder) {
	*o = Op{}
	if len(d.rest) == 0 {
		d.fail("it is empty")
		return
	}
	first := d.rest[0]
	kind, method := Kind(first&kindBits), segment.Codec(first&^joinedBit>>methodShift)
	if kind < Append || kind > Lost || method != 0 && (kind > Move || !method.Suits(segment.TypeRecord)) {
		d.fail(fmt.Sprintf("kind %d, want %d to %d", first&^joinedBit, Append, Lost))
		return
	}
	o.Kind, o.Method, o.Joined, d.rest = kind, method, first&joinedBit != 0, d.rest[1:]
	has := &layouts[kind]
	if has.stream {
		o.Stream = d.number()
	}
	if has.lsn {
		o.LSN = LSN(d.number())
	}
	if has.arg {
		o.Arg = LSN(d.number())
	}
}

// decoder reads fields, and keeps the first error.
type decoder struct {
	rest []byte
	err  error
}

func (d *decoder) fail(why string) {
	if d.err == nil {
		d.rest, d.err = nil, fmt.Errorf("%w: %s", ErrMalformed, why)
	}
}

func (d *decoder) number() uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 {
		d.fail("a number is cut short or too long")
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

func (d *decoder) size(most int) int {
	n := d.number()
	if n > uint64(most) {
		d.fail(fmt.Sprintf("a size of %d bytes, want at most %d", n, most))
		return 0
	}
	return int(n)
}

func (d *decoder) bytes(n int) (b []byte) {
	if n > len(d.rest) {
		d.fail(fmt.Sprintf("%d bytes are left, want %d", len(d.rest), n))
		return nil
	}
	b, d.rest = d.rest[:n:n], d.rest[n:]
	return b
}
