package segment

import (
	"cmp"
	"encoding/binary"
	"io"
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/tidemark/tidemark/segment/internal/unhash"
)

// This file finds a single flipped bit. A header has few bits, so FindFlip tries each of them. For the
// data of a frame, package unhash runs the hash backwards.

// flipChunk is how many bytes FindFlip reads at a time.
const flipChunk = 256 << 10

// Flip is one bit of a file.
type Flip struct {
	Off  int64 // of its byte
	Mask byte  // has this bit alone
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

// FindFlips scans f up to end, and calls [Scanner.FindFlip] at each place that does not verify. found gets each flipped bit,
// and the damage that it explains. FindFlips writes nothing. The error is that of the file.
func (f *File) FindFlips(end, limit int64, found func(flip Flip, damage error)) error {
	var s Scanner
	for s.Start(f, end); ; {
		if s.Next() != StepEnd {
			continue
		}
		if stop := s.Stop(); stop.Kind == StopInvalid && !s.AtLimit() && !s.Blank() {
			flip, ok, err := s.FindFlip(limit)
			if err != nil {
				return err
			}
			if ok {
				found(flip, stop.Err)
				continue
			}
		}
		if !s.Resume() {
			return s.readError()
		}
	}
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
	own := s.own // the frame may be large, so there is only one buffer
	*s = before
	s.own = own
	s.buf, s.bufOff = nil, s.off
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
	data := d.off + FrameHeaderSize
	want := unhash.FifthWord([4]uint64{d.file.Header.Salt, uint64(d.off), uint64(d.recordLSN(head)), head}, sum)
	bit, ok, err := unhash.FindFlip(func(off, n int64) ([]byte, error) { return d.read(data+off, n) }, n, want)
	return flipAt(data+bit/8, int(bit%8)), ok, err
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
