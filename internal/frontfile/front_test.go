package frontfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/crashes"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

var (
	oldFront = Front{Log: segment.LogID{1, 2}, First: 5, Oldest: 1, Newest: 3}
	newFront = Front{Log: segment.LogID{1, 2}, First: 900, Oldest: 4, Newest: 7, Trimmed: 7, Length: 5000}
)

// says returns what f says, without which of its writings it is.
func (f Front) says() Front { return f.content() }

// frontBytes returns the bytes of a FRONT that was updated from oldFront.
func frontBytes(t testing.TB) []byte {
	f := oldFront
	f.generation = 6
	older := f
	older.generation = 5
	return append(f.encode(0), older.encode(slotSize)...)
}

func resumSlots(b []byte) {
	for off := int64(0); off < Size; off += slotSize {
		slot := b[off:][:slotSize]
		binary.LittleEndian.PutUint64(slot[frtSum:], slotSum(slot, off))
	}
}

func TestFrontSurvivesDamageToOneSlot(t *testing.T) {
	b := frontBytes(t)
	f, whole, err := Decode(b, "x")
	require.NoError(t, err)
	require.True(t, whole)
	require.Equal(t, oldFront, f.says())
	for off := range b {
		b[off] ^= 1 << (off % 8)
		f, whole, err := Decode(b, "x")
		require.NoError(t, err, "%d", off)
		require.False(t, whole, "%d", off)
		require.Equal(t, oldFront, f.says())
		b[off] ^= 1 << (off % 8)
	}
}

func TestFrontWithoutAValidSlotIsCorrupt(t *testing.T) {
	b := frontBytes(t)
	b[100] ^= 1
	b[slotSize+200] ^= 1
	for _, b := range [][]byte{b, nil, make([]byte, Size), b[:slotSize], frontBytes(t)[:slotSize-1]} {
		_, _, err := Decode(b, "x")
		require.ErrorIs(t, err, segment.ErrCorrupt)
		require.NotErrorIs(t, err, segment.ErrVersion)
	}
}

// TestFrontSlotIsValidOnlyInItsPlace copies one slot over the other.
func TestFrontSlotIsValidOnlyInItsPlace(t *testing.T) {
	b := frontBytes(t)
	copy(b[slotSize:], b[:slotSize])
	f, whole, err := Decode(b, "x")
	require.NoError(t, err)
	require.False(t, whole)
	require.Equal(t, uint64(6), f.generation)
}

func TestFrontWithTheHigherGenerationCounts(t *testing.T) {
	for _, generation := range []uint64{1, 2, 7, 8, 1 << 40} {
		a, b := oldFront, newFront
		a.generation, b.generation = generation, generation+1
		buf := make([]byte, Size)
		older := int64(generation%2) * slotSize
		b.off = slotSize - older
		copy(buf[older:], a.encode(older))
		copy(buf[b.off:], b.encode(b.off))
		f, whole, err := Decode(buf, "x")
		require.NoError(t, err)
		require.True(t, whole)
		require.Equal(t, b, f)
	}
}

func TestFrontOfANewerVersionIsNotDamage(t *testing.T) {
	for _, off := range []int{frtVersion, frtVersion + 1, frtIncompat, frtIncompat + 7} {
		b := frontBytes(t)
		b[off] ^= 0x80
		b[slotSize+off] ^= 0x80
		if off >= frtIncompat {
			resumSlots(b)
		}
		_, _, err := Decode(b, "x")
		require.ErrorIs(t, err, segment.ErrVersion, "%d", off)
		require.NotErrorIs(t, err, segment.ErrCorrupt)
	}
	b := frontBytes(t)
	b[frtVersion], b[slotSize+500] = 2, 1 // one newer, one damaged
	_, _, err := Decode(b, "x")
	require.ErrorIs(t, err, segment.ErrVersion)
}

// closed is a file that cannot be read.
type closed struct{}

func (closed) ReadAt([]byte, int64) (int, error) { return 0, fs.ErrClosed }

func TestReadFrontFailsAsTheFileDoes(t *testing.T) {
	_, _, err := Read(closed{}, "x")
	require.Equal(t, fs.ErrClosed, err)
	f, _, err := Read(bytes.NewReader(append(frontBytes(t), "more"...)), "x")
	require.NoError(t, err)
	require.Equal(t, oldFront, f.says())
}

