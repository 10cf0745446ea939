package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

// This file renames, removes and lists files on Windows, also while they are open.

const (
	// patience is how long a call waits for a program that has opened a file without sharing its
	// deletion. Virus scanners do so, and so does os.Open.
	patience = 2 * time.Second

	// grace is how long a replacement waits for a chance to take one step instead of three.
	grace = 100 * time.Millisecond

	busyPause = 2 * time.Millisecond
)

var inSteps = steps{renameNew: osRenameNew, unlink: os.Remove}

// replacing is held during a replacement in steps, since two of one name would discard each other.
var replacing sync.Mutex

// whileBusy repeats try as long as another program may be the cause of its error.
func whileBusy(try func(waited time.Duration) error) error {
	for began := time.Now(); ; time.Sleep(busyPause) {
		waited := time.Since(began)
		err := try(waited)
		busy := errors.Is(err, windows.ERROR_SHARING_VIOLATION) || errors.Is(err, windows.ERROR_ACCESS_DENIED)
		if !busy || waited >= patience {
			return err
		}
	}
}

func osRename(from, to string) error {
	if info, err := os.Lstat(to); err == nil && info.IsDir() {
		return osRenameNew(from, to) // as on Unix, no directory is replaced
	}
	inSteps.settle(from)
	held := false
	err := whileBusy(func(waited time.Duration) error {
		err := moveName(from, to, windows.FILE_RENAME_REPLACE_IF_EXISTS|windows.FILE_RENAME_POSIX_SEMANTICS)
		if held = err == windows.ERROR_ACCESS_DENIED && waited >= grace && mayMove(to); held {
			return nil
		}
		return err
	})
	if held {
		replacing.Lock()
		defer replacing.Unlock()
		return inSteps.replace(from, to)
	}
	if err != nil {
		return LinkError("rename", from, to, err)
	}
	return nil
}

func osRenameNew(from, to string) error {
	if err := whileBusy(func(time.Duration) error { return moveName(from, to, 0) }); err != nil {
		return LinkError("rename", from, to, err)
	}
	return nil
}

// openToMove opens a file or a directory for a rename. The documentation of CreateFile says that
// NTFS writes the rename to the disk at once, if the handle has FILE_FLAG_WRITE_THROUGH.
func openToMove(name string) (windows.Handle, error) {
	const flags = windows.FILE_FLAG_WRITE_THROUGH | windows.FILE_FLAG_OPEN_REPARSE_POINT | windows.FILE_FLAG_BACKUP_SEMANTICS
	return openShared(name, windows.DELETE|windows.SYNCHRONIZE, windows.OPEN_EXISTING, flags)
}

// mayMove reports whether the file exists, and all programs that have it open allow a rename.
func mayMove(name string) bool {
	h, err := openToMove(name)
	return err == nil && windows.CloseHandle(h) == nil
}

// moveName renames in one durable step. flags are those of FILE_RENAME_INFO. Only a rename by handle
// can have POSIX semantics, which let it replace an open file. Not every file system has that call.
func moveName(from, to string, flags uint32) error {
	h, err := openToMove(from)
	if err != nil {
		return err
	}
	err = moveHandle(h, windows.FileRenameInfoEx, to, flags)
	_ = windows.CloseHandle(h) // nothing was written
	if err == nil || err == windows.ERROR_SHARING_VIOLATION {
		return err
	}
	how := uint32(windows.MOVEFILE_WRITE_THROUGH)
	if flags&windows.FILE_RENAME_REPLACE_IF_EXISTS != 0 {
		how |= windows.MOVEFILE_REPLACE_EXISTING
	}
	source, _ := windows.UTF16PtrFromString(from) // it was opened
	target, err := windows.UTF16PtrFromString(to)
	if err != nil {
		return err
	}
	return windows.MoveFileEx(source, target, how)
}

// renameInfo is FILE_RENAME_INFO.
type renameInfo struct {
	flags uint32
	root  windows.Handle
	size  uint32 // of the name in bytes, without the zero at its end
	name  [windows.MAX_LONG_PATH]uint16
}

func moveHandle(h windows.Handle, class uint32, to string, flags uint32) error {
	to, err := filepath.Abs(to)
	if err != nil {
		return err
	}
	name, err := windows.UTF16FromString(to)
	if err != nil {
		return err
	}
	info := &renameInfo{flags: flags, size: uint32(2 * (len(name) - 1))}
	if copy(info.name[:], name) < len(name) {
		return windows.ERROR_FILENAME_EXCED_RANGE
	}
	size := uint32(unsafe.Offsetof(info.name)) + uint32(2*len(name))
	return windows.SetFileInformationByHandle(h, class, (*byte)(unsafe.Pointer(info)), size)
}

func osRemove(name string) error {
	inSteps.settle(name)
	if info, err := os.Lstat(name); err != nil || info.IsDir() {
		return os.Remove(name)
	}
	err := inSteps.discard(name)
	if failed, ok := err.(*os.LinkError); ok {
		return PathError("remove", name, failed.Err)
	}
	return err
}

// StatName is os.Stat, but finds a file that is being replaced.
func StatName(name string) (fs.FileInfo, error) { return find(name, os.Stat) }

// find calls look. If the file is missing, it finishes a replacement in steps, and looks again.
func find[T any](name string, look func(name string) (T, error)) (T, error) {
	found, err := look(name)
	if !errors.Is(err, fs.ErrNotExist) {
		return found, err
	}
	if err := inSteps.finish(name); err != nil && !errors.Is(err, fs.ErrExist) {
		return found, err
	}
	return look(name)
}

// ReadDir is os.ReadDir, but lists a file that is being replaced, and none that was removed.
func ReadDir(dir string) ([]fs.DirEntry, error) {
	hidden := func(e fs.DirEntry) bool { return inSteps.tidy(dir, e.Name()) }
	entries, err := os.ReadDir(dir)
	if len(slices.DeleteFunc(entries, hidden)) < len(entries) {
		entries, err = os.ReadDir(dir)
	}
	return slices.DeleteFunc(entries, hidden), err
}

func osList(dir string) ([]string, error) {
	entries, err := ReadDir(dir)
	if err != nil {
		return nil, err
	}
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, nil
}

// osSyncDir flushes the directory. [MS-FSA], "Server Requests Flushing Cached Data", says that this
// makes its names durable. Some file systems have no such call, and it needs the right to add files.
// Then osSyncDir only checks that the directory exists.
func osSyncDir(dir string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return PathError("sync", dir, windows.ERROR_DIRECTORY)
	}
	h, err := openShared(dir, windows.GENERIC_WRITE, windows.OPEN_EXISTING, windows.FILE_FLAG_BACKUP_SEMANTICS)
	if err == nil {
		err = windows.FlushFileBuffers(h)
		_ = windows.CloseHandle(h) // nothing was written
	}
	switch err {
	case nil, windows.ERROR_ACCESS_DENIED, windows.ERROR_WRITE_PROTECT, windows.ERROR_SHARING_VIOLATION,
		windows.ERROR_INVALID_FUNCTION, windows.ERROR_INVALID_HANDLE, windows.ERROR_INVALID_PARAMETER, windows.ERROR_NOT_SUPPORTED:
		return nil
	}
	return PathError("sync", dir, err)
}
