package wal

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/testkit/scale"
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