func TestCreateFrontSyncsBeforeItNames(t *testing.T) {
	fsys := memfs.NewTrace(memfs.NewMem())
	require.NoError(t, fsys.Mkdir("log"))
	fsys.Take()
	require.NoError(t, Create(fsys, "log", "log/FRONT", oldFront))
	require.Equal(t, `create FRONT.tmp
write FRONT.tmp 0+8192
sync FRONT.tmp
rename FRONT.tmp FRONT
syncdir log
close FRONT
`, fsys.Take())
}

// TestCrashLeavesNoHalfOfFront looks at each state that a crash at any call of
// Create can leave: FRONT is whole, or it is not there.
func TestCrashLeavesNoHalfOfFront(t *testing.T) {
	there := 0
	crashes.Each(t, func(fsys vfs.FS) {
		require.NoError(t, Create(fsys, "log", "log/FRONT", oldFront))
	}, func(image *memfs.Mem, done bool) {
		file, err := image.Open("log/FRONT", vfs.ReadOnly)
		if err != nil {
			require.False(t, done)
			return
		}
		f, whole, err := Read(file, "FRONT")
		require.NoError(t, err)
		require.True(t, whole)
		require.Equal(t, oldFront, f.says())
		there++
	})
	require.Positive(t, there)
}

// TestCrashInUpdateLeavesTheOldOrTheNew does so for Update, several in a row,
// and for one that is tried again after its first write failed half way.
func TestCrashInUpdateLeavesTheOldOrTheNew(t *testing.T) {
	for _, failAt := range []int{-1, 0} {
		states := []Front{oldFront} // that may be found
		seen := map[Front]int{}
		crashes.Each(t, func(crash vfs.FS) {
			require.NoError(t, Create(crash, "log", "log/FRONT", oldFront))
			faulty := memfs.NewFaulty(crash)
			f, file := openFront(t, faulty)
			states = []Front{oldFront, newFront}
			faulty.Set(memfs.Fault{Match: isWrite, At: failAt, Short: 2048, Err: syscall.ENOSPC})
			if failAt >= 0 {
				before := f
				require.True(t, vfs.IsNoSpace(f.Update(file, newFront)))
				require.Equal(t, before, f)
			}
			require.NoError(t, f.Update(file, newFront))
			require.Equal(t, newFront, f.says())
			again := newFront
			again.First++
			states = []Front{newFront, again}
			require.NoError(t, f.Update(file, again))
			states = states[1:]
		}, func(image *memfs.Mem, done bool) {
			if names, _ := image.List("log"); !slices.Contains(names, segment.FrontName) {
				return // it is being made
			}
			f, _ := openFront(t, image)
			require.Contains(t, states, f.says())
			seen[f.says()]++
		})
		require.Len(t, seen, 3)
	}
}

// TestFailedUpdateSaysWhetherTheOldOneCounts fails each call of Update, and its writes
// in the middle too: all but the last byte may be the new slot.
func TestFailedUpdateSaysWhetherTheOldOneCounts(t *testing.T) {
	for i := range 9 {
		at, short := i/3, []int{0, 512, slotSize - 1}[i%3]
		faulty := memfs.NewFaulty(memfs.NewMem())
		require.NoError(t, faulty.Mkdir("log"))
		require.NoError(t, Create(faulty, "log", "log/FRONT", oldFront))
		f, file := openFront(t, faulty)
		before := f
		faulty.Set(memfs.Fault{Match: isChange, At: at, Short: short})
		err := f.Update(file, newFront)
		require.ErrorIs(t, err, syscall.EIO)
		require.Equal(t, before, f)
		var unknown *segment.SyncError
		require.Equal(t, at > 0 || short > 0, errors.As(err, &unknown), "call %d, %d bytes", at, short)
		if at == 0 && short == 0 {
			now, _ := openFront(t, faulty)
			require.Equal(t, before.content(), now.content())
		}
	}
}

// TestUpdateWithSpaceForOneSlot succeeds, as that one counts, and the next one writes both.
func TestUpdateWithSpaceForOneSlot(t *testing.T) {
	faulty := memfs.NewFaulty(memfs.NewMem())
	require.NoError(t, faulty.Mkdir("log"))
	require.NoError(t, Create(faulty, "log", "log/FRONT", oldFront))
	f, file := openFront(t, faulty)
	for range 3 {
		faulty.Set(memfs.Fault{Match: isWrite, At: 1, Err: syscall.ENOSPC})
		require.NoError(t, f.Update(file, newFront))
		now, _ := openFront(t, faulty)
		require.Equal(t, newFront.content(), now.content())
		require.False(t, now.Settled())
		require.Equal(t, now, f)
		faulty.Clear()
		require.NoError(t, f.Update(file, oldFront))
		now, _ = openFront(t, faulty)
		require.Equal(t, oldFront.content(), now.content())
		require.True(t, now.Settled())
	}
}

