// Package refdecoder is a second decoder of Tidemark's format. Tests compare its results with those
// of package segment. It shares no code with that package, and was written from the text in
// segment/doc.go alone. Comments here refer to the sections of that text, and to its conditions by
// their numbers in parentheses.
//
// The decoder is simple and slow. It works on the bytes of a whole file, and does not panic on any.
// Its results point into these bytes, so they must not change. It allocates only Scan.Frames: 56
// bytes for each frame, which takes at least 16 bytes of the file.
package refdecoder

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/cespare/xxhash/v2"
)

const (
	copySize, slotSize, groupsOff         = 2048, 4096, 4096
	groupHeader, frameHeader, openingSize = 64, 16, 128
	groupMagic                            = 0xf71d
	reused                                = 1 << 1

	kindOpening, kindSeal, kindSkipped = 2, 4, 128
	typeRecord, typeMeta, typeOpening  = 1, 2, 3
	typeSeal, typeIndex                = 4, 5
	typeSkipped                        = 128
)

// Verdict is the result of decoding. All other results are zero unless it is Valid.
type Verdict uint8

const (
	Valid   Verdict = iota
	Damaged         // some condition of the text does not hold
	Newer           // a later version of the format wrote it
)

// Header is the file's header, section 3.
type Header struct {
	Log      [16]byte
	ID, Salt uint64
	Unit     int64 // bytes, a power of two from 8 to 4096
	Created  int64 // nanoseconds since 1970
	Compat   uint64
	Size     int64 // bytes
}

// DecodeHeader decodes the first copy of the header, or the second if the first
// is not valid.
func DecodeHeader(file []byte) (Header, Verdict) {
	first, v1 := decodeCopy(file, 0)
	if v1 == Valid {
		return first, Valid
	}
	second, v2 := decodeCopy(file, copySize)
	if v2 == Valid {
		return second, Valid
	}
	return Header{}, max(v1, v2)
}

func decodeCopy(file []byte, off int) (Header, Verdict) {
	if len(file) < off+copySize {
		return Header{}, Damaged
	}
	b := file[off : off+copySize]
	known := u64(b[16:]) == 0 && zero(b[72:120])                                               // (4)
	if v := judge(b, "TIDEMARK", xxhash.Sum64(b[:2040]) == u64(b[2040:]), known); v != Valid { // (1) to (4)
		return Header{}, v
	}
	if b[10] < 3 || b[10] > 12 || u64(b[120:]) > 1<<35 { // (5)
		return Header{}, Damaged
	}
	return Header{[16]byte(b[32:48]), u64(b[48:]), u64(b[56:]), 1 << b[10], int64(u64(b[64:])), u64(b[24:]), int64(u64(b[120:]))}, Valid
}

// judge returns the verdict of section 3 on a copy of the header, or on a slot of FRONT. holds says
// whether the checksum is right, and known whether all features are known.
func judge(b []byte, magic string, holds, known bool) Verdict {
	right := string(b[:8]) == magic
	switch version := u16(b[8:]); {
	case right && version != 1, right && holds && !known:
		return Newer
	case !right, !holds:
		return Damaged
	}
	return Valid
}

// Front is a slot of FRONT, section 8.
type Front struct {
	Log                               [16]byte
	Generation, First, Oldest, Newest uint64
	Grown, Proved                     uint64
	Trimmed, Length                   uint64

	Codecs uint8
	Key    uint32

	// Of a checkpoint.
	Ended                   bool
	End, EndSalt, EndLength uint64
	EndChain, EndLast       uint64
}

// DecodeFront decodes the valid slot with the higher generation, or the first one if they are
// equal. whole is true if both slots are valid.
func DecodeFront(file []byte) (f Front, whole bool, v Verdict) {
	first, v1 := decodeSlot(file, 0)
	second, v2 := decodeSlot(file, slotSize)
	switch {
	case v1 == Valid && (v2 != Valid || first.Generation >= second.Generation):
		return first, v2 == Valid, Valid
	case v2 == Valid:
		return second, v1 == Valid, Valid
	}
	return Front{}, false, max(v1, v2)
}

