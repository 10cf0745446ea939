package segment

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment/internal/unhash"
)

// toggle flips a bit of b.
func (f Flip) toggle(b []byte) { b[f.Off] ^= f.Mask }

// stopped returns a scan of b that has ended at damage.
func stopped(t testing.TB, r io.ReaderAt, h Header, size int64) *Scanner {
	t.Helper()
	sc := new(Scanner)
	sc.Start(fileOf(r, "x", h), size)
	for sc.Next() != StepEnd {
	}
	require.Equal(t, StopInvalid, sc.Stop().Kind)
	return sc
}

func TestEveryFlippedBitIsFoundAndTheScanContinues(t *testing.T) {
	for _, unit := range []int64{8, 64} {
		s := every(t, unit)
		b, h, end := s.bytes(), s.w.Header(), s.w.Off()
		for off := int64(HeaderSize); off < end; off += scale.Pick[int64](t, 3, 1, 1, 1) {
			if s.hit(off).dull(off) {
				continue
			}
			want := Flip{Off: off, Mask: 1 << (off * 5 % 8)}
			want.toggle(b)
			sc := stopped(t, bytes.NewReader(b), h, end)
			got, ok, err := sc.FindFlip(MaxData)
			require.NoError(t, err)
			require.True(t, ok, "unit %d: %+v: %v", unit, want, sc.Stop())
			require.Equal(t, want, got)
			n, wrong := compare(sc, s.frames[s.hit(off).frames:])
			require.Empty(t, wrong)
			require.Equal(t, len(s.frames), s.hit(off).frames+n)
			require.Equal(t, Stop{Kind: StopLimit, Off: end}, sc.Stop())
			want.toggle(b)
		}
	}
}

func TestFlippedBitsOfSeveralFramesAreFoundInOneScan(t *testing.T) {
	s := every(t, 8)
	b, end := s.bytes(), s.w.Off()
	var want, got []Flip
	for _, p := range s.pieces {
		want = append(want, Flip{Off: p.off + 2, Mask: 4})
		want[len(want)-1].toggle(b)
	}
	sc := stopped(t, bytes.NewReader(b), s.w.Header(), end)
	for !sc.AtLimit() {
		f, ok, err := sc.FindFlip(MaxData)
		require.NoError(t, err)
		require.True(t, ok, "%v", sc.Stop())
		got = append(got, f)
		for sc.Next() != StepEnd {
		}
	}
	require.Equal(t, want, got)
}

// frameOf returns a segment whose last group has one record with the data, and that record.
func frameOf(t testing.TB, data []byte) (s *seg, f Frame) {
	t.Helper()
	s = create(t, memfs.NewMem(), header(8))
	s.open(Pin{}, 1, "")
	f = Frame{Off: s.w.Off() + GroupHeaderSize, Type: TypeRecord, LSN: 1, Data: data}
	require.NoError(t, s.w.Write(AppendDraft(drafts(), TypeRecord, false, data)))
	return s, f
}

func TestFlippedBitIsFoundInFramesOfAllSizes(t *testing.T) {
	sizes := []int{127, 128, 129, 1000, 4 << 10}
	for n := range 101 {
		sizes = append(sizes, n)
	}
	for _, n := range sizes {
		s, f := frameOf(t, recordData(1, n))
		b, end := s.bytes(), s.w.Off()
		for off := f.Off; off < end; off += 1 + int64(n)/128*7 {
			want := Flip{Off: off, Mask: 1 << ((off + int64(n)) % 8)}
			want.toggle(b)
			got, ok, err := stopped(t, bytes.NewReader(b), s.w.Header(), end).FindFlip(MaxData)
			require.NoError(t, err)
			require.True(t, ok, "%d bytes: %+v", n, want)
			require.Equal(t, want, got)
			want.toggle(b)
		}
	}
}

func TestTwoFlippedBitsAreNotFound(t *testing.T) {
	s := every(t, 8)
	b, end := s.bytes(), s.w.Off()
	for _, p := range s.pieces {
		for off := p.off; off < p.end; off += 3 {
			first, second := Flip{Off: off, Mask: 1 << (off % 8)}, Flip{Off: p.off + (off-p.off)*7%(p.end-p.off), Mask: 1 << ((off + 1) % 8)}
			first.toggle(b)
			second.toggle(b)
			sc := stopped(t, bytes.NewReader(b), s.w.Header(), end)
			before, blank := sc.Stop(), sc.Blank()
			got, ok, err := sc.FindFlip(MaxData)
			require.NoError(t, err)
			require.False(t, ok, "%+v and %+v: %+v", first, second, got)
			require.Equal(t, StepEnd, sc.Next())
			require.Equal(t, before, sc.Stop())
			require.Equal(t, blank, sc.Blank())
			first.toggle(b)
			second.toggle(b)
		}
	}
}

// counting counts the bytes that are read.
type counting struct {
	io.ReaderAt
	n int64
}

func (c *counting) ReadAt(b []byte, off int64) (int, error) {
	n, err := c.ReaderAt.ReadAt(b, off)
	c.n += int64(n)
	return n, err
}

