package segment

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"github.com/tidemark/tidemark/segment/internal/readahead"
)

// Step says what [Scanner.Next] has found.
type Step uint8

// The steps of a scan.
const (
	StepEnd   Step = iota // see [Scanner.Stop]
	StepGroup             // the header of a group: [Scanner.Group]
	StepFrame             // a frame: [Scanner.Frame]
)

// StopKind is the reason for the end of a scan.
type StopKind uint8

// The ends of a scan.
const (
	StopLimit   StopKind = iota // at the limit, between two groups or frames
	StopInvalid                 // bytes do not verify; Err is a *CorruptError
	StopVersion                 // bytes are of a newer version; Err is a *VersionError
	StopRead                    // the file could not be read; Err is an *UnreadableError, or another error of the file
)

// Stop is the end of a scan.
type Stop struct {
	Kind StopKind
	Off  int64 // the first position that is not valid or not below the limit; X of section 7
	Err  error // nil for StopLimit
}

// Scanner walks the groups and frames of one segment in order, and verifies them. It is the only
// code that does. It never reads at or after its limit, and never allocates more than the limit
// allows. A Scanner is for one goroutine. Call [Scanner.Start] first.
type Scanner struct {
	// Set by Start; the limit may be raised.
	file  *File
	limit int64
	chunk int64 // bytes to read next
	most  int64 // the highest value of chunk

	// The window: the bytes of the file from bufOff.
	buf    []byte
	bufOff int64
	hole   *UnreadableError // where the last read has failed; nil: none has

	// The memory of the window.
	own       []byte
	ahead     *readahead.Ring // nil: no scan was long enough
	aheadFrom int64           // the scan does not read ahead below this offset

	// The position.
	off   int64
	next  LSN  // of the next record; 0: the next header says
	loose bool // off is at a frame or a header, and the header before it was not read
	stop  Stop
	ended bool

	// The group that is being scanned, if inGroup.
	inGroup bool
	group   Group
	begin   int64  // offset of its header
	left    uint32 // frames that were not read yet
	records uint32 // that were read
	body    xxhash.Digest
	sums    [128]byte // checksums for body, which is slow with few bytes at a time
	more    bool      // the last frame has MORE

	// The last header. The next one must follow it if chained.
	chained bool
	chain   uint64
	durable int64

	search search // see Resume
	frame  Frame
}

// Start begins a scan at the opening group of f. It does not need f.First. The scan reads nothing
// at or after limit. The scanner keeps its memory from earlier scans.
func (s *Scanner) Start(f *File, limit int64) {
	s.ahead.Forget()
	*s = Scanner{file: f, limit: limit, chunk: scanChunk, most: maxChunk, own: s.own, ahead: s.ahead, off: HeaderSize}
}

// StartAt begins a scan at off. There is the frame of record lsn, or the header of a group with the
// base lsn. If chunk is not 0, the scan reads that many bytes at first: see
// [Scanner.SetFirstChunk].
func (s *Scanner) StartAt(f *File, limit, off int64, lsn LSN, chunk int64) {
	s.Start(f, limit)
	s.off, s.next, s.loose = off, lsn, true
	if chunk > 0 {
		s.SetFirstChunk(chunk)
	}
}

// Follow makes a scan that StartAt has begun refuse the next group unless it follows a header with
// that checksum and watermark.
func (s *Scanner) Follow(chain uint64, durable int64) {
	s.chained, s.chain, s.durable = true, chain, durable
}

// SetLimit raises the limit. A scan that has ended at the old one continues, even inside a group.
func (s *Scanner) SetLimit(limit int64) {
	if s.limit < limit {
		s.ended = s.ended && (s.stop.Off != s.limit || s.stop.Kind > StopInvalid)
		s.limit = limit
	}
}

// Blank reports whether only zeros follow the end of the scan, as far as the header of a group
// would reach.
func (s *Scanner) Blank() bool {
	at := s.stop.Off - s.bufOff
	if !s.ended || at < 0 || at > int64(len(s.buf)) {
		return false
	}
	b := s.buf[at:]
	return allZero(b[:min(GroupHeaderSize, len(b))])
}

// Again continues a scan that has ended at bytes that do not verify. Another process may have been
// writing them. The scan reads them again, and few bytes at first. Again returns false if the scan
// had not ended at such a place.
func (s *Scanner) Again() bool {
	s.chunk = min(s.chunk, againChunk)
	if !s.ended || s.stop.Kind != StopInvalid {
		return false
	}
	s.ahead.Forget()
	s.buf, s.bufOff = s.buf[:0], s.off
	s.stop, s.ended = Stop{}, false
	return true
}

