package thindisk

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"testing"

	"github.com/tidemark/tidemark/internal/testkit/need"
)

// size is that of the device, in bytes. mkfs.xfs makes no file system below 300 MiB.
const size = 320 << 20

// Disk is a mounted file system on a thin device.
type Disk struct {
	Dir string // where it is mounted

	t      *testing.T
	image  string // the device: a sparse file in the pool, which is a tmpfs
	filler string // takes the rest of the pool
}

// Each runs a subtest on a new ext4, and one on a new XFS. It skips the test unless it is the night.
func Each(t *testing.T, test func(*testing.T, *Disk)) {
	need.Night(t, "it mounts file systems, and fails their writes")
	need.Root(t)
	need.Programs(t, "mkfs.ext4", "mkfs.xfs", "filefrag", "fstrim")
	t.Run("ext4", func(t *testing.T) { test(t, mount(t, "mkfs.ext4", "-q", "-b", "4096", "-E", "lazy_itable_init=0")) })
	t.Run("xfs", func(t *testing.T) { test(t, mount(t, "mkfs.xfs", "-q")) })
}

func mount(t *testing.T, mkfs ...string) *Disk {
	pool := t.TempDir()
	d := &Disk{Dir: t.TempDir(), t: t, image: filepath.Join(pool, "image"), filler: filepath.Join(pool, "filler")}
	need.Command(t, "mount", "-t", "tmpfs", "-o", "huge=never,size="+strconv.Itoa(size), "pool", pool)
	t.Cleanup(func() { d.run("umount", "--lazy", pool) })
	d.run("truncate", "--size", strconv.Itoa(size), d.image)
	d.run(append(mkfs, d.image)...)
	d.run("mount", "-o", "loop", d.image, d.Dir)
	t.Cleanup(func() { d.run("umount", "--lazy", d.Dir) })

	// Only free blocks go back to the pool. So the journal and the inodes of the file system never fail.
	d.provide(0, size)
	d.run("fstrim", d.Dir)
	return d
}

// extent matches a line of filefrag -e, with the first block on the device and the number of blocks.
var extent = regexp.MustCompile(`(?m)^\s*\d+:\s*\d+\.\.\s*\d+:\s*(\d+)\.\.\s*\d+:\s*(\d+):`)

// Provide takes all blocks of these files from the pool now, so that no write to them fails.
func (d *Disk) Provide(files ...string) {
	for _, match := range extent.FindAllStringSubmatch(d.run(append([]string{"filefrag", "-e", "-b1024"}, files...)...), -1) {
		first, err1 := strconv.ParseInt(match[1], 10, 64)
		blocks, err2 := strconv.ParseInt(match[2], 10, 64)
		d.must(errors.Join(err1, err2))
		d.provide(first<<10, blocks<<10)
	}
}

func (d *Disk) provide(off, size int64) {
	d.run("fallocate", "--offset", strconv.FormatInt(off, 10), "--length", strconv.FormatInt(size, 10), d.image)
}

// Fail fills the pool. Everything that was written before is on the device.
func (d *Disk) Fail() {
	d.run("sync", "--file-system", d.Dir)
	f, err := os.Create(d.filler)
	d.must(err)
	defer f.Close()
	piece := make([]byte, 1<<20)
	for err == nil {
		_, err = f.Write(piece)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		d.must(err)
	}
}

// Heal gives the pool its space back.
func (d *Disk) Heal() { d.must(os.Remove(d.filler)) }

// Restart does what an orderly restart of the machine does: the page cache is gone, and files read as the device has them.
func (d *Disk) Restart() {
	d.run("umount", d.Dir)
	d.run("mount", "-o", "loop", d.image, d.Dir)
}

func (d *Disk) run(command ...string) string {
	d.t.Helper()
	out, err := exec.Command(command[0], command[1:]...).CombinedOutput()
	if err != nil {
		d.t.Fatalf("%q: %v: %s", command, err, out)
	}
	return string(out)
}

func (d *Disk) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}
