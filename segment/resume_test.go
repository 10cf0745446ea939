package segment

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// rescued returns copies of all frames that a scan of b finds which resumes after each damage.
func rescued(b []byte, h Header) (frames []Frame, sc *Scanner) {
	sc = new(Scanner)
	sc.Start(fileOf(bytes.NewReader(b), "x", h), int64(len(b)))
	for {
		switch sc.Next() {
		case StepFrame:
			f := *sc.Frame()
			f.Data = bytes.Clone(f.Data)
			frames = append(frames, f)
		case StepEnd:
			if !sc.Resume() {
				return frames, sc
			}
		}
	}
}

// whole returns the frames of s that b still has, unchanged.
func (s *seg) whole(b []byte) (list []Frame) {
	before := s.bytes()
	for _, f := range s.frames {
		if end := min(f.End(), int64(len(b))); end == f.End() && bytes.Equal(before[f.Off:end], b[f.Off:end]) {
			list = append(list, f)
		}
	}
	return list
}

func requireFrames(t testing.TB, want, got []Frame, where string) {
	for i := range max(len(want), len(got)) {
		if i >= len(want) || i >= len(got) || !same(want[i], got[i]) {
			require.Equal(t, describeFrames(want), describeFrames(got), where)
			t.Fatal(where, "data differs")
		}
	}
}

func describeFrames(frames []Frame) (list []string) {
	for _, f := range frames {
		list = append(list, fmt.Sprintf("%d: type %d, LSN %d, more %v, %d bytes", f.Off, f.Type, f.LSN, f.More, len(f.Data)))
	}
	return list
}

func TestNoDamageHidesAnotherFrame(t *testing.T) {
	for _, unit := range []int64{8, 512} {
		s := every(t, unit)
		sound, h := s.bytes(), s.w.Header()
		for off := HeaderSize; off < len(sound); off += scale.Pick(t, 23, 5, 5, 5) {
			for _, size := range []int{1, 8, 64, 512, 1500} {
				b := bytes.Clone(sound)
				for i := range b[off:min(off+size, len(b))] {
					b[off+i] ^= 0x55
				}
				got, _ := rescued(b, h)
				requireFrames(t, s.whole(b), got, fmt.Sprintf("%d bytes at %d, unit %d", size, off, unit))
				clear(b[off:min(off+size, len(b))])
				got, _ = rescued(b, h)
				requireFrames(t, s.whole(b), got, fmt.Sprintf("%d zeros at %d, unit %d", size, off, unit))
			}
		}
	}
}

// Two damages may leave a frame without any header that says which LSNs it can have. Then only the
// number of frames that fit before it does.
func TestSeveralDamagesHideNoOtherFrame(t *testing.T) {
	s := every(t, 8)
	sound, h := s.bytes(), s.w.Header()
	for seed := range uint64(3000) {
		r := rand.New(rand.NewPCG(seed, 0))
		b := bytes.Clone(sound)
		for range 2 + r.IntN(3) {
			off := HeaderSize + r.IntN(len(b)-HeaderSize)
			clear(b[off:min(len(b), off+1+r.IntN(300))])
		}
		got, _ := rescued(b, h)
		requireFrames(t, s.whole(b), got, fmt.Sprint("seed ", seed))
	}
}

// A record may have bytes that look like the headers of frames, each as long as the rest of it.
func TestBytesThatLookLikeFramesTakeNoLongTime(t *testing.T) {
	data := make([]byte, 1<<20)
	for at := 0; at+FrameHeaderSize <= len(data); at += FrameHeaderSize {
		binary.LittleEndian.PutUint32(data[at:], uint32(len(data)-at-FrameHeaderSize))
		data[at+frmType] = byte(TypeRecord)
	}
	s := create(t, memfs.NewMem(), header(8)).open(Pin{}, 1, "")
	drafts := AppendDraft(drafts(), TypeRecord, false, data)
	require.NoError(t, s.w.Write(AppendDraft(drafts, TypeRecord, false, []byte("after"))))
	b := s.bytes()
	b[s.w.Off()-int64(len(data))] ^= 1
	got, sc := rescued(b, s.w.Header())
	require.Len(t, got, 2) // the opening is the first
	require.Equal(t, "after", string(got[1].Data))
	require.Less(t, sc.search.spent, (searchEffort+2)*int64(len(b)))
}

// The search for the LSN of a record must not go on at 0 after the highest LSN.
func TestSearchEndsAtTheHighestLSN(t *testing.T) {
	s := create(t, memfs.NewMem(), header(8)).open(Pin{}, 1, "")
	off := s.w.Off()
	require.NoError(t, s.w.Write(AppendDraft(drafts(), TypeRecord, false, []byte("record"))))
	b := s.bytes()[:s.w.Off()]
	clear(b[HeaderSize : off+GroupHeaderSize])
	for below := range LSN(64) {
		var sc Scanner
		sc.Start(fileOf(bytes.NewReader(b), "x", s.w.Header()), int64(len(b)))
		sc.Between(math.MaxUint64-below, 0)
		require.Equal(t, StepEnd, sc.Next())
		require.False(t, sc.Resume(), "the record has LSN 1")
	}
}
