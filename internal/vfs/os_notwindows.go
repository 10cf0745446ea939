//go:build !windows

package vfs

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// full has the errors for which IsFull is true, except for ENOSPC and EDQUOT.
var full []error

// unreadable has the errors for which IsUnreadable is true, except for EIO. A failed checksum of the file system gives EBADMSG.
var unreadable = []error{syscall.EBADMSG}

// errTooLarge is an error for which IsNoSpace is true.
const errTooLarge = syscall.EFBIG

// OpenFile is os.OpenFile. Like the next three, it does more on Windows.
func OpenFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	return os.OpenFile(name, flag, perm)
}

// ReadFile is os.ReadFile.
func ReadFile(name string) ([]byte, error) { return os.ReadFile(name) }

// ReadDir is os.ReadDir.
func ReadDir(dir string) ([]fs.DirEntry, error) { return os.ReadDir(dir) }

// StatName is os.Stat.
func StatName(name string) (fs.FileInfo, error) { return os.Stat(name) }

func osRename(from, to string) error { return os.Rename(from, to) }
func osRemove(name string) error     { return os.Remove(name) }

func openDir(dir string) (*os.File, error) { return openPlain(dir, os.O_RDONLY, 0) }

func osList(dir string) ([]string, error) {
	d, err := openDir(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	names, err := d.Readdirnames(0)
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	return names, nil
}

func osSyncDir(dir string) error {
	d, err := openDir(dir)
	if err != nil {
		return err
	}
	if err := d.Sync(); err != nil {
		d.Close()
		return err
	}
	return d.Close()
}

// osDescriptors returns how many descriptors this process may have.
func osDescriptors() int {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil || l.Cur > 1<<20 {
		return 1 << 20
	}
	return int(l.Cur)
}

// osIsRoot compares the devices of dir and of the directory above it.
func osIsRoot(dir string) bool {
	device := func(path string) (dev uint64, ok bool) {
		fi, err := os.Stat(path)
		if err != nil {
			return 0, false
		}
		st, ok := fi.Sys().(*syscall.Stat_t)
		if !ok {
			return 0, false
		}
		return uint64(st.Dev), true
	}
	here, ok := device(dir)
	above, known := device(filepath.Dir(dir))
	return ok && known && here != above
}

// osGive gives a new file to the owner of dir if this process is root. Otherwise a program could not
// open its log any more after root has repaired it.
func osGive(file, dir *os.File) {
	if os.Geteuid() != 0 {
		return
	}
	info, err := dir.Stat()
	if err != nil {
		return
	}
	if st, ok := info.Sys().(*syscall.Stat_t); ok && st.Uid != 0 {
		_ = file.Chown(int(st.Uid), int(st.Gid)) // some file systems have no owners
	}
}

// identity returns the number of names and the id of the file.
func (f *osFile) identity(fi os.FileInfo) (links int, id FileID, err error) {
	if st, ok := fi.Sys().(*syscall.Stat_t); ok {
		born, lasts, err := f.born()
		if lasts {
			id = FileID{uint64(st.Dev), uint64(st.Ino), born}
		}
		return int(st.Nlink), id, err
	}
	return 1, id, nil
}
