package segment

import "encoding/binary"

// CompatGivenUp is a bit of [Opening.Compat]: a point-in-time recovery began the segment and gave
// up the segments between its predecessor and it. Their files are kept, not deleted. Section 5.
const CompatGivenUp = 1 << 0

// CompatTruncates is a bit of [Opening.Compat]: a truncation at the back or a reset began the segment.
const CompatTruncates = 1 << 1

// The positions of the fields of a [Past] in [Opening.Compat], in bits.
const (
	historyShift    = 8
	truncationShift = 24
)

const (
	openingSize = 128
	sealSize    = 64
)

// Opening is the content of the first frame of a segment. Section 5.
type Opening struct {
	Prev      Pin    // the end of the predecessor
	Irregular uint64 // the newest segment whose predecessor does not have the id just below its own
	Time      int64  // nanoseconds since 1970
	Compat    uint64

	incompat uint64
}

// Past is what a segment knows of the earlier ones, which may be dropped. It lets a backup tell a truncation from a loss.
type Past struct {
	History    uint16 // changes when a copy is opened for writing, and when segments are given up
	Truncation uint64 // id of the newest segment with [CompatTruncates], this one included; 0: none is known
}

// Past returns the past of the segment id, which has this opening.
func (o Opening) Past(id uint64) Past {
	p := Past{History: uint16(o.Compat >> historyShift), Truncation: o.Compat >> truncationShift}
	if o.Compat&CompatTruncates != 0 {
		p.Truncation = id
	}
	return p
}

// SetPast stores p in a new opening. It leaves out an id that does not fit.
func (o *Opening) SetPast(p Past) {
	o.Compat |= uint64(p.History) << historyShift
	if p.Truncation>>(64-truncationShift) == 0 {
		o.Compat |= p.Truncation << truncationShift
	}
}

// Pin names the end of a segment. All bytes after it are dead. Section 5.
type Pin struct {
	ID      uint64 // 0: no segment, and all other fields are 0 too
	Salt    uint64
	Length  int64  // the end in bytes
	Durable int64  // bytes that were known durable; at most Length
	Chain   uint64 // checksum of the last header of a group before Length
	Last    LSN    // the last LSN before Length
}

// Offsets in an opening. Section 5.
const (
	opnID        = 0
	opnSalt      = 8
	opnLength    = 16
	opnDurable   = 24
	opnChain     = 32
	opnLast      = 40
	opnIrregular = 48
	opnTime      = 56
	opnIncompat  = 64
	opnCompat    = 72
	opnZero      = 80
)

func (o Opening) encode() []byte {
	b := make([]byte, openingSize)
	binary.LittleEndian.PutUint64(b[opnID:], o.Prev.ID)
	binary.LittleEndian.PutUint64(b[opnSalt:], o.Prev.Salt)
	binary.LittleEndian.PutUint64(b[opnLength:], uint64(o.Prev.Length))
	binary.LittleEndian.PutUint64(b[opnDurable:], uint64(o.Prev.Durable))
	binary.LittleEndian.PutUint64(b[opnChain:], o.Prev.Chain)
	binary.LittleEndian.PutUint64(b[opnLast:], uint64(o.Prev.Last))
	binary.LittleEndian.PutUint64(b[opnIrregular:], o.Irregular)
	binary.LittleEndian.PutUint64(b[opnTime:], uint64(o.Time))
	binary.LittleEndian.PutUint64(b[opnCompat:], o.Compat)
	return b
}

