package refdecoder

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// Group is the header of a group.
type Group struct {
	Off, End int64
	Kind     uint8  // 1 group, 2 opening, 3 mark, 4 seal
	Base     uint64 // LSN of the next record
	Durable  uint64 // the watermark
}

// Groups returns all headers of groups that have the right magic and checksum, wherever they are in
// the file. What is between them does not matter.
func Groups(file []byte, salt uint64) (list []Group) {
	for off := int64(groupsOff); off < int64(len(file)); off += 8 {
		if b := headerAt(file, salt, off); b != nil {
			list = append(list, Group{off, off + 8*int64(u32(b[8:])), b[0], u64(b[16:]), u64(b[24:])})
		}
	}
	return list
}

// Record is a record that [Salvage] has found, or a meta.
type Record struct {
	LSN  uint64 // of a meta: that of the next record
	Meta bool
	More bool // the next record or meta belongs to the same batch
	Data []byte

	File  string // its name
	Off   int64  // of the frame in the file
	Codec uint8  // how Data is stored
}

// Salvage returns all records of a log that verify, whatever else is damaged, in the order of their
// LSNs. It tries every place of every file. files has the contents of the files in the log's
// directory by their names, and front is that of FRONT, or nil.
//
// These are the rules:
//
//  1. Only the header of a file says which segment it is, and its name does not. But files named
//     *.quarantined and *.tmp do not count.
//  2. The log is the one that FRONT names or, without FRONT, the one with most segments. Segments of
//     other logs do not count.
//  3. A file with the name of a segment may have no valid header. Then it is the segment whose id and
//     salt another one names, if a group verifies with that salt. The opening of the next segment
//     names them, and so does the seal of the one before.
//  4. An opening ends the predecessor that it names. Later bytes there are dead, and so are the
//     segments between the two. FRONT ends a checkpoint in the same way.
//  5. A frame counts if its checksum is right for its offset and for an LSN that is possible there.
//  6. LSNs rise from segment to segment. So the first LSN that a later segment names ends the earlier
//     ones before it, even if its opening is lost. But if nothing proves that a part of that segment
//     was synced, a crash may have interrupted the truncation that began it. Then neither this segment
//     nor a later one ends any.
//  7. If several files are the same segment, only the one with most records counts. If they have as
//     many, that is the one with the right name.
//  8. The segments and the records that FRONT calls truncated do not count.
func Salvage(front []byte, files map[string][]byte) []Record {
	s := &salvage{}
	f, _, v := DecodeFront(front)
	if s.front = f; v != Valid {
		s.front = Front{Log: commonest(files)}
	}
	s.findParts(files)
	s.dropCopies()
	s.endParts()
	s.findTorn()
	for _, p := range s.parts {
		p.read()
		if p.id > s.front.Newest { // only a reset can have begun it with a lower LSN
			s.front.First = min(s.front.First, p.first)
		}
	}
	var found []Record
	next := s.front.First
	for _, p := range s.parts {
		if first := max(next, p.toldFirst()); len(p.places) == 0 && first != 0 { // so its LSNs follow those before
			p.places = []place{{groupsOff, first}}
			p.read()
		}
		for _, at := range p.places {
			if at.off <= p.end { // the LSNs of dead bytes are used again (4)
				next = max(next, at.lsn)
			}
		}
		found = slices.DeleteFunc(found, func(r Record) bool { return r.LSN >= p.first && !r.Meta || r.LSN > p.first }) // (6)
		found = append(found, after(found, p.found)...)
	}
	return slices.DeleteFunc(found, func(r Record) bool { return r.LSN < s.front.First && !r.Meta }) // (8)
}

// after returns the list without the records that do not follow those in found.
func after(found, list []Record) []Record {
	for _, f := range slices.Backward(found) {
		if !f.Meta {
			return slices.DeleteFunc(slices.Clone(list), func(r Record) bool { return !r.Meta && r.LSN <= f.LSN })
		}
	}
	return list
}

// salvage has what is known of the files of a log.
type salvage struct {
	front    Front   // if FRONT is lost, only the log's id is set
	parts    []*part // oldest first
	nameless []*part // without a valid header
}

// part is what is left of a segment.
type part struct {
	name     string
	file     []byte
	id, salt uint64

	opening *Opening // nil: it is lost
	seal    *seal    // nil: there is none
	end     int64    // bytes from here on are dead
	places  []place  // where LSNs are known
	synced  bool     // a watermark says that a part of it was synced
	torn    bool     // a crash may have interrupted the first write to it, or to an earlier segment

	found []Record // see read
	first uint64   // the lowest LSN in it, which ends earlier segments; the largest number if none does
}