// early returns n bytes of data with which the search for the end of a lane takes less than a second.
// With most data it takes up to a minute.
func early(n, lane int) []byte {
	data, last := recordData(1, n), n&^31-32
	const prime1, prime2 = 0x9e3779b185ebca87, 0xc2b2ae3d27d4eb4f // of XXH64
	step := func(v, word uint64) uint64 { return bits.RotateLeft64(v+word*prime2, 31) * prime1 }
	v := [4]uint64{(prime1 + prime2) % (1 << 64), prime2, 0, 1<<64 - prime1}[lane]
	for at := 8 * lane; at < last; at += 32 {
		v = step(v, binary.LittleEndian.Uint64(data[at:]))
	}
	for word := uint64(0); ; word++ {
		if end := step(v, word); end*prime2>>53 == 1 { // that is its second part
			binary.LittleEndian.PutUint64(data[last+8*lane:], word)
			return data
		}
	}
}

func TestFlippedBitInLargeFrameIsFoundInLinearTimeAndLittleMemory(t *testing.T) {
	sizes := []int{unhash.MaxTrial + 1, 1<<20 + 13}
	if scale.Of(t) >= scale.CI {
		sizes = append(sizes, 64<<20)
	}
	for _, n := range sizes {
		for lane := range 4 {
			if n > 1<<20 && lane < scale.Pick(t, 3, 0, 0, 0) {
				continue
			}
			data := early(n, lane)
			s, f := frameOf(t, data)
			b, end := s.bytes(), s.w.Off()
			want := Flip{Off: f.Off + FrameHeaderSize + int64(n/5&^31+8*lane+5), Mask: 1 << lane}
			want.toggle(b)
			r := &counting{ReaderAt: bytes.NewReader(b)}
			sc := stopped(t, r, s.w.Header(), end)
			r.n = 0
			var got Flip
			var ok bool
			var err error
			used := allocated(func() { got, ok, err = sc.FindFlip(MaxData) })
			require.NoError(t, err)
			require.True(t, ok, "%d bytes: %+v", n, want)
			require.Equal(t, want, got)
			require.Less(t, r.n, int64(10*n))
			require.Less(t, used, int64(1<<20))
			require.Equal(t, StepFrame, sc.Next())
			require.True(t, bytes.Equal(data, sc.Frame().Data))
		}
	}
}

func TestFlippedBitIsFoundWhereTheScanBegan(t *testing.T) {
	s := every(t, 8)
	b, end := s.bytes(), s.w.Off()
	for _, f := range s.records() {
		for off := f.Off; off < f.End(); off++ {
			want := Flip{Off: off, Mask: 1 << (off % 8)}
			want.toggle(b)
			var sc Scanner
			sc.StartAt(fileOf(bytes.NewReader(b), "x", s.w.Header()), end, f.Off, f.LSN, 0)
			require.Equal(t, StepEnd, sc.Next())
			got, ok, err := sc.FindFlip(MaxData)
			require.NoError(t, err)
			require.True(t, ok, "%+v", want)
			require.Equal(t, want, got)
			want.toggle(b)
		}
	}
}

func TestLargerFramesAreLeftOut(t *testing.T) {
	s, f := frameOf(t, recordData(1, 1000))
	b := s.bytes()
	b[f.Off+500] ^= 1
	for most, want := range map[int64]bool{999: false, 1000: true} {
		_, ok, err := stopped(t, bytes.NewReader(b), s.w.Header(), s.w.Off()).FindFlip(most)
		require.NoError(t, err)
		require.Equal(t, want, ok)
	}
}

// ending is a file that returns an error after some reads.
type ending struct {
	io.ReaderAt
	left int
}

var errEnding = errors.New("no more")

func (e *ending) ReadAt(b []byte, off int64) (int, error) {
	if e.left--; e.left < 0 {
		return 0, errEnding
	}
	return e.ReaderAt.ReadAt(b, off)
}

func TestErrorOfTheFileEndsTheSearch(t *testing.T) {
	s, f := frameOf(t, recordData(1, unhash.MaxTrial+1))
	b := s.bytes()
	b[f.Off+500] ^= 3 // two bits: the search would take a minute
	for left := range 12 {
		r := &ending{bytes.NewReader(b), 1 << 30}
		sc := stopped(t, r, s.w.Header(), s.w.Off())
		r.left = left
		_, ok, err := sc.FindFlip(MaxData)
		require.False(t, ok)
		require.ErrorIs(t, err, errEnding)
	}
}

func TestScanStaysAsItWasAfterAnErrorOfTheFile(t *testing.T) {
	s, f := frameOf(t, recordData(1, 100))
	b := s.bytes()
	b[f.Off+50] ^= 1
	for left, found := 0, false; !found; left++ {
		r := &ending{bytes.NewReader(b), 1 << 30}
		sc := stopped(t, r, s.w.Header(), s.w.Off())
		before := sc.Stop()
		r.left = left
		_, ok, err := sc.FindFlip(MaxData)
		if found = ok; !found {
			require.ErrorIs(t, err, errEnding)
			require.Equal(t, StepEnd, sc.Next())
			require.Equal(t, before, sc.Stop())
		}
	}
}

func BenchmarkFindFlip(b *testing.B) {
	for _, n := range []int{100, 4 << 10, 32 << 10, 16 << 20} {
		b.Run(fmt.Sprint(n, " bytes"), func(b *testing.B) {
			s, f := frameOf(b, early(n, 0))
			file, end := s.bytes(), s.w.Off()
			file[f.Off+FrameHeaderSize+int64(n/2&^31)] ^= 1
			b.SetBytes(int64(n))
			for b.Loop() {
				b.StopTimer()
				sc := stopped(b, bytes.NewReader(file), s.w.Header(), end)
				b.StartTimer()
				_, ok, err := sc.FindFlip(MaxData)
				require.NoError(b, err)
				require.True(b, ok)
			}
		})
	}
}
