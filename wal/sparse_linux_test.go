package wal

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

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
