// Package files has the calls of the file system that a storage engine needs beside its log.
//
// [FS] is an interface with functions of package os, and SyncDir. An engine that calls it runs on
// the operating system with [OS], and in tests on a disk that loses power, which is a Disk of
// package waltest. [Replace] gives a file a new content in one step that a crash cannot divide.
//
// The log itself runs on any FS: see wal.NewFS. To test an FS that you have written, call waltest.CheckFS.
//
// # What is durable
//
// The bytes and the size of a file are durable after [File.Sync]. A name is durable after
// [FS.SyncDir] of its directory. Neither call does the work of the other, and no other call makes
// anything durable. So a new file takes both, and a new directory takes a SyncDir of its parent.
package files

import (
	"io"
	"io/fs"

	"github.com/tidemark/tidemark/internal/vfs"
)

// ErrLocked is the error of [FS.Lock] if this or another process has locked the directory. Test
// for it with errors.Is.
var ErrLocked = vfs.ErrLocked

// FS is a file system. Except for SyncDir, FreeSpace and Lock, each method works like the function of package
// os with its name, and returns the same kinds of errors. The methods may be called concurrently.
//
// Later versions may add methods. So if you write an FS, embed an existing one in it.
type FS interface {
	// Create creates the file, or truncates an existing one, and opens it for reading and writing.
	Create(name string) (File, error)

	// Open opens the file for reading. It also opens a directory, for Sync, Stat and Close.
	Open(name string) (File, error)

	// OpenFile opens the file with flags of package os, such as os.O_RDWR|os.O_CREATE. If it
	// creates the file, that gets the permissions perm, before the umask.
	OpenFile(name string, flag int, perm fs.FileMode) (File, error)

	// ReadFile returns the content of the file.
	ReadFile(name string) ([]byte, error)

	// ReadDir returns the entries of the directory, sorted by name.
	ReadDir(dir string) ([]fs.DirEntry, error)

	// Stat describes the file or directory.
	Stat(name string) (fs.FileInfo, error)

	// Mkdir creates one directory.
	Mkdir(dir string, perm fs.FileMode) error

	// MkdirAll creates the directory and its missing parents. It returns nil if the directory
	// exists.
	MkdirAll(dir string, perm fs.FileMode) error

	// Rename renames a file or directory. It replaces a file of that name, in one step:
	// a crash leaves the old file or the new one.
	Rename(from, to string) error

	// Link gives a file a second name: a hard link.
	Link(from, to string) error

	// Remove removes the file, or the directory if it is empty.
	Remove(name string) error

	// RemoveAll removes the file, or the directory with everything in it. It returns nil if there
	// is none. A crash may leave any part of the directory.
	RemoveAll(name string) error

	// SyncDir returns when all changes of names in the directory so far are durable. It does not
	// make the contents of files durable, nor the name of the directory itself.
	SyncDir(dir string) error

	// FreeSpace returns how many bytes this process may still write to the disk that has dir. A file system
	// without a limit returns math.MaxInt64. If the number is not known, the error is errors.ErrUnsupported.
	FreeSpace(dir string) (int64, error)

	// Lock locks the directory of name for the caller, and creates an empty file of that name if
	// there is none. It never waits: if another caller or process has the lock, the error is
	// [ErrLocked]. Close releases the lock, and so does the end of the process. The file stays,
	// and removing it releases nothing.
	//
	// On Unix a directory has one lock, whatever the name of the file. Windows locks the file, so
	// always use the same name. A log locks its directory too, so give the log a directory of its
	// own.
	Lock(name string) (io.Closer, error)
}

// File is an open file, such as an *os.File. After Close, its methods return fs.ErrClosed.
type File interface {
	io.Reader
	io.ReaderAt
	io.Writer
	io.WriterAt
	io.Seeker

	// Name returns the name with which the file was opened.
	Name() string

	// Stat describes the file.
	Stat() (fs.FileInfo, error)

	// Truncate sets the size of the file, in bytes. If the file grows, the new bytes are zeros.
	Truncate(size int64) error

	// Sync returns when all bytes written so far, and the size, are durable. It does not make the
	// name durable: see [FS.SyncDir]. After an error, write the bytes again before the next Sync.
	// Otherwise that may return nil although they are not durable.
	//
	// Sync of an open directory is SyncDir, except on Windows, where it fails.
	Sync() error

	// Close closes the file. It makes nothing durable.
	Close() error
}