func decodeSlot(file []byte, off int) (Front, Verdict) {
	if len(file) < off+slotSize {
		return Front{}, Damaged
	}
	b := file[off : off+slotSize]
	sum := xxhash.Sum64(put(append(make([]byte, 0, slotSize), b[:4088]...), uint64(off)))
	if v := judge(b, "TIDEFRNT", sum == u64(b[4088:]), u64(b[16:]) < 16); v != Valid {
		return Front{}, v
	}
	f := Front{Log: [16]byte(b[24:40]), Generation: u64(b[40:]), First: u64(b[48:]), Oldest: u64(b[56:]), Newest: u64(b[64:]),
		Grown: u64(b[136:]), Proved: u64(b[144:]), Trimmed: u64(b[72:]), Length: u64(b[80:]), Ended: b[16]&1 == 1}
	if f.Codecs = b[16] >> 1; f.Codecs&4 != 0 {
		f.Key = uint32(u64(b[128:]))
	}
	if f.Ended && u64(b[88:]) != 0 {
		f.End, f.EndSalt, f.EndLength, f.EndChain, f.EndLast = u64(b[88:]), u64(b[96:]), u64(b[104:]), u64(b[112:]), u64(b[120:])
		if f.EndLength < groupsOff || f.EndLength > 1<<35 {
			return Front{}, Damaged
		}
	}
	if f.Length > 1<<35 || f.Grown > 1<<35 || f.Proved > 1<<35 {
		return Front{}, Damaged
	}
	return f, Valid
}

// Opening has the fields of the opening step, section 5, and the base of its group.
type Opening struct {
	ID, Salt               uint64
	Length, Durable        int64
	Chain, Last, Irregular uint64
	Time                   int64 // nanoseconds since 1970
	Base                   uint64
	End                    int64  // offset after the opening step
	Meta                   []byte // of the second frame, if that is a meta
	HasMeta                bool
}

// DecodeOpening decodes the opening step of a file with header h. It is valid if the opening group
// is.
func DecodeOpening(file []byte, h Header) (Opening, Verdict) {
	g, v := decodeGroup(file, h, groupsOff, group{})
	if v != Valid {
		return Opening{}, v
	}
	if g.frames == 0 {
		if s := walk(file, h, func(Frame) {}); s.Newer && s.X == g.end {
			return Opening{}, Newer
		}
	}
	var o Opening
	f, lsn := Frame{More: true}, g.base
	o.Base, o.End = g.base, groupsOff+groupHeader
	for n := uint32(0); f.More; n++ {
		if n == g.frames { // the last frame of the group has MORE, or the group has no frame
			return Opening{}, Damaged
		}
		if f, o.End, v = decodeFrame(file, h.Salt, o.End, g.end, lsn); v != Valid {
			return Opening{}, v
		}
		switch {
		case n == 0:
			if v := o.decode(f, h.ID, g.chain); v != Valid {
				return Opening{}, v
			}
		case n == 1 && f.Type == typeMeta:
			o.Meta, o.HasMeta = f.Data, true
		}
		if f.Type == typeRecord {
			lsn++
		}
	}
	return o, Valid
}

// decode decodes the opening frame of segment own. chain is that of its opening group.
func (o *Opening) decode(f Frame, own, chain uint64) Verdict {
	b := f.Data
	if f.Type != typeOpening || len(b) != openingSize || !zero(b[80:]) || u64(b[32:]) != chain {
		return Damaged
	}
	id, length, durable, last, irregular := u64(b), u64(b[16:]), u64(b[24:]), u64(b[40:]), u64(b[48:])
	if id == 0 {
		if !zero(b[8:48]) || irregular != own {
			return Damaged
		}
	} else if id >= own || o.Base != last+1 || durable < groupsOff || durable > length || length > 1<<35 ||
		irregular > own || (irregular == own) != (id != own-1) {
		return Damaged
	}
	if u64(b[64:]) != 0 {
		return Newer
	}
	o.ID, o.Salt = id, u64(b[8:])
	o.Length, o.Durable = int64(length), int64(durable)
	o.Chain, o.Last, o.Irregular = chain, last, irregular
	o.Time = int64(u64(b[56:]))
	return Valid
}

// Scan is the result of scanning a segment, section 7. A header counts as such if its checksum is
// right.
type Scan struct {
	Frames []Frame // valid frames before X, in order, also of a batch that is cut off
	X      int64   // offset of the first bytes that are not valid, or of a seal
	Clean  bool    // X is in no group, and only zeros and no headers follow
	Newer  bool    // a later version wrote the bytes at X
	C      int64   // offset at which the segment ends, unless a later opening differs
	Last   uint64  // last LSN before C; the first base minus 1 if there is none
	W      int64   // highest watermark in a header; 0 if there is none
	Sealed bool    // there is a header of a seal, before or after X

	Unknown bool // a header from X on has an unknown kind or flag
}

