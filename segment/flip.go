package segment

import (
	"cmp"
	"encoding/binary"
	"io"
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// This file finds a single flipped bit.
//
// A header has few bits, so FindFlip tries each of them. The data of a frame may have 2^33. There it
// runs the hash backwards. XXH64 deals the words of the data out to four lanes, and merges these at
// the end. Say that the flipped bit is in word 5:
//
//	lane 0:  word 0 -> word 4 -> word 8  -> … -> end \
//	lane 1:  word 1 ->   ?    <- word 9  <- … <- end  \ merge -> hash
//	lane 2:  word 2 -> word 6 -> word 10 -> … -> end  /
//	lane 3:  word 3 -> word 7 -> word 11 -> … -> end /
//
// The checksum in the file and the other three lanes say how lane 1 should have ended. FindFlip goes
// back from there, word by word. At each word it knows how the lane should be after the word, and how
// it is before the word. Only one word leads from the one to the other. If this word and the word in
// the file differ in one bit, that bit was flipped.
//
// To find how the lane should have ended takes a search of its own, since the merge uses each lane
// twice: see lanes.ends. That search takes long, but no longer for more data. If there is little
// data, it is faster to try each bit.

const (
	// maxTrial is the size in bytes of the data up to which FindFlip tries each bit. The time for
	// that rises with the square of the size.
	maxTrial = 512 << 10

	// flipChunk is how many bytes FindFlip reads at a time. A stripe of 32 bytes lies in one chunk.
	flipChunk = 256 << 10
)

// Flip is one bit of a file.
type Flip struct {
	Off  int64 // of its byte
	Mask byte  // has this bit alone

	// Byte is the byte at Off with the bit flipped back. Only the function [FindFlip] sets it, for
	// [Flipped].
	//
	// Deprecated: Read the byte at Off, and flip Mask in it.
	Byte byte
}

// FindFlip looks for one flipped bit where the scan has ended at bytes that do not verify. If it
// finds the bit, the scan continues as if the file had the right one, and Next has more to return.
// Otherwise the scan has ended as before. FindFlip writes nothing. The error is that of the file.
//
// FindFlip looks into the data of a frame only if that has at most limit bytes. This takes a few
// milliseconds for 4 KiB, half a second for 64 KiB, and up to a minute of CPU time from 512 KiB on.
// It reads the data a few times, and may read on to the end of the group. It needs about 1 MiB of
// memory besides that of the scan. In a long search it reads a byte of the file several times a
// second. To stop it, let the file return an error.
//
// If more than one bit is wrong, FindFlip may still find one that makes the checksum right, but with
// n bits of data only with a probability of n/2^64. That is 2^-49 for 4 KiB, and 2^-31 for 1 GiB.
func (s *Scanner) FindFlip(limit int64) (f Flip, ok bool, err error) {
	if !s.ended || s.stop.Kind != StopInvalid {
		return f, false, nil
	}
	d := damage{file: s.file, off: s.off, lsn: s.next, bound: s.limit, limit: limit}
	if s.inGroup {
		d.bound = min(s.begin+s.group.Length, s.limit)
	}
	switch {
	case s.inGroup && s.left == 0:
		f, ok, err = d.inZeros(s.off, d.bound-s.off)
	case s.inGroup:
		f, ok, err = d.inFrame()
	default:
		f, ok, err = d.inGroupHeader()
		if s.loose && !ok && err == nil {
			f, ok, err = d.inFrame()
		}
	}
	if ok {
		ok, err = s.correct(f)
	}
	if err == io.EOF { // the file is shorter than it was
		err = nil
	}
	if !ok {
		return Flip{}, false, err
	}
	return f, true, nil
}

// correct flips f back in the scan's view of the file. It returns false, and leaves the view as it
// was, if the scan gets no further then.
func (s *Scanner) correct(f Flip) (ok bool, err error) {
	before, file := *s, *s.file
	file.ReaderAt = corrected{file.ReaderAt, f}
	s.file = &file
	s.Again()
	ok = s.Next() != StepEnd || s.off > before.off && s.stop.Kind != StopRead
	err = s.readError()
	buf := s.buf // the frame may be large, so there is only one buffer
	*s = before
	s.buf, s.bufOff = buf[:0], s.off
	if ok {
		s.file = &file
		s.Again()
		return true, nil
	}
	s.window(s.off, min(GroupHeaderSize, s.limit-s.off)) // for Blank
	s.stop = before.stop
	return false, err
}

// corrected is a file with one bit flipped back.
type corrected struct {
	io.ReaderAt
	flip Flip
}

func (c corrected) ReadAt(b []byte, off int64) (int, error) {
	n, err := c.ReaderAt.ReadAt(b, off)
	if at := c.flip.Off - off; at >= 0 && at < int64(n) {
		b[at] ^= c.flip.Mask
	}
	return n, err
}

// damage is a place at which bytes do not verify.
type damage struct {
	file  *File
	off   int64
	lsn   LSN   // of the record there, if it is one
	bound int64 // the frame there must end by it
	limit int64 // see FindFlip
	buf   []byte
}

// read returns the n bytes at off, which are valid until the next call.
func (d *damage) read(off, n int64) ([]byte, error) {
	d.buf = slices.Grow(d.buf[:0], int(n))[:n]
	got, err := d.file.ReadAt(d.buf, off)
	if int64(got) == n {
		err = nil
	}
	return d.buf, err
}

// flipAt returns a bit of the little-endian number at off.
func flipAt(off int64, bit int) Flip { return Flip{Off: off + int64(bit/8), Mask: 1 << (bit % 8)} }

// flipIn returns the bit of b that must change for valid to return true. b begins at off.
func flipIn(b []byte, off int64, valid func() bool) (Flip, bool) {
	for bit := range 8 * len(b) {
		b[bit/8] ^= 1 << (bit % 8)
		ok := valid()
		b[bit/8] ^= 1 << (bit % 8)
		if ok {
			return flipAt(off, bit), true
		}
	}
	return Flip{}, false
}

// inZeros looks at n bytes that must be zero.
func (d *damage) inZeros(off, n int64) (Flip, bool, error) {
	b, err := d.read(off, n)
	if err != nil {
		return Flip{}, false, err
	}
	f, ok := flipIn(b, off, func() bool { return allZero(b) })
	return f, ok, nil
}

func (d *damage) inGroupHeader() (Flip, bool, error) {
	b, err := d.read(d.off, GroupHeaderSize)
	if err != nil {
		return Flip{}, false, err
	}
	f, ok := flipIn(b, d.off, func() bool {
		return binary.LittleEndian.Uint16(b[grpMagic:]) == groupMagic && groupSum(b, d.file.Header.Salt, d.off) == decodeGroup(b).Sum
	})
	return f, ok, nil
}

func (d *damage) inFrame() (Flip, bool, error) {
	b, err := d.read(d.off, FrameHeaderSize)
	if err != nil {
		return Flip{}, false, err
	}
	head, sum := binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[frmSum:])
	if f, ok, err := d.inFrameHeader(head, sum); ok || err != nil {
		return f, ok, err
	}
	n := int64(uint32(head))
	if n > min(d.limit, MaxData) || d.off+frameSize(n) > d.bound {
		return Flip{}, false, nil
	}
	return d.inData(n, d.wantedHash(head, sum))
}