// TestFrontAsksAgainForItsSpaceAfterAnyError: if the file had no descriptor at the moment when
// there was space, the next update on a full disk would find none.
func TestFrontAsksAgainForItsSpaceAfterAnyError(t *testing.T) {
	mem := memfs.NewMem()
	mem.CopyOnWrite()
	require.NoError(t, mem.Mkdir("log"))
	require.NoError(t, Create(mem, "log", "log/FRONT", oldFront))
	f, file := openFront(t, mem)
	require.NoError(t, f.stock(file))
	for range 3 {
		mem.SetLimit(mem.Used())
		require.True(t, vfs.IsFull(f.Update(file, newFront)))
		require.True(t, f.Yield(file))
		require.NoError(t, f.Update(file, newFront))
		mem.SetLimit(0)
		require.NoError(t, f.Restock(spareless{file}))
		require.NoError(t, f.Restock(file))
	}
}

// spareless is a file that has no descriptor when spare space is asked for.
type spareless struct{ vfs.File }

func (spareless) Spare(int64) error { return syscall.EMFILE }

func openFront(t testing.TB, fsys vfs.FS) (Front, vfs.File) {
	t.Helper()
	file, err := fsys.Open("log/FRONT", vfs.ReadWrite)
	require.NoError(t, err)
	f, _, err := Read(file, "FRONT")
	require.NoError(t, err)
	return f, file
}

func isWrite(c vfs.Call) bool  { return c.Op == vfs.WriteAt }
func isChange(c vfs.Call) bool { return c.Op.Mutates() }

// TestFrontIsSettledWhenBothSlotsSayTheSame stops an Update between its slots.
func TestFrontIsSettledWhenBothSlotsSayTheSame(t *testing.T) {
	faulty := memfs.NewFaulty(memfs.NewMem())
	require.NoError(t, faulty.Mkdir("log"))
	require.NoError(t, Create(faulty, "log", "log/FRONT", oldFront))
	f, file := openFront(t, faulty)
	require.True(t, f.Settled())
	faulty.Set(memfs.Fault{Match: isChange, At: 1, Sticky: true})
	require.Error(t, f.Update(file, newFront))
	faulty.Clear()
	f, file = openFront(t, faulty)
	require.False(t, f.Settled())
	require.Equal(t, newFront.says(), f.says())
	off, end := f.Slot()
	require.Equal(t, []int64{0, slotSize}, []int64{off, end}, "the one that was synced last is written first")
	require.NoError(t, f.Update(file, newFront))
	f, _ = openFront(t, faulty)
	require.True(t, f.Settled())
	b := frontBytes(t)
	b[70]++
	f, _, err := Decode(b, "x")
	require.NoError(t, err)
	require.False(t, f.Settled())
}

// TestFrontWithAnotherNameIsNotWritten takes the power away at each call: there is always a
// FRONT, and the other name always has what it had.
func TestFrontWithAnotherNameIsNotWritten(t *testing.T) {
	linked, seen := false, map[Front]int{}
	crashes.Each(t, func(crash vfs.FS) {
		linked = false
		require.NoError(t, Create(crash, "log", "log/FRONT", oldFront))
		require.NoError(t, crash.Link("log/FRONT", "log/backup"))
		require.NoError(t, crash.SyncDir("log"))
		linked = true
		f, file := openFront(t, crash)
		require.NoError(t, file.Close())
		file, err := Open(crash, "log", "log/FRONT", &f)
		require.NoError(t, err)
		require.NoError(t, f.Update(file, newFront))
	}, func(image *memfs.Mem, done bool) {
		if !linked {
			return
		}
		f, _ := openFront(t, image)
		require.Contains(t, []Front{oldFront, newFront}, f.says())
		seen[f.says()]++
		require.NoError(t, image.Rename("log/backup", "log/FRONT"))
		f, _ = openFront(t, image)
		require.Equal(t, oldFront, f.says(), "the other name")
		require.True(t, f.Settled())
	})
	require.Len(t, seen, 2)
}