// Frame is a valid frame, section 4. The LSN is 0 unless it is a record.
type Frame struct {
	Off   int64
	Type  uint8
	LSN   uint64
	More  bool
	Codec uint8
	Data  []byte
}

// ScanSegment scans a file with header h, section 7. X and C are at least 4096, even if the file is
// shorter.
//
// It does not verify the opening step. If DecodeOpening does not return Valid, the segment has no
// records, whatever the scan finds.
func ScanSegment(file []byte, h Header) Scan {
	n := 0
	walk(file, h, func(Frame) { n++ })
	frames := make([]Frame, 0, n)
	s := walk(file, h, func(f Frame) { frames = append(frames, f) })
	for len(frames) > 0 && frames[len(frames)-1].Off >= s.X { // frames of an invalid group
		frames = frames[:len(frames)-1]
	}
	s.Frames = frames
	rest := file[min(s.X, int64(len(file))):]
	if h.Compat&reused != 0 {
		rest = rest[:min((s.X+groupHeader+4095)/4096*4096-s.X, int64(len(rest)))]
	}
	s.Clean = s.Clean && zero(rest)
	for p := s.X; p < int64(len(file)); p += 8 {
		if b := headerAt(file, h.Salt, p); b != nil {
			s.claim(b)
			s.Unknown = s.Unknown || unknown(b)
			s.Clean = false
		}
	}
	return s
}

// walk scans all groups up to X and calls take with each valid frame. Clean means only that X is in
// no group.
func walk(file []byte, h Header, take func(Frame)) Scan {
	s := Scan{X: groupsOff, C: groupsOff, Clean: true}
	g, v := decodeGroup(file, h, groupsOff, group{})
	if v == Valid {
		s.Last = g.base - 1
	}
	for v == Valid && g.kind != kindSeal {
		s.claim(headerAt(file, h.Salt, s.X))
		if s.Clean, v = s.frames(file, h, &g, take); !s.Clean {
			break
		}
		s.X, s.C, s.Last = g.end, g.end, g.next-1
		g, v = decodeGroup(file, h, g.end, g)
	}
	s.Newer = v == Newer
	return s
}

// frames calls take with the frames of the group at X. Then it moves X: after the last frame if the
// group is valid, or to the place where it is not. v is the verdict on the bytes there.
func (s *Scan) frames(file []byte, h Header, g *group, take func(Frame)) (whole bool, v Verdict) {
	before := *s
	s.X += groupHeader
	if g.kind >= kindSkipped {
		return g.end <= int64(len(file)), Valid
	}
	body := xxhash.New()
	var last Frame
	for range g.frames {
		f, end, v := decodeFrame(file, h.Salt, s.X, g.end, g.next)
		if v != Valid {
			return false, v
		}
		take(f)
		body.Write(file[s.X+8 : s.X+16])
		if f.Type == typeRecord {
			g.next++
		}
		s.X, last = end, f
		if !f.More {
			s.C, s.Last = end, g.next-1
		}
	}
	switch {
	case g.end-s.X >= h.Unit, g.end > int64(len(file)): // (1), (2)
	case last.More: // (3)
		s.X = last.Off
	case g.next-g.base != uint64(g.records), body.Sum64() != g.body: // (4), (5)
		s.X, s.C, s.Last = before.X, before.C, before.Last
	default: // (6)
		return zero(file[s.X:g.end]), Valid
	}
	return false, Valid
}

// claim notes the watermark and the kind of a header. Its checksum is right, but other fields may
// be wrong.
func (s *Scan) claim(b []byte) {
	s.W = max(s.W, offset(u64(b[24:])))
	s.Sealed = s.Sealed || b[0] == kindSeal
}

// group is a valid header of a group, section 4. The group ends at offset end. next is the LSN
// after the frames that were decoded so far.
type group struct {
	kind                                  uint8
	frames, records                       uint32
	end                                   int64
	base, next, durable, chain, body, sum uint64
}