// place is an offset in a segment, and the LSN of the first record there or later.
type place struct {
	off int64
	lsn uint64
}

// seal has the fields of a seal that say something about other segments, section 6.
type seal struct{ last, next, salt uint64 }

// commonest returns the id of the log that has most segments. If several have as many, it is the
// one with the oldest segment.
func commonest(files map[string][]byte) (log [16]byte) {
	count, oldest := map[[16]byte]int{}, map[[16]byte]uint64{}
	for name, file := range files {
		if h, v := DecodeHeader(file); v == Valid && counts(name) {
			count[h.Log]++
			if count[h.Log] == 1 || h.ID < oldest[h.Log] {
				oldest[h.Log] = h.ID
			}
		}
	}
	for l, n := range count {
		if n > count[log] || n == count[log] && oldest[l] < oldest[log] {
			log = l
		}
	}
	return log
}

// counts reports whether a file of that name can be a segment (1).
func counts(name string) bool {
	return !strings.HasSuffix(name, ".quarantined") && !strings.HasSuffix(name, ".tmp")
}

// isSegmentName reports whether name is that of a segment, or of one that "walctl repair" has
// displaced (3).
func isSegmentName(name string) bool {
	id, err := hex.DecodeString(strings.TrimSuffix(strings.TrimSuffix(name, ".displaced"), ".seg"))
	return err == nil && len(id) == 8 && strings.Contains(name, ".seg")
}

// findParts finds the segments of the log.
func (s *salvage) findParts(files map[string][]byte) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		p := &part{name: name, file: files[name]}
		h, v := DecodeHeader(p.file)
		switch {
		case !counts(name):
		case v != Valid && isSegmentName(name):
			s.nameless = append(s.nameless, p)
		case v == Valid && h.Log == s.front.Log && h.ID >= s.front.Oldest:
			s.add(p, h.ID, h.Salt)
		}
	}
	for s.nameOne() {
	}
	slices.SortStableFunc(s.parts, func(a, b *part) int { return cmp.Compare(a.id, b.id) })
}

// add notes that p is segment id.
func (s *salvage) add(p *part, id, salt uint64) {
	p.id, p.salt, p.end = id, salt, math.MaxInt64
	if o, v := DecodeOpening(p.file, Header{ID: id, Salt: salt, Unit: 8}); v == Valid {
		p.opening = &o
	}
	for _, g := range Groups(p.file, salt) {
		p.places = append(p.places, place{g.Off, g.Base})
		p.synced = p.synced || g.Durable > groupsOff
	}
	for off := int64(groupsOff); off+frameHeader <= int64(len(p.file)); off += 8 {
		if p.file[off+4] != typeSeal {
			continue
		}
		if f, _, v := decodeFrame(p.file, salt, off, math.MaxInt64, 0); v == Valid && len(f.Data) == 64 {
			p.seal = &seal{last: u64(f.Data[16:]), next: u64(f.Data[32:]), salt: u64(f.Data[40:])}
		}
	}
	s.parts = append(s.parts, p)
}

// nameOne finds out which segment one of the files without a header is (3). It returns false if it
// cannot.
func (s *salvage) nameOne() bool {
	for _, by := range s.parts {
		if o := by.opening; o != nil && o.ID != 0 && s.is(o.ID, o.Salt) {
			return true
		}
		if l := by.seal; l != nil && s.is(l.next, l.salt) {
			return true
		}
	}
	return s.front.End != 0 && s.is(s.front.End, s.front.EndSalt)
}

// is finds segment id among the files without a header.
func (s *salvage) is(id, salt uint64) bool {
	if id < s.front.Oldest || slices.ContainsFunc(s.parts, func(p *part) bool { return p.id == id && p.salt == salt }) {
		return false
	}
	for i, p := range s.nameless {
		if len(Groups(p.file, salt)) > 0 {
			s.nameless = slices.Delete(s.nameless, i, i+1)
			s.add(p, id, salt)
			return true
		}
	}
	return false
}

// dropCopies keeps one file of each segment (7).
func (s *salvage) dropCopies() {
	best := map[uint64]*part{}
	for _, p := range s.parts {
		p.read()
		b := best[p.id]
		if b == nil || len(p.found) > len(b.found) || len(p.found) == len(b.found) && p.name == fmt.Sprintf("%016x.seg", p.id) {
			best[p.id] = p
		}
	}
	s.drop(func(p *part) bool { return best[p.id] != p })
}

