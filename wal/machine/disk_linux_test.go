package machine_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/queue"
)

// File systems differ in how they hold the space of the reserve, and in when they give it back.
func TestRealFileSystemsSurviveAFullDisk(t *testing.T) {
	for _, system := range []string{"ext4", "xfs", "btrfs", "overlay-xfs"} {
		t.Run(system, func(t *testing.T) {
			dir := mountNew(t, system)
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

func TestRealFileSystemsTakeNoHiddenSpace(t *testing.T) {
	for _, system := range []string{"btrfs", "overlay-btrfs"} {
		t.Run(system, func(t *testing.T) {
			dir := mountNew(t, system)
			before := freeSpace(t, dir)
			db := filepath.Join(dir, "db")
			m, err := machine.Open(db, newTable, nil)
			require.NoError(t, err)
			for key := range 10 {
				do(t, m, row(key, 4000), row(-1, 2<<20), "-1")
				require.NoError(t, m.Save(t.Context()))
			}
			require.NoError(t, m.Close())
			require.Less(t, before-freeSpace(t, dir), int64(2<<20), "after saves")
			for range 30 {
				m, err := machine.Open(db, newTable, nil)
				require.NoError(t, err)
				do(t, m, "a=1")
				require.NoError(t, m.Close())
			}
			require.Less(t, before-freeSpace(t, dir), int64(2<<20), "after short runs")
		})
	}
}

// The reserve and the segments grow in this way.
func TestRealFileSystemsGrowAFileThatIsLargerThanTheFreeSpace(t *testing.T) {
	for _, system := range []string{"xfs", "overlay-xfs"} {
		t.Run(system, func(t *testing.T) {
			dir := mountNew(t, system)
			size := freeSpace(t, dir) * 2 / 3
			m, err := machine.Open(filepath.Join(dir, "db"), newTable, &machine.Options{Reserve: size * 4 / 5})
			require.NoError(t, err)
			do(t, m, row(1, 5000), row(2, 50_000))
			require.NoError(t, m.Close())

			f, err := vfs.OS().Open(filepath.Join(dir, "db", "RESERVE"), vfs.ReadWrite)
			require.NoError(t, err)
			defer f.Close()
			require.NoError(t, f.Allocate(size+1<<20))
		})
	}
}

func TestRealFileSystemsGiveACopiedQueueItsOwnReserve(t *testing.T) {
	for system, how := range map[string]string{"ext4": "--sparse=always", "xfs": "--reflink=always", "btrfs": "--reflink=always"} {
		t.Run(system, func(t *testing.T) {
			dir := mountNew(t, system)
			visit := func(name string) {
				q, err := queue.Open(filepath.Join(dir, name), nil)
				require.NoError(t, err)
				require.NoError(t, q.Close())
			}
			visit("old")
			command(t, "cp", "-a", how, filepath.Join(dir, "old"), filepath.Join(dir, "copy"))
			visit("copy")
			path := filepath.Join(dir, "copy", "RESERVE")
			info, err := os.Stat(path)
			require.NoError(t, err)
			before := freeSpace(t, dir)
			require.NoError(t, os.Truncate(path, 0))
			require.GreaterOrEqual(t, freeSpace(t, dir)-before, info.Size())
		})
	}
}

func TestRealFileSystemsLetAStoreLoadOnAFullDisk(t *testing.T) {
	for _, system := range []string{"ext4", "xfs", "btrfs"} {
		t.Run(system, func(t *testing.T) {
			dir := mountNew(t, system)
			db, rows := filepath.Join(dir, "db"), filepath.Join(dir, "rows")
			m, err := machine.OpenStore(db, &heap{fs: files.OS(), path: rows}, nil)
			require.NoError(t, err)
			_, err = m.Do(t.Context(), make([]byte, 4<<20))
			require.NoError(t, err)
			require.NoError(t, m.Close())
			require.NoError(t, os.Truncate(rows, 0))
			command(t, "sync", "-f", dir)
			takeFreeSpace(t, dir)
			m, err = machine.OpenStore(db, &heap{fs: files.OS(), path: rows}, nil)
			require.NoError(t, err)
			require.NoError(t, m.Close())
		})
	}
}

func command(t *testing.T, name string, args ...string) {
	out, err := exec.Command(name, args...).CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// mountNew returns an empty file system. With the prefix "overlay-", an overlay lies on it, as in a container.
func mountNew(t *testing.T, system string) (dir string) {
	if os.Getenv("TEST_MOUNTS") == "" {
		t.Skip("it mounts loop devices as root: set TEST_MOUNTS=1")
	}
	if below, ok := strings.CutPrefix(system, "overlay-"); ok {
		return mountOverlay(t, mountNew(t, below))
	}
	image, dir := filepath.Join(t.TempDir(), "image"), t.TempDir()
	command(t, "truncate", "-s", "320M", image)
	flags, options := []string{image}, "loop"
	switch system {
	case "ext4":
		flags = []string{"-m", "0", image}
	case "btrfs":
		options += ",commit=1"
	}
	command(t, "mkfs."+system, flags...)
	command(t, "mount", "-o", options, image, dir)
	t.Cleanup(func() { command(t, "umount", dir) })
	return dir
}

func mountOverlay(t *testing.T, below string) (dir string) {
	var options []string
	for _, layer := range []string{"lowerdir", "upperdir", "workdir"} {
		path := filepath.Join(below, layer)
		require.NoError(t, os.Mkdir(path, 0o700))
		options = append(options, layer+"="+path)
	}
	dir = t.TempDir()
	command(t, "mount", "-t", "overlay", "-o", strings.Join(options, ","), "overlay", dir)
	t.Cleanup(func() { command(t, "umount", dir) })
	return dir
}

// freeSpace returns the free bytes, once the file system has given back all that it can.
func freeSpace(t *testing.T, dir string) int64 {
	command(t, "sync", "-f", dir)
	space, err := vfs.SpaceOf(vfs.OS(), dir)
	require.NoError(t, err)
	return space.Free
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
