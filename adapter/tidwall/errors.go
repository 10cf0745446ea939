package wal

import (
	"errors"
	"fmt"

	tidemark "github.com/tidemark/tidemark/wal"
)

// The errors of tidwall/wal, with the same texts. Open and the methods of Log never wrap them, so a
// caller may compare with ==.
var (
	// ErrCorrupt: durable data is damaged. The command walctl verify says where, and so does a line
	// to Options.Log.Logger. It wraps [tidemark.ErrCorrupt]. [Open] never returns it.
	ErrCorrupt error = &renamedError{"log corrupt", tidemark.ErrCorrupt}

	// ErrClosed: the log is closed. It wraps [tidemark.ErrClosed].
	ErrClosed error = &renamedError{"log closed", tidemark.ErrClosed}

	// ErrNotFound: the log has no entry with that index.
	ErrNotFound = errors.New("not found")

	// ErrOutOfOrder: an index is not the one after the last. The log wrote nothing.
	ErrOutOfOrder = errors.New("out of order")

	// ErrOutOfRange: the index of a truncation is outside the log, or the truncation would drop all
	// entries without Options.AllowEmpty.
	ErrOutOfRange = errors.New("out of range")

	// ErrEmptyLog: truncations have dropped all entries. Open the log with Options.AllowEmpty.
	ErrEmptyLog = errors.New("empty log")
)

// The errors that tidwall/wal does not have. Test them with errors.Is.
var (
	// ErrForeign: the directory has a Tidemark log that this package did not write.
	ErrForeign = errors.New("tidwall: the log belongs to another program")

	// ErrNotImported: the directory has files of tidwall/wal, or an import that did not finish.
	// See [Import].
	ErrNotImported = errors.New("tidwall: the log is not imported")
)

// renamedError is an error of Tidemark with the text of tidwall/wal.
type renamedError struct {
	text  string
	cause error
}

func (e *renamedError) Error() string { return e.text }
func (e *renamedError) Unwrap() error { return e.cause }

// translate returns the error of this package for an error of Tidemark, or nil for nil. The
// caller must not hold Log.mu, since the logger may call the log.
func (o *Options) translate(err error) error {
	switch {
	case err == nil, err == ErrOutOfRange:
		return err
	case errors.Is(err, tidemark.ErrClosed):
		return ErrClosed
	case errors.Is(err, tidemark.ErrConflict):
		return ErrOutOfOrder
	case errors.Is(err, tidemark.ErrNotFound), errors.Is(err, tidemark.ErrTruncated):
		return ErrNotFound
	case errors.Is(err, tidemark.ErrCorrupt):
		o.logDamage(err)
		return ErrCorrupt
	}
	return fmt.Errorf("tidwall: %w", err)
}

func (o *Options) logDamage(err error) {
	if o.Log.Logger != nil {
		o.Log.Logger.Error("tidwall: log corrupt", "err", err)
	}
}