// endParts finds out where each segment ends, and drops the dead ones (4), (8).
func (s *salvage) endParts() {
	if s.front.Ended {
		s.drop(func(p *part) bool { return p.id > s.front.End })
		s.endAt(s.front.End, s.front.EndSalt, place{int64(s.front.EndLength), s.front.EndLast + 1})
	}
	for _, p := range slices.Backward(slices.Clone(s.parts)) {
		if !slices.Contains(s.parts, p) {
			continue
		}
		if l := p.seal; l != nil {
			for _, next := range s.parts {
				if next.id == l.next && next.salt == l.salt {
					next.places = append(next.places, place{groupsOff, l.last + 1})
				}
			}
		}
		o := p.opening
		if o == nil {
			continue
		}
		s.drop(func(between *part) bool { return o.ID < between.id && between.id < p.id })
		s.endAt(o.ID, o.Salt, place{o.Length, o.Last + 1})
		if o.ID == 0 && p.id > s.front.Newest && s.front.First != 0 { // the exception in section 8
			s.front.First = o.Base
		}
	}
}

// findTorn finds the segments that a crash may have interrupted (6). The log syncs its segments in
// their order.
func (s *salvage) findTorn() {
	synced, torn := s.front.Ended, false
	for _, p := range slices.Backward(s.parts) {
		synced = synced || p.synced
		p.synced = synced
		synced = synced || p.opening != nil && p.opening.Durable > groupsOff // of the segment before
	}
	for _, p := range s.parts {
		torn = torn || p.opening == nil && !p.synced
		p.torn = torn
	}
}

// drop drops segments.
func (s *salvage) drop(which func(*part) bool) { s.parts = slices.DeleteFunc(s.parts, which) }

// endAt notes that segment id ends at that place. A segment with another salt is not the one that is
// meant.
func (s *salvage) endAt(id, salt uint64, at place) {
	s.drop(func(p *part) bool { return p.id == id && p.salt != salt })
	for _, p := range s.parts {
		if p.id == id {
			p.end, p.places = at.off, append(p.places, at)
		}
	}
}

// toldFirst returns the LSN after the segment before, if the frame of the opening verifies, or 0.
func (p *part) toldFirst() uint64 {
	f, _, v := decodeFrame(p.file, p.salt, groupsOff+groupHeader, math.MaxInt64, 0)
	if v != Valid || f.Type != typeOpening || len(f.Data) != openingSize || u64(f.Data) == 0 {
		return 0
	}
	return u64(f.Data[40:]) + 1
}

// read finds the records and metas of p that verify (5).
func (p *part) read() {
	p.found, p.first = nil, math.MaxUint64
	for _, g := range Groups(p.file, p.salt) {
		p.first = min(p.first, g.Base)
	}
	for off := int64(groupsOff); off < min(p.end, int64(len(p.file))); {
		f, next, ok := p.frameAt(off)
		if !ok {
			off += 8
			continue
		}
		r := Record{LSN: f.LSN, More: f.More && next != p.end, Data: f.Data, File: p.name, Off: off, Codec: f.Codec}
		switch f.Type {
		case typeRecord:
			p.found, p.first = append(p.found, r), min(p.first, f.LSN)
			p.places = append(p.places, place{next, f.LSN + 1})
		case typeMeta:
			r.Meta = true
			r.LSN, _ = p.possible(off)
			p.found = append(p.found, r)
		}
		off = next
	}
	if p.torn {
		p.first = math.MaxUint64
	}
}

// frameAt returns the frame at off, if one verifies there, and the offset after it.
func (p *part) frameAt(off int64) (Frame, int64, bool) {
	lowest, highest := uint64(0), uint64(0)
	if off+frameHeader <= int64(len(p.file)) && p.file[off+4] == typeRecord {
		lowest, highest = p.possible(off)
	}
	for lsn := lowest; lsn <= highest; lsn++ {
		if f, next, v := decodeFrame(p.file, p.salt, off, math.MaxInt64, lsn); v == Valid {
			return f, next, true
		}
	}
	return Frame{}, 0, false
}

// possible returns the lowest and the highest LSN that a record at off can have, or that the next
// one has if there is none at off. A record takes at least the 16 bytes of its frame's header. If
// nothing is known, none is possible.
func (p *part) possible(off int64) (lowest, highest uint64) {
	if len(p.places) == 0 {
		return 1, 0
	}
	lowest, highest = 1, math.MaxUint64-1
	for _, at := range p.places {
		if at.off <= off {
			lowest = max(lowest, at.lsn)
			highest = min(highest, at.lsn+uint64(off-at.off)/frameHeader)
		} else {
			highest = min(highest, at.lsn-1)
			lowest = max(lowest, at.lsn-min(at.lsn, uint64(at.off-off)/frameHeader))
		}
	}
	return lowest, highest
}
