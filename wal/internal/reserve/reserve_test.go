package reserve_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
	"github.com/tidemark/tidemark/wal/internal/reserve"
	"github.com/tidemark/tidemark/wal/waltest"
)

// btrfs has one file. It keeps each allocation until the file has none of its bytes.
type btrfs struct {
	vfs.FS
	extents []extent
	sparse  bool
}

type extent struct{ off, size int64 }

func (b *btrfs) taken() (bytes int64) {
	for _, e := range b.extents {
		bytes += e.size
	}
	return bytes
}

func (b *btrfs) Create(name string) (vfs.File, error) {
	f, err := b.FS.Create(name)
	return btrfsFile{f, b}, err
}

func (b *btrfs) Open(name string, mode vfs.Mode) (vfs.File, error) {
	f, err := b.FS.Open(name, mode)
	return btrfsFile{f, b}, err
}

type btrfsFile struct {
	vfs.File
	fs *btrfs
}

func (btrfsFile) InPlace() bool { return false }

func (f btrfsFile) Stat() (vfs.Info, error) {
	info, err := f.File.Stat()
	info.Sparse = f.fs.sparse
	return info, err
}

func (f btrfsFile) Spare(size int64) error {
	info, err := f.Stat()
	f.fs.extents = append(f.fs.extents, extent{info.Size, size})
	return err
}

func (f btrfsFile) Truncate(size int64) error {
	f.fs.extents = slices.DeleteFunc(f.fs.extents, func(e extent) bool { return e.off >= size })
	return f.File.Truncate(size)
}

// site is a log whose reserve lies on btrfs.
type site struct {
	*btrfs
	disk *waltest.Disk
	log  inner.Log
}

func newSite(t *testing.T) *site {
	disk := waltest.New(4096)
	l, err := wal.Open("db", &wal.Options{FS: disk.FS()})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	s := &site{disk: disk, log: *inner.Of(l)}
	s.btrfs = &btrfs{FS: s.log.FS}
	s.log.FS = s.btrfs
	disk.SetLimit(64 << 20)
	return s
}

func (s *site) open() *reserve.File { return reserve.New(&s.log) }

func TestSizeShowsTheSpaceOnBtrfs(t *testing.T) {
	s := newSite(t)
	r := s.open()
	random := rand.New(rand.NewPCG(1, 1))
	for range 100 {
		size := random.Int64N(1 << random.IntN(24))
		if random.IntN(2) == 0 {
			require.NoError(t, r.Resize(size))
			require.GreaterOrEqual(t, r.Size(), size)
		} else {
			r.TakeAllBut(0, size)
			require.LessOrEqual(t, r.Size(), size)
		}
		require.InDelta(t, size, r.Size(), float64(max(64<<10, size/32)))
		require.Equal(t, r.Size(), s.taken())
	}
}

func TestSparseCopyHoldsNothing(t *testing.T) {
	s := newSite(t)
	require.NoError(t, s.open().Resize(1<<20))
	require.EqualValues(t, 1<<20, s.open().Size())
	s.sparse = true
	require.Zero(t, s.open().Size())
}

func TestFillReplacesSharedBlocksIfTheDiskHasRoom(t *testing.T) {
	s := newSite(t)
	require.NoError(t, s.open().Resize(1<<20))
	s.extents = nil // a copy shares them

	s.disk.SetLimit(s.disk.Used())
	r := s.open()
	require.NoError(t, r.Fill(1<<20))
	require.EqualValues(t, 1<<20, r.Size())
	require.Zero(t, s.taken())

	s.disk.SetLimit(64 << 20)
	require.NoError(t, r.Fill(1<<20))
	require.EqualValues(t, 1<<20, s.taken())
}
