package baddisk

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
)

// SectorSize is in bytes.
const SectorSize = 512

// size is that of the device, in bytes. mkfs.xfs makes no file system below 300 MiB.
const size = 320 << 20

// Disk is a mounted file system.
type Disk struct {
	Dir string // where it is mounted

	t      *testing.T
	image  *image
	device string
}

// Each runs a subtest on a new ext4, and one on a new XFS.
func Each(t *testing.T, test func(*testing.T, *Disk)) {
	for _, system := range []string{"ext4", "xfs"} {
		t.Run(system, func(t *testing.T) { test(t, New(t, system)) })
	}
}

// New mounts a new "ext4" or "xfs" until the test ends. It skips the test unless it is the night.
func New(t *testing.T, system string) *Disk {
	need.Night(t, "it mounts file systems, and fails their reads")
	need.Root(t)
	need.Programs(t, "mkfs."+system, "filefrag", "losetup")
	need.Command(t, "test", "-w", "/dev/fuse")

	file, err := os.Create(filepath.Join(t.TempDir(), "image"))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, file.Close()) })
	require.NoError(t, file.Truncate(size))
	d := &Disk{Dir: t.TempDir(), t: t, image: &image{file: file}}
	d.run("mkfs."+system, "-q", "-b", map[string]string{"ext4": "4096", "xfs": "size=4096"}[system], file.Name())

	served := t.TempDir()
	server, err := fs.Mount(served, &directory{image: d.image}, &fs.Options{MountOptions: fuse.MountOptions{DirectMountStrict: true}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Unmount()) })
	d.device = strings.TrimSpace(d.run("losetup", "--find", "--show", filepath.Join(served, imageName)))
	t.Cleanup(func() { d.run("losetup", "--detach", d.device) })
	d.run("mount", d.device, d.Dir)
	t.Cleanup(func() { d.run("umount", "--lazy", d.Dir) })
	return d
}

// extent matches a line of filefrag -e, with the first and last block in the file, and the first one on the device.
var extent = regexp.MustCompile(`(?m)^\s*\d+:\s*(\d+)\.\.\s*(\d+):\s*(\d+)\.\.`)

// Spoil makes the sector bad that has this byte of the file, checks that, and calls [Disk.Restart].
func (d *Disk) Spoil(name string, off int64) {
	d.t.Helper()
	sector := off / SectorSize
	for _, m := range extent.FindAllStringSubmatch(d.run("filefrag", "-s", "-e", "-b"+strconv.Itoa(SectorSize), name), -1) {
		if first, last := d.number(m[1]), d.number(m[2]); first <= sector && sector <= last {
			d.image.spoil((d.number(m[3]) + sector - first) * SectorSize)
			d.Restart()
			_, err := os.ReadFile(name)
			require.ErrorIs(d.t, err, syscall.EIO, "has the file written to that sector?")
			d.Restart()
			return
		}
	}
	d.t.Fatalf("%s has no block at %d", name, off)
}

// Heal makes all sectors readable.
func (d *Disk) Heal() { d.image.heal() }

// Restart empties the page cache, as a restart of the machine does. No file may be open.
func (d *Disk) Restart() {
	d.t.Helper()
	d.run("umount", d.Dir)
	d.run("mount", d.device, d.Dir)
}

func (d *Disk) run(command ...string) string {
	d.t.Helper()
	out, err := exec.Command(command[0], command[1:]...).CombinedOutput()
	require.NoError(d.t, err, "%q: %s", command, out)
	return string(out)
}

func (d *Disk) number(digits string) int64 {
	n, err := strconv.ParseInt(digits, 10, 64)
	require.NoError(d.t, err)
	return n
}
