package refdecoder

import (
	"maps"
	"math"
	"slices"
)

// Segment is the file of one segment, decoded without the other files.
type Segment struct {
	Size    int64 // of the file, in bytes
	Header  Header
	Head    Verdict
	Opening Opening // decoded only if Head is Valid
	Open    Verdict // on Opening
	Scan    Scan

	file []byte
}

// DecodeSegment decodes the file of segment id.
func DecodeSegment(id uint64, file []byte) *Segment {
	s := &Segment{Size: int64(len(file)), file: file}
	if s.Header, s.Head = DecodeHeader(file); s.Head != Valid {
		return s
	}
	if s.Header.ID != id {
		s.Head = Damaged
		return s
	}
	s.Opening, s.Open = DecodeOpening(file, s.Header)
	s.Scan = ScanSegment(file, s.Header)
	return s
}

// upTo scans the segment up to the end that the opening o of the next segment gives. Later bytes
// are dead. whole means that everything up to there is valid, and that o has the right chain and
// last LSN. If only these two differ, X is 0.
func (s *Segment) upTo(o Opening) (scan Scan, whole bool) {
	scan = s.Scan
	if scan.X != o.Length {
		scan = ScanSegment(s.file[:min(o.Length, s.Size)], s.Header)
		scan.W, scan.Sealed = s.Scan.W, s.Scan.Sealed
	}
	if scan.X < o.Length {
		return scan, false
	}
	last, chain := s.Opening.Base-1, uint64(0)
	for p := int64(groupsOff); p < o.Length; p += 8 * int64(u32(s.file[p+8:])) {
		chain = u64(s.file[p+56:])
	}
	for _, f := range scan.Frames {
		if f.Type == typeRecord {
			last = f.LSN
		}
	}
	if last != o.Last || chain != o.Chain {
		scan.X = 0
		return scan, false
	}
	return scan, true
}

// Log is the log that the files of a directory form.
type Log struct {
	Verdict Verdict // Valid: Open succeeds

	// If the verdict is not Valid:
	BadID uint64 // the segment that causes it; 0: FRONT
	BadAt int64  // offset of the first bytes that are not valid; 0: the whole file
	Cut   bool   // the file is too short

	// If the verdict is Valid:
	First, Last uint64
	Meta        []byte
	HasMeta     bool
	Ends        uint64 // the segment in which the log ends; 0: it has no segment
	X, W        int64  // of that segment
	Torn        bool   // X is in a group, or not only zeros follow
}

// ReadLog decodes the log that consists of FRONT and the segments, which have their ids as keys.
// front is nil if that file does not exist.
//
// The newest segment of the log is the one with the highest id that has a valid opening group. Each
// segment names the one before it (section 8). ReadLog verifies all of them, newest first, and
// reports the first damage that it finds.
func ReadLog(front []byte, segments map[uint64]*Segment) Log {
	if front == nil {
		if len(segments) == 0 {
			return Log{}
		}
		return Log{Verdict: Damaged}
	}
	f, _, v := DecodeFront(front)
	if v != Valid {
		return Log{Verdict: v}
	}
	var ids []uint64 // highest first, without the segments that a truncation dropped
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(segments))) {
		if id >= f.Oldest {
			ids = append(ids, id)
		}
	}
	r := reading{front: f, segments: segments}
	if f.Ended {
		return r.checkpoint()
	}
	for {
		l, torn := r.from(ids)
		if torn == 0 {
			return l
		}
		ids = slices.DeleteFunc(ids, func(id uint64) bool { return id >= torn })
	}
}

// reading has the decoded files of a directory.
type reading struct {
	front    Front
	segments map[uint64]*Segment
}

// bad returns the log if the bytes of segment id are not valid at off.
func bad(v Verdict, id uint64, off int64) Log { return Log{Verdict: v, BadID: id, BadAt: off} }

// head returns the verdict on the header of the segment.
func (r *reading) head(s *Segment) Verdict {
	if s.Head == Valid && s.Header.Log != r.front.Log {
		return Damaged
	}
	return s.Head
}

// short reports whether the file of the last segment is too short.
func (r *reading) short(id uint64) bool {
	s := r.segments[id]
	least := s.Header.Size
	if r.front.Newest == id {
		least = max(least, offset(r.front.Grown))
	}
	if r.front.Trimmed == id {
		least = offset(r.front.Length)
	}
	return s.Size < least
}

