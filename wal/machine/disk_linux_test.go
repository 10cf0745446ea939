package machine_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
)

// File systems differ in how they hold the space of the reserve, and in when they give it back.
func TestRealFileSystemsSurviveAFullDisk(t *testing.T) {
	if os.Getenv("TEST_MOUNTS") == "" {
		t.Skip("it mounts loop devices as root: set TEST_MOUNTS=1")
	}
	for system, flags := range map[string][]string{"ext4": {"-m", "0"}, "xfs": nil, "btrfs": nil} {
		t.Run(system, func(t *testing.T) {
			dir := mountNew(t, system, flags)
			m, err := machine.Open(filepath.Join(dir, "db"), newTable, nil)
			require.NoError(t, err)
			defer m.Close()
			succeeds := func(call func(context.Context, ...[]byte) ([]int, error), record string) {
				try := func() bool {
					_, err := call(t.Context(), []byte(record))
					return err == nil
				}
				if !try() {
					require.NotEqual(t, "ext4", system, "only XFS and btrfs free space late")
					require.Eventually(t, try, time.Minute, 100*time.Millisecond)
				}
			}
			for i := range 200 {
				if i == 100 {
					takeFreeSpace(t, dir)
				}
				succeeds(m.DoBatch, row(i%50, 100_000))
			}
			rows := 50
			for ; err == nil; rows++ {
				_, err = m.Do(t.Context(), []byte(row(rows, 100_000)))
			}
			require.ErrorIs(t, err, wal.ErrNoSpace)
			for key := range rows {
				succeeds(m.Shrink, strconv.Itoa(key))
			}
			succeeds(m.DoBatch, row(1, 100_000))
			require.Len(t, stateOf(t, m).Rows, 1)
		})
	}
}

func mountNew(t *testing.T, system string, flags []string) (dir string) {
	run := func(name string, args ...string) {
		out, err := exec.Command(name, args...).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	image, dir := filepath.Join(t.TempDir(), "image"), t.TempDir()
	run("truncate", "-s", "320M", image)
	run("mkfs."+system, append(flags, image)...)
	options := "loop"
	if system == "btrfs" {
		options += ",commit=1"
	}
	run("mount", "-o", options, image, dir)
	t.Cleanup(func() { run("umount", dir) })
	return dir
}

func takeFreeSpace(t *testing.T, dir string) {
	f, err := os.Create(filepath.Join(dir, "other"))
	require.NoError(t, err)
	defer f.Close()
	for off, size := int64(0), int64(16<<20); size >= 4096; {
		if syscall.Fallocate(int(f.Fd()), 0, off, size) == nil {
			off += size
		} else {
			size /= 2
		}
	}
}
