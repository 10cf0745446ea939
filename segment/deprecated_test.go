package segment

import (
	"bytes"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestFunctionsReadWhatTheWriterWrote(t *testing.T) {
	s := every(t, 512)
	b, h, end := s.bytes(), s.w.Header(), s.sealed()
	r, size := bytes.NewReader(b), int64(len(b))

	first, err := ReadFirst(r, "x", h, size)
	require.NoError(t, err)
	require.Equal(t, LSN(10), first.Base)
	require.Equal(t, "in force", string(first.Meta))

	seal, stored, ok, err := ReadSeal(r, "x", h, first, end, size)
	require.NoError(t, err)
	require.True(t, ok)
	require.Equal(t, s.w.Next()-1, seal.Last)
	require.Equal(t, s.w.Index().AppendTo(nil), stored.AppendTo(nil))

	built, err := BuildIndex(r, "x", h, first, end)
	require.NoError(t, err)
	require.Equal(t, stored.AppendTo(nil), built.AppendTo(nil))

	for _, f := range s.records() {
		at, _, err := Locate(r, "x", h, first, end, f.LSN)
		require.NoError(t, err)
		require.Equal(t, f.End(), at)
	}
}

func TestFunctionBuildIndexReportsDamage(t *testing.T) {
	s := every(t, 8)
	b, damaged := s.bytes(), s.records()[4]
	b[damaged.Off+FrameHeaderSize] ^= 1
	_, err := BuildIndex(bytes.NewReader(b), "x", s.w.Header(), First{Base: 10}, s.sealed())
	var at *CorruptError
	require.ErrorAs(t, err, &at)
	require.Equal(t, damaged.Off, at.Offset)
}

func TestFunctionFindFlipFindsABitThatFlippedCorrects(t *testing.T) {
	s := create(t, memfs.NewMem(), header(8)).open(Pin{}, 1, "")
	group := s.w.Off()
	s.group(rec(45))
	sound, frame := s.bytes(), s.records()[0]
	for off := group; off < frame.End(); off++ {
		x, lsn := group, LSN(0)
		if off >= frame.Off {
			x, lsn = frame.Off, frame.LSN
		}
		b, mask := bytes.Clone(sound), byte(1)<<(off%8)
		b[off] ^= mask
		flip, ok, err := FindFlip(bytes.NewReader(b), s.w.Header(), x, lsn, 1<<20) // beyond the end of the file
		require.NoError(t, err)
		require.True(t, ok, "offset %d", off)
		require.Equal(t, Flip{Off: off, Mask: mask, Byte: sound[off]}, flip)
		for _, file := range [][]byte{b, sound} {
			got, err := io.ReadAll(io.NewSectionReader(Flipped{bytes.NewReader(file), flip}, 0, int64(len(file))))
			require.NoError(t, err)
			require.Equal(t, sound, got)
		}
	}

	_, ok, err := FindFlip(bytes.NewReader(sound), s.w.Header(), int64(len(sound))-8, 0, 0)
	require.NoError(t, err, "the end of the file is no error")
	require.False(t, ok)
	_, _, err = FindFlip(failing{}, s.w.Header(), frame.Off, frame.LSN, frame.End())
	require.Error(t, err)
}

func TestWriteRecordAndWriteSyncWriteOrdinaryGroups(t *testing.T) {
	faulty := memfs.NewFaulty(memfs.NewMem())
	s := create(t, faulty, header(512)).open(Pin{}, 1, "").sync()
	s.w.UseDirect()
	_, _, ok := s.w.SyncSpan(100)
	require.False(t, ok)
	require.Zero(t, s.w.Block())

	require.NoError(t, s.w.WriteRecord(recordData(1, 20_001), 4096))
	require.Less(t, s.w.Synced(), s.w.Off())
	require.NoError(t, s.w.WriteSync(s.drafts(2, []item{rec(9)}), nil, 0))
	require.Equal(t, s.w.Off(), s.w.Synced())

	want := create(t, memfs.NewMem(), header(512)).open(Pin{}, 1, "").sync().group(rec(20_001)).group(rec(9))
	require.Equal(t, want.bytes(), s.bytes())

	faulty.Set(memfs.Fault{Err: io.ErrClosedPipe})
	var failed *SyncError
	require.ErrorAs(t, s.w.WriteSync(s.drafts(3, []item{rec(9)}), nil, 0), &failed)
}