// Next verifies the next header or frame. At the end of the scan it returns StepEnd, and
// [Scanner.Stop] says why.
func (s *Scanner) Next() Step {
	if s.ended {
		return StepEnd
	}
	if s.inGroup && s.left == 0 && !s.finishGroup() {
		return StepEnd
	}
	if s.inGroup {
		return s.scanFrame(min(s.begin+s.group.Length, s.limit))
	}
	if s.loose && !s.atHeader() {
		if s.ended {
			return StepEnd
		}
		return s.scanFrame(s.limit)
	}
	return s.scanHeader()
}

// Group returns the header of the current group. Its frames are not verified before Next has
// returned them.
func (s *Scanner) Group() Group { return s.group }

// GroupOff returns the offset of the current group.
func (s *Scanner) GroupOff() int64 { return s.begin }

// Frame returns the current frame. It is valid until the next call of Next or Start.
func (s *Scanner) Frame() *Frame { return &s.frame }

// Off returns the offset of the next header or frame.
func (s *Scanner) Off() int64 { return s.off }

// NextLSN returns the LSN of the next record.
func (s *Scanner) NextLSN() LSN { return s.next }

// Chain returns the checksum of the last header.
func (s *Scanner) Chain() uint64 { return s.chain }

// GroupEnd returns the offset after the current group, as its header says, and whether the scan is
// still in it.
func (s *Scanner) GroupEnd() (end int64, inside bool) { return s.begin + s.group.Length, s.inGroup }

// Limit returns the limit.
func (s *Scanner) Limit() int64 { return s.limit }

// Ended reports whether Next has returned StepEnd, and would again.
func (s *Scanner) Ended() bool { return s.ended }

// AtLimit reports whether the scan has ended at its limit, between two groups or frames or inside a
// group.
func (s *Scanner) AtLimit() bool { return s.ended && s.stop.Off == s.limit }

// Stop says why the scan has ended.
func (s *Scanner) Stop() Stop { return s.stop }

// Err returns the error that has kept the scan from its limit, or nil. A limit inside a group is no
// error, since a truncation can end a segment there.
func (s *Scanner) Err() error {
	if s.AtLimit() && s.stop.Kind != StopRead {
		return nil
	}
	return s.stop.Err
}

// SkipGroup moves to the end of the current group without a look at its frames.
func (s *Scanner) SkipGroup() {
	s.off = s.begin + s.group.Length
	s.next = s.group.End()
	s.inGroup = false
}

// atHeader reports whether a scan that began at a frame is at a header now. It moves past the zeros
// before the header.
func (s *Scanner) atHeader() bool {
	n := min(FrameHeaderSize, s.limit-s.off)
	if n < 8 {
		return true // scanHeader reports the end
	}
	b := s.window(s.off, n)
	if b == nil {
		return false
	}
	gap := align(s.off, s.file.Header.Unit) - s.off
	if gap > 0 && s.off+gap <= s.limit && binary.LittleEndian.Uint64(b) == 0 {
		s.off += gap
		return true
	}
	return n < FrameHeaderSize || isGroup(b)
}

// scanHeader verifies the header at off. Section 4, "The header at offset p".
func (s *Scanner) scanHeader() Step {
	if s.off == s.limit {
		s.end(Stop{Kind: StopLimit, Off: s.off})
		return StepEnd
	}
	if s.off+GroupHeaderSize > s.limit {
		return s.invalid(s.off, "the file ends inside the header of a group", 0, 0)
	}
	b := s.window(s.off, GroupHeaderSize)
	if b == nil {
		return StepEnd
	}
	g := decodeGroup(b)
	if binary.LittleEndian.Uint16(b[grpMagic:]) != groupMagic {
		return s.invalid(s.off, "no group begins here", 0, 0)
	}
	if sum := groupSum(b, s.file.Header.Salt, s.off); sum != g.Sum {
		return s.invalid(s.off, "checksum of the group's header", g.Sum, sum)
	}
	if what := newerGroup(g); what != "" {
		return s.newer(what)
	}
	if why := s.checkHeader(b, g); why != "" {
		return s.invalid(s.off, why, 0, 0)
	}
	s.group, s.begin, s.left, s.records, s.more = g, s.off, g.Frames, 0, false
	s.next, s.chained, s.chain, s.durable = g.Base, true, g.Sum, g.Durable
	s.off += GroupHeaderSize
	s.inGroup, s.loose = true, false
	s.body.Reset()
	if g.Kind >= firstSkipped {
		s.left = 0 // finishGroup skips them
	}
	return StepGroup
}

