// Package vfs is the file system that a log uses. The interface [FS] has few calls, and says of
// each what is durable after it.
//
// [OS] is the real file system, and package memfs has the simulated ones. [Wrap] puts a function
// around every call of another file system. A [Pool] limits the open files, and [Watch] reports
// calls that hang.
//
// # Durability
//
// The bytes and the size of a file are durable after [File.Sync]. A name is durable after
// [FS.SyncDir] of its directory. Neither call does the work of the other. Everything else may
// become durable in any order, or not at all.
//
// # Names
//
// Names are paths of package path/filepath. "a/./b" and "a/b" name the same file. Errors are
// *fs.PathError, or *os.LinkError if the call takes two names.
package vfs

import (
	"errors"
	"io"
	"io/fs"
	"runtime"
	"syscall"
	"time"
)

// ErrLocked is the error of [FS.Lock] if this or another process holds the lock. It is wrapped in
// an *fs.PathError, as are the next two.
var ErrLocked = errors.New("locked by another user")

// ErrMoved is the error of [LockedDir.Check] if another directory, or none, is at the path.
var ErrMoved = errors.New("the directory was moved or removed after it was locked")

// ErrRemoved is the error of [File.Sync] if the file has no name any more. In a [Pool] other calls
// may return it too, since the Pool cannot open such a file again.
var ErrRemoved = errors.New("the file was removed while it was open")

// Mode says which calls are allowed on a file from [FS.Open].
type Mode uint8

const (
	// ReadOnly allows ReadAt, Stat and Close. On Unix it allows Sync too.
	ReadOnly Mode = iota

	// ReadWrite allows everything.
	ReadWrite
)

// ModeToSync returns the mode in which to open a file only for its Sync. Windows needs the right to write.
// Elsewhere that does harm: an overlay file system would copy the file.
func ModeToSync() Mode {
	if runtime.GOOS == "windows" {
		return ReadWrite
	}
	return ReadOnly
}

// FS is a file system. Its methods may be called concurrently, and keep no argument. Each method
// may return any error of the system. Callers can test with errors.Is for those that are named
// here.
type FS interface {
	// Abs returns the absolute path of name. If the system cannot tell it, Abs returns name.
	Abs(name string) (string, error)

	// Mkdir creates one directory. The parent must exist. The error is fs.ErrExist if
	// the name is taken, and fs.ErrNotExist if there is no parent.
	Mkdir(dir string) error

	// List returns the sorted base names of the files and directories in dir. The caller owns the
	// slice. The error is fs.ErrNotExist if there is no such directory.
	List(dir string) ([]string, error)

	// Create makes a new, empty file and opens it for reading and writing. The error
	// is fs.ErrExist if the name is taken, and then the file there is untouched.
	Create(name string) (File, error)

	// Open opens an existing file. The error is fs.ErrNotExist if there is none.
	Open(name string, mode Mode) (File, error)

	// Rename gives the file from the name to, and replaces a file that has it, in one step. Open
	// files stay usable, also the replaced one. The error is fs.ErrNotExist if from does not exist.
	Rename(from, to string) error

	// RenameNew is Rename to a name that is free. The error is fs.ErrExist if the name is
	// taken, and then the file there is untouched. On Linux this is one step, if the file
	// system supports that. Elsewhere RenameNew first checks that the name is free, and then
	// renames.
	RenameNew(from, to string) error

	// Remove removes the name of a file or of an empty directory. An open file stays usable without
	// a name. The error is fs.ErrNotExist if there is no such file.
	Remove(name string) error

	// Link gives the file from a second name, to. The error is fs.ErrExist if the name is taken,
	// and fs.ErrNotExist if from does not exist.
	Link(from, to string) error

	// SyncDir returns when all changes of names in dir so far are durable. It does not make the
	// contents of files durable.
	SyncDir(dir string) error

	// IsRoot reports whether dir is the root of a mounted file system. Then the directory
	// above it belongs to another one. It returns false if that is not known.
	IsRoot(dir string) bool

	// MayCreate returns an error if this process may not create names in dir, because it
	// lacks the permission or the file system is mounted read-only. It changes nothing. It
	// returns nil if that is not known.
	MayCreate(dir string) error

	// ListedAt returns when a name in dir was last created, removed or given to another
	// file. The time is that of the file system's clock, whose step may be 10 ms. ok is
	// false if the time is not known.
	ListedAt(dir string) (at time.Time, ok bool)

	// Lock opens the directory of name and locks it for this caller alone. It creates an empty file
	// of that name if there is none. If the system cannot lock a directory, as on Windows, Lock
	// locks the file instead. Lock never waits. If another caller or process holds the lock, the
	// error is ErrLocked. Close and the end of the process release the lock. The file stays.
	Lock(name string) (LockedDir, error)

	private
}

