package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/tidemark/tidemark/internal/vfs"
)

// LSN is the number of a record: that of the record before it plus one. No record has LSN 0.
type LSN uint64

// Errors that callers test with [errors.Is].
var (
	// ErrCorrupt means that bytes of the log do not verify. Every [CorruptError] is one.
	ErrCorrupt = errors.New("log is corrupt")
	// ErrUnreadable means that the disk does not return bytes of the log. Every [UnreadableError] is one.
	ErrUnreadable = errors.New("the disk cannot read a part of the log")
	// ErrVersion means that a newer version has written a file, or used a feature that this one
	// does not know. The file is not damaged.
	ErrVersion = errors.New("unknown version of the format")
)

// CorruptError says that bytes do not verify, and where. Package recovery says whether they were
// durable, and what the operator can do.
type CorruptError struct {
	Path   string // the file
	Offset int64  // bytes from its start
	LSN    LSN    // of the record at Offset or, if not known, the next one; 0: unknown
	Reason string // the part that does not verify, and how

	// The checksum in the file, and the checksum that its bytes have. Both are 0 if something
	// else is wrong.
	Stored, Computed uint64

	// Something after Offset verifies, or proves that the bytes at Offset were durable.
	ValidBeyond bool

	// Next is where the damage ends: the LSN at which a reader can go on. Reads of a wal.Log set it.
	// 0: unknown.
	Next LSN
}

// Error returns path, offset, reason and LSN, and the checksums if they differ.
func (e *CorruptError) Error() string {
	s := fmt.Sprintf("segment: %s: at %d: %s", e.Path, e.Offset, e.Reason)
	if e.Stored != e.Computed {
		s += fmt.Sprintf(" %016x, want %016x", e.Stored, e.Computed)
	}
	if e.LSN != 0 {
		s += fmt.Sprintf(" (LSN %d)", e.LSN)
	}
	return s
}

// Is makes every CorruptError an [ErrCorrupt].
func (e *CorruptError) Is(target error) bool { return target == ErrCorrupt }

// UnreadableError says that a read has failed with an I/O error, and where. It is no [ErrCorrupt], since
// the disk may return the bytes later.
type UnreadableError struct {
	Path   string // the file
	Offset int64  // of the first byte that cannot be read
	Err    error  // of the file system

	// The records from LSN up to, and without, Next cannot be read. A reader can go on at Next. Reads of a
	// wal.Log set both. 0: unknown.
	LSN, Next LSN
}

// Error returns path, offset, LSNs and cause, and names the repair.
func (e *UnreadableError) Error() string {
	s := fmt.Sprintf("segment: %s: at %d: the disk cannot read it", e.Path, e.Offset)
	switch {
	case e.LSN != 0 && e.Next > e.LSN+1:
		s += fmt.Sprintf(" (LSNs %d to %d)", e.LSN, e.Next-1)
	case e.LSN != 0:
		s += fmt.Sprintf(" (LSN %d)", e.LSN)
	}
	cause := e.Err
	if named, ok := cause.(*fs.PathError); ok {
		cause = named.Err
	}
	return fmt.Sprintf("%s: %v: if that lasts, stop the program and run walctl repair %s", s, cause, filepath.Dir(e.Path))
}

// Is makes every UnreadableError an [ErrUnreadable].
func (e *UnreadableError) Is(target error) bool { return target == ErrUnreadable }

// Unwrap returns the error of the file system.
func (e *UnreadableError) Unwrap() error { return e.Err }

// readError returns err, with which a read at off has failed. An error of the disk becomes an [UnreadableError].
func readError(path string, off int64, err error) error {
	if !vfs.IsUnreadable(err) || errors.Is(err, ErrUnreadable) {
		return err
	}
	return &UnreadableError{Path: path, Offset: off, Err: err}
}

// VersionError says which file is of a newer version, and which part of it is unknown. Use a newer
// version of this module to read the file.
type VersionError struct {
	Path   string
	Offset int64
	What   string // "version 2", "incompatible features 0x1", "frame type 9"
}

// Error returns path, offset and the unknown part.
func (e *VersionError) Error() string {
	return fmt.Sprintf("segment: %s: at %d: %s is not known to this version", e.Path, e.Offset, e.What)
}

// Is makes every VersionError an [ErrVersion].
func (e *VersionError) Is(target error) bool { return target == ErrVersion }

// SyncError wraps the error of a sync. The bytes that it covered may or may not be durable, and
// another sync would prove nothing. Do not repeat it.
type SyncError struct{ Err error }

// Error returns the text of the wrapped error, which names the call.
func (e *SyncError) Error() string { return e.Err.Error() }

// Unwrap returns the wrapped error.
func (e *SyncError) Unwrap() error { return e.Err }

func syncError(err error) error {
	if _, ok := err.(*SyncError); ok || err == nil {
		return err
	}
	return &SyncError{Err: err}
}
