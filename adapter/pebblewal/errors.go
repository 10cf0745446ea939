package pebblewal

import (
	"errors"
	"fmt"
)

// The errors of this package. Test them with errors.Is, as those of wal and pebble.
var (
	// ErrForeign: the directory has the log of another program, or a plain Pebble database.
	ErrForeign = errors.New("not a pebblewal database")

	// ErrNoLog: Pebble's directory has no log. Either the log is missing, or the database never had
	// one. Put the log back, or call [Attach].
	ErrNoLog = errors.New("the database has no log")

	// ErrMismatch: the log and Pebble's directory do not fit. They belong to different databases,
	// or one is an older copy, or Pebble's is missing. Restore both from one checkpoint.
	// [DB.Replicate] returns it for the batches of another database.
	ErrMismatch = errors.New("the log does not match the database")

	// ErrInvalidBatch: Pebble cannot apply the batch, or the batch writes Options.AppliedKey. A
	// range that starts after its end is invalid too, and so is a range key with an empty start.
	ErrInvalidBatch = errors.New("invalid batch")

	// ErrRole: a replica got a write of its own, or a DB that is no replica got [DB.Replicate].
	ErrRole = errors.New("wrong role")
)

var errNoName = errors.New("the name of the directory is empty")

// wrap puts the name of the package and of the operation before an error. It returns nil for nil.
func wrap(op string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("pebblewal: %s: %w", op, err)
}