// private has the methods of [FS] that only this package calls.
type private interface {
	// space implements [SpaceOf].
	space(dir string) (Space, error)

	// These implement [HasFile], [IsRegular], [RealPath], [IsSame] and [KnowsJournals].
	hasFile(name string) bool
	isSpecial(name string) bool
	realPath(path string) string
	isSame(a, b string) bool
	knowsJournals() bool

	// copyAccess implements [CopyAccess].
	copyAccess(from, to string) error

	// permOf implements [PermOf].
	permOf(name string) fs.FileMode

	sealed()
}

// LockedDir is an open directory that [FS.Lock] has locked. It is also the FS that has locked it,
// with one difference. Names in the directory always lead to the open directory, even if it was
// moved and another one is at its path now. Windows does not need that, since it moves no directory
// with an open file.
type LockedDir interface {
	FS
	io.Closer

	// Check returns nil if the path of the directory still leads to the directory that is
	// open. The error is ErrMoved if another directory, or none, is there now. After any
	// other error this is not known.
	Check() error

	// LimitPerm makes the files that Create makes from now on no wider than perm. That also holds for the
	// file that Lock has just made. Their owner may always read and write them. Call LimitPerm before
	// others use the directory.
	LimitPerm(perm fs.FileMode)
}

// Sealed is embedded in every implementation of [FS]. So only this module can implement FS, and FS
// can get new methods.
type Sealed struct{}

func (Sealed) sealed() {}

