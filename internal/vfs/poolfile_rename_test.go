package vfs

import (
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// windowsDrive is the real file system, with the descriptors that WSL 2 has for a drive of Windows.
type windowsDrive struct {
	osFS
	openErr error
	syncs   int
}

func (d *windowsDrive) Create(name string) (File, error) {
	f, err := d.osFS.Create(name)
	return &driveFile{File: f, drive: d}, err
}

func (d *windowsDrive) Open(name string, mode Mode) (File, error) {
	if d.openErr != nil {
		return nil, d.openErr
	}
	f, err := d.osFS.Open(name, mode)
	return &driveFile{File: f, drive: d}, err
}

type driveFile struct {
	File
	drive *windowsDrive
	stale bool
}

func (f *driveFile) Renamed(string) { f.stale = true }
func (f *driveFile) isStale() bool  { return f.stale }

func (f *driveFile) Sync() error {
	if f.stale {
		return fs.ErrNotExist
	}
	f.drive.syncs++
	return nil
}

// renamedOn returns an open file that was written, not synced, and renamed.
func renamedOn(t *testing.T, drive *windowsDrive) File {
	p, path := NewPool(drive, 4), filepath.Join(t.TempDir(), "a")
	f, err := p.Create(path + ".tmp")
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, f.Close())
		require.Zero(t, p.count(), "open descriptors")
	})
	_, err = f.WriteAt([]byte("A"), 0)
	require.NoError(t, err)
	require.NoError(t, p.Rename(path+".tmp", path))
	f.Renamed(path)
	return f
}

func TestDescriptorThatARenameSpoilsIsReplacedAtOnce(t *testing.T) {
	drive := new(windowsDrive)
	f := renamedOn(t, drive)
	drive.openErr = syscall.EACCES
	_, err := f.WriteAt([]byte("B"), 1)
	require.NoError(t, err)
	require.NoError(t, f.Sync())
	got := make([]byte, 2)
	_, err = f.ReadAt(got, 0)
	require.NoError(t, err)
	require.Equal(t, "AB", string(got))
}

func TestSyncIsStillDueIfTheNewNameDidNotOpen(t *testing.T) {
	drive := &windowsDrive{openErr: syscall.EACCES}
	f := renamedOn(t, drive)
	require.True(t, IsNotOpen(f.Sync()))
	drive.openErr = nil
	require.NoError(t, f.Sync())
	require.Equal(t, 1, drive.syncs)
}