// decodeGroup decodes the header at p, after the group last. The group at 4096 is the first one:
// last is not used there.
func decodeGroup(file []byte, h Header, p int64, last group) (group, Verdict) {
	b := headerAt(file, h.Salt, p) // (1), (2), (3)
	if b == nil {
		return group{}, Damaged
	}
	kind, end := b[0], p+8*int64(u32(b[8:]))
	base, durable, chain := u64(b[16:]), u64(b[24:]), u64(b[32:])
	if unknown(b) { // (4)
		return group{}, Newer
	}
	if p == groupsOff {
		last.sum, last.next = chain, base
	}
	switch {
	case end-p < groupHeader || h.Unit <= 0 || end%h.Unit != 0, // (5)
		chain != last.sum, // (6)
		base != last.next || base == 0 || kind < kindSkipped && base > math.MaxUint64-uint64(u32(b[12:])), // (7)
		durable < groupsOff || durable < last.durable || durable > uint64(p),                              // (8)
		(kind == kindOpening) != (p == groupsOff),                                                         // (9)
		!zero(b[48:56]): // (10)
		return group{}, Damaged
	}
	return group{kind, u32(b[4:]), u32(b[12:]), end, base, base, durable, chain, u64(b[40:]), u64(b[56:])}, Valid
}

// unknown reports whether a header has a kind or flag from a later version that a reader must know.
func unknown(b []byte) bool {
	return b[0] == 0 || b[0] > kindSeal && b[0] < kindSkipped || b[1]&^1 != 0
}

// headerAt returns the header of a group at p, or nil if one of the conditions (1) to (3) of
// section 4 does not hold: it is within the file, and its magic and checksum are right.
func headerAt(file []byte, salt uint64, p int64) []byte {
	if p+groupHeader > int64(len(file)) || u16(file[p+2:]) != groupMagic {
		return nil
	}
	b := file[p : p+groupHeader]
	if xxhash.Sum64(append(put(make([]byte, 0, 72), salt, uint64(p)), b[:56]...)) != u64(b[56:]) {
		return nil
	}
	return b
}

// decodeFrame decodes the frame at off, in a group that ends at end, section 4. If it is a record,
// its LSN is next. It returns the offset after the frame.
func decodeFrame(file []byte, salt uint64, off, end int64, next uint64) (Frame, int64, Verdict) {
	end = min(end, int64(len(file)))
	if off+frameHeader > end {
		return Frame{}, 0, Damaged
	}
	b, data := file[off:off+frameHeader], off+frameHeader
	dataEnd := data + int64(u32(b))
	frameEnd := (dataEnd + 7) &^ 7
	if u32(b) > 1<<30 || frameEnd > end { // (1)
		return Frame{}, 0, Damaged
	}
	f := Frame{Off: off, Type: b[4], More: b[5]&1 != 0, Data: file[data:dataEnd:dataEnd]}
	if f.Codec = b[5] >> 4; f.Type == typeRecord {
		f.LSN = next
	}
	sum := append(put(make([]byte, 0, 40), salt, uint64(off), f.LSN), b[:8]...)
	sum = put(sum, xxhash.Sum64(f.Data))
	switch {
	case xxhash.Sum64(sum) != u64(b[8:]): // (2)
		return Frame{}, 0, Damaged
	case f.Type == 0 || f.Type > typeIndex && f.Type < typeSkipped, b[5]&0x0e != 0, !knownCodec(f.Type, f.Codec), u16(b[6:]) != 0: // (3)
		return Frame{}, 0, Newer
	case !zero(file[dataEnd:frameEnd]): // (4)
		return Frame{}, 0, Damaged
	}
	return f, frameEnd, Valid
}

// put appends integers in little-endian order.
func put(b []byte, vs ...uint64) []byte {
	for _, v := range vs {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	return b
}

func u16(b []byte) uint16 { return binary.LittleEndian.Uint16(b) }
func u32(b []byte) uint32 { return binary.LittleEndian.Uint32(b) }
func u64(b []byte) uint64 { return binary.LittleEndian.Uint64(b) }

// offset returns v, or the largest int64 if v is larger.
func offset(v uint64) int64 { return int64(min(v, math.MaxInt64)) }

func zero(b []byte) bool { return len(bytes.TrimLeft(b, "\x00")) == 0 }

// knownCodec is rule 3 for the codec of a frame, section 10.
func knownCodec(typ, codec uint8) bool {
	switch codec {
	case 1, 2, 5, 6:
		return typ == typeRecord
	case 4:
		return typ == typeRecord || typ == typeMeta
	}
	return codec == 0
}