// File is an open file. Its methods may be called concurrently. After Close they return
// fs.ErrClosed.
type File interface {
	// ReadAt fills p from the bytes at off. If it returns fewer than len(p) bytes, it returns an
	// error. At the end of the file that is io.EOF, not wrapped.
	io.ReaderAt

	// WriteAt writes p at off. It grows the file if it must, and a gap reads as zeros. If it writes
	// fewer than len(p) bytes, it returns an error. See [IsNoSpace].
	io.WriterAt

	// Allocate grows the file to size bytes with zeros, and reserves space for all of them. So
	// writes below size do not fail on a full disk, unless the file system copies on write.
	// Allocate does nothing if the file is that large already. After an error the file may have any
	// size up to size. See [IsNoSpace].
	Allocate(size int64) error

	// Spare reserves size bytes beside the content of the file. No copy or snapshot of the file
	// shares them. Spare(0) frees them, so that a write on a full disk can use them. If files of
	// this file system never share blocks, the error is errors.ErrUnsupported. See also
	// [IsNoSpace].
	Spare(size int64) error

	// Zero writes zeros from off to end, where Allocate has reserved space and nobody has written.
	// After the next Sync, a Sync of bytes written over these zeros need not wait for the file
	// system's journal. Zero waits until the disk has the zeros, but they may not be durable. If
	// that does not help on this file system, Zero does nothing and returns false.
	Zero(off, end int64) (bool, error)

	// SyncsFollow says that a Sync follows soon after each WriteAt. Then the disk begins with a
	// large write before WriteAt returns, and the Sync takes less time. Call SyncsFollow before
	// others use the file.
	SyncsFollow()

	// WaiveSync says that a loss of the bytes written since the last Sync does no harm. So a strict [Pool]
	// may close the file without a sync, and an error of the disk about them may go unreported.
	WaiveSync()

	// InPlace reports whether the file system writes over old bytes in place. Then such a write
	// takes no space, and its Sync need not wait for the file system's journal. InPlace returns
	// false if that is not known.
	InPlace() bool

	// Clear sets all bytes from off on to zero, and frees their space if it can. The size stays.
	// See [IsNoSpace]: a file system that copies on write may need space for the block at off.
	Clear(off int64) error

	// Forget asks the system to drop the bytes from off to end from its page cache, so that the
	// next read comes from the disk. They must be synced.
	Forget(off, end int64)

	// Truncate sets the file's size. Bytes gained are zeros. No space is reserved.
	Truncate(size int64) error

	// Sync returns when everything written so far is durable, and the size too. After an error the
	// bytes written since the last success may or may not be durable, and a later success does not
	// change that. If the file has no name any more, the error is ErrRemoved, since nobody can find
	// the bytes after a crash. On Windows, Sync needs ReadWrite.
	Sync() error

	// Renamed tells the File its new name after [FS.Rename]. Errors have this name, and a [Pool]
	// opens the file by it. Nobody else may use the File meanwhile.
	Renamed(name string)

	// Acquire makes the file keep its descriptor until Release, so that no call between them fails
	// because too many files are open. Only files in a [Pool] need it. [IsNotOpen] is true for its
	// error.
	Acquire() error

	// Release ends an Acquire.
	Release()

	// Stat returns size, names and identity of the file.
	Stat() (Info, error)

	// Close closes the file. It makes nothing durable.
	Close() error
}

// Info is the result of [File.Stat].
type Info struct {
	Size    int64     // in bytes
	Links   int       // number of names; 0 after the last one was removed
	ID      FileID    // stays when the name changes
	Written time.Time // the last write, by the clock of the file system; zero: not known
	Sparse  bool      // it takes less space than its size; false if that is not known
}

// FileID is different for each file of a file system, also for those that were removed. It is zero
// if the file system has no lasting numbers, as vfat. The first number is that of the device, which a reboot may change.
type FileID [3]uint64

// IsNotOpen reports whether a [Pool] could not open the file again for a call that returned err.
// Then the call has done nothing, and may succeed later.
func IsNotOpen(err error) bool {
	var e *notOpenError
	return errors.As(err, &e)
}

type notOpenError struct{ err error }

func (e *notOpenError) Error() string { return e.err.Error() }
func (e *notOpenError) Unwrap() error { return e.err }

// WriteBackError wraps an error of the disk about bytes that were written earlier. It is not known
// which they are, and the next Sync may not report the error again. So treat it as a failed Sync.
// [IsNoSpace] is false for it, whatever it wraps.
type WriteBackError struct{ Err error }

func (e *WriteBackError) Error() string { return e.Err.Error() }
func (e *WriteBackError) Unwrap() error { return e.Err }

// NoDirSync reports whether [FS.SyncDir] has returned err because the file system is read-only or
// cannot sync directories.
func NoDirSync(err error) bool {
	return errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EROFS)
}

// IsNoSpace reports whether a call failed because the disk or a quota is full, or because the file
// cannot be larger. The same call may succeed when there is more space.
func IsNoSpace(err error) bool {
	if err == nil { // before late is allocated
		return false
	}
	if late := (*WriteBackError)(nil); errors.As(err, &late) {
		return false
	}
	return IsFull(err) || errors.Is(err, errTooLarge) || errors.Is(err, syscall.EFBIG)
}

// IsFull reports whether err says that the disk or a quota is full, even in a [WriteBackError].
func IsFull(err error) bool {
	for _, errno := range full {
		if errors.Is(err, errno) {
			return true
		}
	}
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