// decodeOpening reads an opening from the data of its frame. ok is false if it breaks a rule of
// section 5 for the segment with that id and base.
func decodeOpening(b []byte, id uint64, base LSN) (o Opening, ok bool) {
	if len(b) != openingSize || !allZero(b[opnZero:]) {
		return o, false
	}
	o = Opening{
		Prev: Pin{
			ID:      binary.LittleEndian.Uint64(b[opnID:]),
			Salt:    binary.LittleEndian.Uint64(b[opnSalt:]),
			Length:  int64(binary.LittleEndian.Uint64(b[opnLength:])),
			Durable: int64(binary.LittleEndian.Uint64(b[opnDurable:])),
			Chain:   binary.LittleEndian.Uint64(b[opnChain:]),
			Last:    LSN(binary.LittleEndian.Uint64(b[opnLast:])),
		},
		Irregular: binary.LittleEndian.Uint64(b[opnIrregular:]),
		Time:      int64(binary.LittleEndian.Uint64(b[opnTime:])),
		Compat:    binary.LittleEndian.Uint64(b[opnCompat:]),
		incompat:  binary.LittleEndian.Uint64(b[opnIncompat:]),
	}
	p := o.Prev
	if p.ID == 0 {
		return o, p == Pin{} && o.Irregular == id
	}
	return o, p.ID < id && base == p.Last+1 && o.Irregular <= id && (o.Irregular == id) == (p.ID != id-1) &&
		HeaderSize <= p.Durable && p.Durable <= p.Length && p.Length <= maxSegmentBytes
}

// EncodeOpening returns the bytes from [HeaderSize] on of an opening group without records. meta is stored with the
// codec c, and may be nil. A repair puts such a group in the place of a lost one.
func (h Header) EncodeOpening(o Opening, meta []byte, c Codec, base LSN) []byte {
	w := &Writer{head: h, off: HeaderSize, synced: HeaderSize, chain: o.Prev.Chain, base: base, next: base}
	b := o.drafts(meta, c, false)
	g := Group{Kind: KindOpening}
	w.finishGroup(&g, b, nil)
	return append(b, zeros[:g.Length-int64(len(b))]...)
}

// drafts returns the opening and the meta, after room for the header of their group.
func (o Opening) drafts(meta []byte, c Codec, joined bool) []byte {
	head := make([]byte, GroupHeaderSize, 512+len(meta))
	head = AppendDraft(head, typeOpening, meta != nil || joined, o.encode())
	if meta != nil {
		at := len(head)
		head = AppendDraft(head, TypeMeta, joined, meta)
		SetCodec(head[at:], c)
	}
	return head
}

// Seal is the content of the seal of a segment. Section 6.
type Seal struct {
	Length   int64
	chain    uint64
	Last     LSN
	Records  uint64
	Next     uint64
	NextSalt uint64
	time     int64 // nanoseconds since 1970
	index    byte
}

// Offsets in a seal. Section 6.
const (
	selLength  = 0
	selChain   = 8
	selLast    = 16
	selRecords = 24
	selNext    = 32
	selSalt    = 40
	selTime    = 48
	selIndex   = 56
	selZero    = 57

	indexSparse = 1
)

func (s Seal) encode() []byte {
	b := make([]byte, sealSize)
	binary.LittleEndian.PutUint64(b[selLength:], uint64(s.Length))
	binary.LittleEndian.PutUint64(b[selChain:], s.chain)
	binary.LittleEndian.PutUint64(b[selLast:], uint64(s.Last))
	binary.LittleEndian.PutUint64(b[selRecords:], s.Records)
	binary.LittleEndian.PutUint64(b[selNext:], s.Next)
	binary.LittleEndian.PutUint64(b[selSalt:], s.NextSalt)
	binary.LittleEndian.PutUint64(b[selTime:], uint64(s.time))
	b[selIndex] = s.index
	return b
}

// DecodeSeal returns the content of f, if f is the first frame of a seal.
func DecodeSeal(f *Frame) (s Seal, ok bool) {
	if f.Type != typeSeal {
		return s, false
	}
	return decodeSeal(f.Data)
}

func decodeSeal(b []byte) (s Seal, ok bool) {
	if len(b) != sealSize || !allZero(b[selZero:]) {
		return s, false
	}
	return Seal{
		Length:   int64(binary.LittleEndian.Uint64(b[selLength:])),
		chain:    binary.LittleEndian.Uint64(b[selChain:]),
		Last:     LSN(binary.LittleEndian.Uint64(b[selLast:])),
		Records:  binary.LittleEndian.Uint64(b[selRecords:]),
		Next:     binary.LittleEndian.Uint64(b[selNext:]),
		NextSalt: binary.LittleEndian.Uint64(b[selSalt:]),
		time:     int64(binary.LittleEndian.Uint64(b[selTime:])),
		index:    b[selIndex],
	}, true
}
