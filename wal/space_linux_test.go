package wal

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// TestSpaceOfATruncationIsThereAtOnce fills a small ext4 of its own, and appends right after
// each TruncateFront.
func TestSpaceOfATruncationIsThereAtOnce(t *testing.T) {
	t.Parallel()
	need.Root(t)
	need.Programs(t, "umount")
	dir := t.TempDir()
	image, mount := filepath.Join(dir, "image"), filepath.Join(dir, "mount")
	require.NoError(t, os.WriteFile(image, nil, 0o600))
	require.NoError(t, os.Truncate(image, 12<<20))
	require.NoError(t, os.Mkdir(mount, 0o700))
	need.Command(t, "mkfs.ext4", "-q", "-F", image)
	need.Command(t, "mount", "-o", "loop", image, mount)
	defer func() { _ = exec.Command("umount", mount).Run() }()
	for _, policy := range sample(t, 2, []SyncPolicy{SyncNone, SyncAlways}) {
		l, err := Open(filepath.Join(mount, "log"), &Options{SegmentSize: 1 << 20, Sync: policy})
		require.NoError(t, err)
		record := make([]byte, 50_000)
		for range scale.Pick(t, 2, 3, 3, 3) {
			for err == nil {
				_, err = l.Append(record)
			}
			require.ErrorIs(t, err, ErrNoSpace)
			require.NoError(t, l.TruncateFront(l.LastLSN()))
			_, err = l.Append(record)
			require.False(t, errors.Is(err, ErrNoSpace), "the space of %s is not there: %v", l.dir, err)
			require.NoError(t, err)
		}
		require.NoError(t, l.Close())
		require.NoError(t, os.RemoveAll(filepath.Join(mount, "log")))
	}
}

// sparseReady returns a closed log whose ready segment has lost its space, as after cp --sparse=always.
func sparseReady(t *testing.T) (l *testLog, ready string) {
	l = openAt(t, t.TempDir(), Options{KeepReady: true}).append("one")
	l.close()
	ready = segment.Path(l.dir, 2)
	file, err := vfs.OS().Open(ready, vfs.ReadWrite)
	require.NoError(t, err)
	defer file.Close()
	if !file.InPlace() { // elsewhere the log reuses no file, and few blocks need not mean holes
		t.Skip("NOT TESTED: the temporary directory is neither on ext4 nor on XFS")
	}
	require.False(t, first(file.Stat()).Sparse)
	require.NoError(t, file.Clear(segment.HeaderSize))
	return l, ready
}

func TestOpenOfASparseCopyReservesItsSegment(t *testing.T) {
	l, ready := sparseReady(t)
	l.openAgain().append("two").has("one", "two")
	var st syscall.Stat_t
	require.NoError(t, syscall.Stat(ready, &st))
	require.GreaterOrEqual(t, st.Blocks*512, st.Size, "the segment has holes")
}

func TestSparseFileIsNotReused(t *testing.T) {
	_, path := sparseReady(t)
	spare, err := segment.SetAside(vfs.OS(), path, 0, 1<<20)
	require.NoError(t, err)
	require.Empty(t, spare)
}