// recordLSN returns the LSN that the checksum of the frame covers. head is the first word of the
// frame.
func (d *damage) recordLSN(head uint64) LSN {
	if Type(head>>(8*frmType)) != TypeRecord {
		return 0
	}
	return d.lsn
}

// inFrameHeader looks at the header of a frame, and at the zeros after its data. A flipped length
// moves the end of the data. So it hashes the data once, and looks at the hash wherever the length
// with one flipped bit would end it.
func (d *damage) inFrameHeader(head, sum uint64) (Flip, bool, error) {
	type trial struct {
		bit  int // 64: none is flipped
		size int64
	}
	var trials []trial
	for bit := range 65 { // 1<<64 is 0
		n := int64(uint32(head ^ 1<<bit))
		if n <= MaxData && d.off+frameSize(n) <= d.bound {
			trials = append(trials, trial{bit, n})
		}
	}
	slices.SortStableFunc(trials, func(a, b trial) int { return cmp.Compare(a.size, b.size) })
	var hash xxhash.Digest
	hash.Reset()
	data, at := d.off+FrameHeaderSize, int64(0)
	for _, t := range trials {
		for at < t.size {
			b, err := d.read(data+at, min(flipChunk, t.size-at))
			if err != nil {
				return Flip{}, false, err
			}
			_, _ = hash.Write(b) // never fails
			at += int64(len(b))
		}
		var b [frmSum]byte
		binary.LittleEndian.PutUint64(b[:], head^1<<t.bit)
		wrong := sum ^ frameSum(b[:], d.file.Header.Salt, d.off, d.recordLSN(head^1<<t.bit), hash.Sum64())
		switch {
		case t.bit < 64 && wrong == 0:
			return flipAt(d.off, t.bit), true, nil
		case t.bit == 64 && wrong == 0:
			return d.inZeros(data+t.size, align(t.size, 8)-t.size)
		case t.bit == 64 && bits.OnesCount64(wrong) == 1:
			return flipAt(d.off+frmSum, bits.TrailingZeros64(wrong)), true, nil
		}
	}
	return Flip{}, false, nil
}