// from decodes the log that consists of the segments ids, highest first. If torn is not 0, the
// opening group of that segment is damaged, but was not durable. Then neither that segment nor any
// later one is part of the log.
func (r *reading) from(ids []uint64) (l Log, torn uint64) {
	var top *Segment
	var id uint64
	for len(ids) > 0 && top == nil {
		id, ids = ids[0], ids[1:]
		s := r.segments[id]
		switch v := r.head(s); {
		case v != Valid:
			return bad(v, id, 0), 0
		case s.Open == Newer:
			return bad(Newer, id, groupsOff), 0
		case s.Open == Valid:
			top = s
		case r.short(id):
			return Log{Verdict: Damaged, BadID: id, BadAt: s.Size, Cut: true}, 0
		case s.Scan.W > groupsOff:
			return bad(Damaged, id, s.Scan.X), 0
		}
	}
	if newest := r.front.Newest; top == nil && newest > 0 || top != nil && id < newest {
		return bad(Damaged, newest, 0), 0
	}
	if top == nil {
		return Log{First: r.front.First, Last: r.front.First - 1}, 0
	}
	s := top.Scan
	if r.front.Newest == id && r.front.Trimmed != id && !r.short(id) {
		s.W = max(s.W, offset(r.front.Proved))
	}
	if r.front.Trimmed == id && !r.short(id) {
		s.W = max(s.W, offset(r.front.Length)-max(64, top.Header.Unit)) // the log was closed: all before the mark was synced
	}
	switch {
	case s.Newer:
		return bad(Newer, id, s.X), 0
	case s.Sealed, s.X < s.W, r.endsTooEarly(id, s):
		return bad(Damaged, id, s.X), 0
	case r.short(id):
		return Log{Verdict: Damaged, BadID: id, BadAt: s.X, Cut: true}, 0
	}
	return r.chain(id, top, ended(id, s, s.W), s.W > groupsOff) // a segment gets a watermark only after all earlier ones are synced
}

// checkpoint decodes a log that ends where FRONT says. All of it was durable, so any damage counts.
func (r *reading) checkpoint() Log {
	f := r.front
	if f.End == 0 {
		return Log{First: f.First, Last: f.First - 1}
	}
	s := r.segments[f.End]
	if s == nil || s.Head == Valid && s.Header.Salt != f.EndSalt {
		return bad(Damaged, f.End, 0)
	}
	if v := r.head(s); v != Valid {
		return bad(v, f.End, 0)
	}
	if s.Open == Newer {
		return bad(Newer, f.End, groupsOff)
	}
	if s.Open != Valid {
		return bad(Damaged, f.End, s.Scan.X)
	}
	scan, whole := s.upTo(Opening{Length: int64(f.EndLength), Chain: f.EndChain, Last: f.EndLast})
	if !whole && scan.Newer {
		return bad(Newer, f.End, scan.X)
	}
	if !whole {
		return bad(Damaged, f.End, scan.X)
	}
	end := ended(f.End, scan, int64(f.EndLength))
	end.Torn = false // the bytes after the end mean nothing
	l, _ := r.chain(f.End, s, end, true)
	return l
}

// endsTooEarly reports whether a log that ends with s, in segment id, lacks records that were
// durable according to FRONT.
func (r *reading) endsTooEarly(id uint64, s Scan) bool {
	return id <= r.front.Newest && s.Last+1 < r.front.First
}

// chain decodes the segments before s, the newest one, in which the log ends as l says. proved says
// that all earlier ones were durable.
func (r *reading) chain(id uint64, s *Segment, l Log, proved bool) (Log, uint64) {
	for {
		o := s.Opening
		if o.ID == 0 || o.ID < r.front.Oldest {
			break
		}
		proved = proved || o.Durable == o.Length
		id, s = o.ID, r.segments[o.ID]
		if s == nil || s.Head == Valid && s.Header.Salt != o.Salt {
			return bad(Damaged, id, 0), 0
		}
		if v := r.head(s); v != Valid {
			return bad(v, id, 0), 0
		}
		w := max(s.Scan.W, o.Durable)
		if proved || s.Scan.Sealed {
			w = math.MaxInt64
		}
		if s.Open != Valid {
			switch {
			case s.Open == Newer:
				return bad(Newer, id, groupsOff), 0
			case w > groupsOff:
				return bad(Damaged, id, s.Scan.X), 0
			case r.short(id):
				return Log{Verdict: Damaged, BadID: id, BadAt: s.Size, Cut: true}, 0
			}
			return Log{}, id
		}
		scan, whole := s.upTo(o)
		switch {
		case whole:
		case scan.Newer && scan.X < o.Length:
			return bad(Newer, id, scan.X), 0
		case scan.X < w, r.endsTooEarly(id, scan):
			return bad(Damaged, id, scan.X), 0
		case r.short(id):
			return Log{Verdict: Damaged, BadID: id, BadAt: scan.X, Cut: true}, 0
		default: // not synced before the crash: the log ends here, and later segments are dead
			l = ended(id, scan, w)
		}
		proved = proved || w > groupsOff
	}
	l.First = r.front.First
	if s.Opening.ID == 0 && id > r.front.Newest {
		l.First = s.Opening.Base
	}
	if l.Last+1 < l.First { // a truncation dropped all records that are left
		l = Log{First: l.First, Last: l.First - 1, Meta: l.Meta, HasMeta: l.HasMeta}
	}
	return l, 0
}

// ended returns the log that ends in segment id, with the scan s.
func ended(id uint64, s Scan, w int64) Log {
	l := Log{Last: s.Last, Ends: id, X: s.X, W: w, Torn: !s.Clean}
	for _, f := range s.Frames {
		if f.Off < s.C && f.Type == typeMeta {
			l.Meta, l.HasMeta = f.Data, true
		}
	}
	return l
}
