package pebblewal

import (
	"errors"
	"fmt"
)

// The errors of this package. Test them, and those of wal and pebble, with errors.Is.
var (
	// ErrForeign: the directory has the log of another program, or a plain Pebble database.
	ErrForeign = errors.New("not a pebblewal database")

	// ErrNoLog: Pebble's directory has no log. If the database never had one, call [Attach].
	// Otherwise check Options.LogDir, or put the log back. If the log is lost, call Attach with
	// Options.LogIsLost.
	ErrNoLog = errors.New("the database has no log")

	// ErrMismatch: the log and Pebble's directory do not fit. They belong to different databases,
	// or one is an older copy, or Pebble's is missing. Restore both from one checkpoint. If walctl
	// repair has given up batches, you may call [Attach] with Options.LogIsLost instead.
	// Open also returns it if dir/log has a log and Options.LogDir names another directory: then
	// correct LogDir. [DB.Replicate] returns it for the batches of another database or history.
	ErrMismatch = errors.New("the log does not match the database")

	// ErrInvalidBatch: Pebble cannot apply the batch, or the batch writes Options.AppliedKey. A
	// range that starts after its end is invalid too, and so is a range key with an empty start.
	ErrInvalidBatch = errors.New("invalid batch")

	// ErrRole: a replica got a write of its own, or a DB that is not a replica got [DB.Replicate].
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