// checkHeader returns which of rules 5 to 10 of section 4 the header at off breaks, or "".
func (s *Scanner) checkHeader(b []byte, g Group) string {
	switch {
	case g.Length < GroupHeaderSize || (s.off+g.Length)%s.file.Header.Unit != 0:
		return "wrong length of the group"
	case s.chained && g.Chain != s.chain:
		return "the group does not follow the one before it"
	case s.next != 0 && g.Base != s.next, g.Base == 0, g.End() < g.Base: // End may overflow
		return "wrong base LSN of the group"
	case g.Durable < max(s.durable, HeaderSize) || g.Durable > s.off:
		return "wrong watermark of the group"
	case (g.Kind == KindOpening) != (s.off == HeaderSize):
		return "the first group, and no other, must be an opening group"
	case !allZero(b[grpZero:grpSum]):
		return "reserved bytes of the group's header are not zero"
	}
	return ""
}

// scanFrame verifies the frame at off, which must end by bound. Section 4, "A frame is valid".
func (s *Scanner) scanFrame(bound int64) Step {
	if s.off+FrameHeaderSize > bound {
		return s.invalid(s.off, "no room for a frame", 0, 0)
	}
	b := s.window(s.off, FrameHeaderSize)
	if b == nil {
		return StepEnd
	}
	n := int64(binary.LittleEndian.Uint32(b[frmLength:]))
	if n > MaxData || s.off+frameSize(n) > bound {
		return s.invalid(s.off, "wrong length of the frame", 0, 0)
	}
	if b = s.window(s.off, frameSize(n)); b == nil {
		return StepEnd
	}
	f := &s.frame // in place, since a copy is slower
	f.Off, f.Type, f.More, f.LSN = s.off, Type(b[frmType]), b[frmFlags]&flagMore != 0, 0
	f.Codec, f.Data, f.sum = codecOf(b), b[FrameHeaderSize:][:n:n], binary.LittleEndian.Uint64(b[frmSum:])
	if f.Type == TypeRecord {
		f.LSN = s.next
	}
	if sum := frameSum(b, s.file.Header.Salt, s.off, f.LSN, xxhash.Sum64(f.Data)); sum != f.sum {
		return s.invalid(s.off, "checksum of the frame", f.sum, sum)
	}
	if what := newerFrame(b); what != "" {
		return s.newer(what)
	}
	if !allZero(b[FrameHeaderSize+n:]) {
		return s.invalid(s.off, "padding of the frame is not zero", 0, 0)
	}
	s.off += int64(len(b))
	s.more = f.More
	if f.Type == TypeRecord {
		s.next++
		s.records++
	}
	if s.inGroup {
		at := int(s.group.Frames-s.left) * 8 % len(s.sums)
		copy(s.sums[at:], b[frmSum:FrameHeaderSize])
		if s.left--; s.left == 0 || at+8 == len(s.sums) {
			s.body.Write(s.sums[:at+8])
		}
	}
	return StepFrame
}

// finishGroup checks the rules that need all frames of the group. Section 4, "A group is valid".
func (s *Scanner) finishGroup() bool {
	end, known := s.begin+s.group.Length, s.group.Kind < firstSkipped
	switch gap := end - s.off; {
	case known && gap >= s.file.Header.Unit:
		s.invalid(s.off, "wrong length of the group", 0, 0)
	case end > s.limit:
		s.invalid(s.off, "the file ends inside the group", 0, 0)
	case !known:
		// Nothing in it counts.
	case s.more:
		s.invalid(s.frame.Off, "a batch runs beyond its group", 0, 0)
	case s.records != s.group.Records:
		s.invalid(s.begin, "wrong number of records in the group", 0, 0)
	case s.body.Sum64() != s.group.body:
		s.invalid(s.begin, "checksum of the group's body", s.group.body, s.body.Sum64())
	case gap > 0:
		if b := s.window(s.off, gap); b != nil && !allZero(b) {
			s.invalid(s.off, "bytes between two groups are not zero", 0, 0)
		}
	}
	if s.ended {
		return false
	}
	s.off = end
	s.inGroup = false
	return true
}

func (s *Scanner) invalid(off int64, reason string, stored, computed uint64) Step {
	s.end(Stop{Kind: StopInvalid, Off: off, Err: &CorruptError{
		Path: s.file.Path, Offset: off, LSN: s.next, Reason: reason, Stored: stored, Computed: computed}})
	return StepEnd
}

func (s *Scanner) newer(what string) Step {
	s.end(Stop{Kind: StopVersion, Off: s.off, Err: &VersionError{Path: s.file.Path, Offset: s.off, What: what}})
	return StepEnd
}

func (s *Scanner) end(stop Stop) {
	s.stop, s.ended = stop, true
}
