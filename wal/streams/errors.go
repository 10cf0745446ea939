package streams

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/wal"
)

// The errors of this package. Test them, and those of package wal, with errors.Is.
var (
	// ErrDeleted: the stream was deleted. Another stream may have its name now. The error is also
	// [wal.ErrClosed].
	ErrDeleted = fmt.Errorf("%w: the stream was deleted", wal.ErrClosed)

	// ErrForeign: the directory has a log that is not a set of streams.
	ErrForeign = errors.New("the log is not a set of streams")
)

// errNameTaken is the fs.ErrExist of a stream. An error of the file system may be fs.ErrExist too.
var errNameTaken = fmt.Errorf("%w", fs.ErrExist)

// errOwned refuses a change of a machine's stream.
var errOwned = fmt.Errorf("%w: the stream has a state machine: open it with package machine and Options.Set, and call Machine.Do",
	wal.ErrOwned)

// fail adds the name of st to err.
func (st *Stream) fail(err error) error { return named(st.name, err) }

func (st *Stream) failAt(lsn LSN, err error) error {
	return st.fail(fmt.Errorf("LSN %d: %w", lsn, err))
}

// named quotes each legal name whole, and only the beginning of a longer one.
func named(name string, err error) error {
	return fmt.Errorf("stream %.*q: %w", streamop.MaxName, name, err)
}

func below(lsn, first LSN) error {
	return fmt.Errorf("%w: LSN %d, want at least %d", wal.ErrTruncated, lsn, first)
}

func above(lsn, last LSN) error {
	return fmt.Errorf("%w: LSN %d, want at most %d", wal.ErrNotFound, lsn, last)
}

func tooLarge(what string, size, most int64) error {
	if size <= most {
		return nil
	}
	return fmt.Errorf("%w: %s of %d bytes, want at most %d", wal.ErrTooLarge, what, size, most)
}

// corrupt returns the error for a record of the log that has the right checksum and the wrong
// content, or that the log lacks.
func (s *Set) corrupt(pos LSN, reason string) error {
	return &wal.CorruptError{Path: s.dir, LSN: pos, Reason: reason}
}

// passes reports whether err has failed an append, and the log goes on.
func passes(err error) bool {
	return err != nil && !errors.Is(err, wal.ErrFailed) && !errors.Is(err, wal.ErrClosed)
}
