package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/windows"
)

// full has the errors for which IsFull is true, except for ENOSPC and EDQUOT.
var full = []error{
	windows.ERROR_DISK_FULL,
	windows.ERROR_HANDLE_DISK_FULL,
	windows.ERROR_DISK_QUOTA_EXCEEDED,
}

// unreadable has the errors for which IsUnreadable is true, except for EIO.
var unreadable = []error{
	windows.ERROR_CRC,
	windows.ERROR_DATA_CHECKSUM_ERROR,
	windows.ERROR_DEVICE_HARDWARE_ERROR,
	windows.ERROR_IO_DEVICE,
	windows.ERROR_READ_FAULT,
	windows.ERROR_SECTOR_NOT_FOUND,
}

// errTooLarge is an error for which IsNoSpace is true, beside EFBIG.
const errTooLarge = windows.ERROR_FILE_TOO_LARGE

// OpenFile is os.OpenFile, but the open file can be renamed, replaced and removed. That does not
// hold with os.O_APPEND or os.O_SYNC.
func OpenFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	if flag&os.O_CREATE != 0 {
		_ = inSteps.finish(name) // it fails if the file exists
	}
	return find(name, func(name string) (*os.File, error) { return openFile(name, flag, perm) })
}

func openFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	const known = os.O_WRONLY | os.O_RDWR | os.O_CREATE | os.O_EXCL | os.O_TRUNC
	if flag&^known != 0 {
		return os.OpenFile(name, flag, perm)
	}
	access, attributes := uint32(windows.GENERIC_READ|windows.GENERIC_WRITE), uint32(windows.FILE_ATTRIBUTE_NORMAL)
	switch {
	case flag == os.O_RDONLY:
		access, attributes = windows.GENERIC_READ, windows.FILE_FLAG_BACKUP_SEMANTICS // it may be a directory
	case flag&os.O_WRONLY != 0:
		access = windows.GENERIC_WRITE
	}
	if flag&os.O_CREATE != 0 && perm&0o200 == 0 {
		attributes = windows.FILE_ATTRIBUTE_READONLY
	}
	disposition := uint32(windows.OPEN_EXISTING)
	switch flag & (os.O_CREATE | os.O_EXCL) {
	case os.O_CREATE | os.O_EXCL:
		disposition = windows.CREATE_NEW
		attributes |= windows.FILE_FLAG_OPEN_REPARSE_POINT // a symbolic link takes the name too
	case os.O_CREATE:
		disposition = windows.OPEN_ALWAYS
	}
	h, err := openShared(name, access, disposition, attributes)
	if err == windows.ERROR_ACCESS_DENIED {
		return os.OpenFile(name, flag, perm) // it tells a directory from a lack of rights
	}
	if err != nil {
		return nil, PathError("open", name, err)
	}
	f := os.NewFile(uintptr(h), name)
	if flag&os.O_TRUNC != 0 {
		if err := truncateRegular(f); err != nil {
			_ = f.Close() // err is the cause
			return nil, err
		}
	}
	return f, nil
}

// truncateRegular empties f, unless it is a device or a pipe.
func truncateRegular(f *os.File) error {
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return err
	}
	return f.Truncate(0)
}

// openShared is CreateFile. Other handles may read, write, rename and remove the file.
func openShared(name string, access, disposition, attributes uint32) (windows.Handle, error) {
	path, err := windows.UTF16PtrFromString(name)
	if err != nil {
		return windows.InvalidHandle, err
	}
	const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	return windows.CreateFile(path, access, share, nil, disposition, attributes, 0)
}

// ReadFile is os.ReadFile, but the file can be replaced and removed meanwhile.
func ReadFile(name string) ([]byte, error) {
	f, err := OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(f)
}

// osDescriptors returns how many handles this process may have. Windows allows far more.
func osDescriptors() int { return 1 << 20 }

// osIsRoot is false: SyncDir needs no right to the directory above a volume.
func osIsRoot(string) bool { return false }

// identity returns the number of names and the id of the file.
func (f *osFile) identity(os.FileInfo) (links int, id FileID, err error) {
	var info windows.ByHandleFileInformation
	err = f.control("stat", func(fd uintptr) error {
		return windows.GetFileInformationByHandle(windows.Handle(fd), &info)
	})
	return int(info.NumberOfLinks), FileID{uint64(info.VolumeSerialNumber), uint64(info.FileIndexHigh)<<32 | uint64(info.FileIndexLow)}, err
}

// linkCount has the memory for a call that counts the names of a file.
type linkCount struct {
	info windows.ByHandleFileInformation
}

func (c *linkCount) of(fd uintptr) (int, error) {
	err := windows.GetFileInformationByHandle(windows.Handle(fd), &c.info)
	return int(c.info.NumberOfLinks), err
}

// lockBytes is the number of bytes of a lock's file that stand for directories.
const lockBytes = 1 << 30

// osLock locks the open file for its directory. Closing f unlocks it.
//
// A backup of hard links shares the file with its log. So each directory locks a byte of its own,
// which its id chooses. Older releases lock byte 0, and a shared lock of that byte excludes them.
func osLock(f *os.File) error {
	h := windows.Handle(f.Fd())
	if err := lockRange(h, 0, 0, 1); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(f.Name()))
	if err != nil {
		return err
	}
	defer dir.Close()
	var file, parent windows.ByHandleFileInformation
	err = errors.Join(windows.GetFileInformationByHandle(h, &file), windows.GetFileInformationByHandle(windows.Handle(dir.Fd()), &parent))
	if err != nil {
		return err
	}
	own := 2 + parent.FileIndexLow%lockBytes
	if err := lockRange(h, windows.LOCKFILE_EXCLUSIVE_LOCK, own, own+1); err != nil || file.NumberOfLinks > 1 {
		return err
	}
	// A file system without hard links may have no lasting ids. So no other byte may be locked.
	for _, r := range [][2]uint32{{1, own}, {own + 1, lockBytes + 3}} {
		if err := lockRange(h, windows.LOCKFILE_EXCLUSIVE_LOCK, r[0], r[1]); err != nil {
			return err
		}
		if err := windows.UnlockFileEx(h, 0, r[1]-r[0], 0, &windows.Overlapped{Offset: r[0]}); err != nil {
			return err
		}
	}
	return nil
}

// lockRange locks the bytes from off to end. It never waits.
func lockRange(h windows.Handle, flags, off, end uint32) error {
	err := windows.LockFileEx(h, flags|windows.LOCKFILE_FAIL_IMMEDIATELY, 0, end-off, 0, &windows.Overlapped{Offset: off})
	if err == windows.ERROR_LOCK_VIOLATION || err == windows.ERROR_IO_PENDING {
		return ErrLocked
	}
	return err
}

// osLocksNoDir returns true: Windows never locks a directory.
func osLocksNoDir(error) bool { return true }

// osUnlock does nothing: closing the file unlocks it.
func osUnlock(*os.File) {}

// osGive does nothing: the rules of a directory say to whom its files belong.
func osGive(_, _ *os.File) {}

var openPlain, openDir = OpenFile, os.Open