// wantedHash returns the hash that the data must have for the checksum of the frame to be sum.
func (d *damage) wantedHash(head, sum uint64) uint64 {
	v := newLanes()
	for i, word := range [4]uint64{d.file.Header.Salt, uint64(d.off), uint64(d.recordLSN(head)), head} {
		v[i] = step(v[i], word)
	}
	stepped := undoWord(undoMix(sum)) ^ (v.merge() + 8*5) // step(0, hash)
	return unstep(stepped, 0) * inverse2
}

// inData looks at the n bytes of data of a frame, which should have the hash want.
func (d *damage) inData(n int64, want uint64) (Flip, bool, error) {
	data, whole := d.off+FrameHeaderSize, n&^31
	v := newLanes()
	for at := int64(0); at < whole; at += flipChunk {
		b, err := d.read(data+at, min(flipChunk, whole-at))
		if err != nil {
			return Flip{}, false, err
		}
		v.write(b)
	}
	merged := v.merge()
	if whole == 0 {
		merged = prime5
	}
	tail, err := d.read(data+whole, n-whole)
	if err != nil {
		return Flip{}, false, err
	}
	f, ok := flipIn(tail, data+whole, func() bool { return undoTail(want, tail) == merged+uint64(n) })
	want = undoTail(want, tail) - uint64(n)
	switch {
	case ok || whole == 0:
		return f, ok, nil
	case n > maxTrial:
		return d.searchLanes(v, want, data, whole)
	}
	b, err := d.read(data, whole)
	if err != nil {
		return Flip{}, false, err
	}
	bit, ok := v.try(b, want)
	return flipAt(data, bit), ok, nil
}

// searchLanes looks for an end of each lane that makes the merge want, and then for the flipped bit
// that leads to this end. v has the lanes as they are after the n bytes at data.
func (d *damage) searchLanes(v lanes, want uint64, data, n int64) (Flip, bool, error) {
	const part = 1 << 20
	for at := uint64(0); at < 1<<31; at += part {
		for lane := range v {
			for _, end := range v.ends(lane, want, at, part) {
				if f, ok, err := d.trace(lane, v[lane], end, data, n); ok || err != nil {
					return f, ok, err
				}
			}
		}
		if _, err := d.read(data, 1); err != nil { // the caller may want to stop
			return Flip{}, false, err
		}
	}
	return Flip{}, false, nil
}

// trace goes backwards through the n bytes at data, after which a lane is at is and should be at
// want. It returns the bit that makes the difference.
func (d *damage) trace(lane int, is, want uint64, data, n int64) (Flip, bool, error) {
	for end := n; end > 0; {
		begin := (end - 1) / flipChunk * flipChunk
		b, err := d.read(data+begin, end-begin)
		if err != nil {
			return Flip{}, false, err
		}
		for i := len(b) - 32 + 8*lane; i >= 0; i -= 32 {
			word := binary.LittleEndian.Uint64(b[i:])
			is = unstep(is, word)
			right := (unstep(want, 0) - is) * inverse2 // step(is, right) == want
			if bits.OnesCount64(word^right) == 1 {
				return flipAt(data+begin+int64(i), bits.TrailingZeros64(word^right)), true, nil
			}
			want = unstep(want, word)
		}
		end = begin
	}
	return Flip{}, false, nil
}

// FindHeaderFlip looks for one flipped bit in the copies of a segment's header. It is for a file of
// which no copy is valid. The error is that of r.
func FindHeaderFlip(r io.ReaderAt) (f Flip, ok bool, err error) {
	return findCopyFlip(r, HeaderSize, headerCopy, func(b []byte, _ int64) string { return checkHeader(b) })
}

// FindFrontFlip looks for one flipped bit in the slots of FRONT, as [FindHeaderFlip] does.
func FindFrontFlip(r io.ReaderAt) (f Flip, ok bool, err error) {
	return findCopyFlip(r, FrontSize, slotSize, checkSlot)
}

// findCopyFlip returns the bit that makes a damaged copy valid, for the first copy that has one.
func findCopyFlip(r io.ReaderAt, size, each int64, check func(b []byte, off int64) string) (f Flip, ok bool, err error) {
	buf := make([]byte, size)
	n, err := r.ReadAt(buf, 0)
	if err != nil && err != io.EOF {
		return f, false, err
	}
	for off := int64(0); off+each <= int64(n) && !ok; off += each {
		if b := buf[off : off+each]; check(b, off) != "" {
			f, ok = flipIn(b, off, func() bool { return check(b, off) == "" })
		}
	}
	return f, ok, nil
}
