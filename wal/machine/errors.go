package machine

import (
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
)

// The errors of this package. Test them, and those of package wal, with errors.Is.
var (
	// ErrApply: Apply has panicked, or a Store has returned an error from it. The text has the LSN and the cause.
	// The state may have a part of the change, so the machine stops: it neither shows nor saves that state.
	// The record stays in the log. Correct Apply or remove the cause, and open the machine again.
	ErrApply = errors.New("a record could not be applied")

	// ErrBehind: the log has reached Options.MaxUnsaved, and the last save has failed. The text has the cause.
	// The record is certainly not in the log. Calls succeed again once a save does. If that needs a deletion, see
	// [Machine.Shrink].
	ErrBehind = errors.New("machine: too many bytes are not saved")

	// ErrGap: the saved state and the log do not meet. The text says how to go on.
	ErrGap = errors.New("records are missing")

	// ErrForeign: the log or stream is not of this kind of machine.
	ErrForeign = errors.New("the log is of another kind")
)

// isFull reports whether err is that of a full disk, after which the log goes on.
func isFull(err error) bool {
	return (errors.Is(err, wal.ErrNoSpace) || vfs.IsNoSpace(err)) && !errors.Is(err, wal.ErrFailed)
}

// catching calls code of the user, and returns its panic as an error.
func catching(f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	return f()
}

var errExited = errors.New("its goroutine has exited")

// isolated is catching on another goroutine. So it also returns if f calls runtime.Goexit, as a failed test does.
func isolated(f func() error) error {
	j := newJob()
	go func() {
		err := errExited
		defer func() { j.finish(err) }()
		err = catching(f)
	}()
	<-j.done
	return j.err
}

// notApplied hides the cause from errors.Is. A Store's ErrNoSpace would claim that the record is not in the log.
func notApplied(lsn wal.LSN, cause error) error {
	return fmt.Errorf("%w: LSN %d: %v", ErrApply, lsn, cause)
}

// withRemedy adds to an error of damaged or unreadable data what an operator can do.
func (m *core) withRemedy(err error) error {
	switch {
	case errors.Is(err, wal.ErrCorrupt):
		return fmt.Errorf("%w. Run walctl verify, which names the repair, or restore a backup or an archive", err)
	case errors.Is(err, wal.ErrUnreadable) && m.opts.Log.ReadOnly:
		return withSaveFirst(err)
	}
	return err
}

// withSaveFirst adds to a read error that a running writer has the state in memory. That may be its only whole copy.
func withSaveFirst(err error) error {
	return fmt.Errorf("%w. But while the machine's writer runs, call its Save first, and try again", err)
}
