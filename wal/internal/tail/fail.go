package tail

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/supply"
)

// This file handles failed writes.

// The first two errors do not end the log. The third mostly comes with a failure, which does. Package wal says what each of
// them means to a caller.
var (
	ErrNoSpace        = errors.New("wal: no space")
	ErrNotReady       = errors.New("wal: not ready")
	ErrUnknownOutcome = errors.New("wal: outcome unknown")
)

// Loss says which ops were given up: the one at From, and all that are ordered after it.
type Loss struct {
	From    uint64 // position of the op that could not be written
	Size    int64  // of its frames, in bytes
	Err     error  // ErrNoSpace or ErrNotReady, with the cause
	Outcome error  // for the callers: Err or, if a part of the op may be left in the file, ErrUnknownOutcome
}

// classify returns err as callers get it: wrapped in ErrNoSpace or ErrNotReady. If err is fatal,
// the Tail fails.
func (t *Tail) classify(err error) error {
	switch {
	case err == nil:
		return nil
	case supply.IsFatal(err):
		t.failed = err
		return err
	case vfs.IsFull(err):
		return fmt.Errorf("%w: %w%s", ErrNoSpace, err, t.chain.HeldNote())
	}
	return fmt.Errorf("%w: %w", ErrNotReady, err)
}

// writeFailed handles err, with which the op at index at could not be written. The drafts of that
// op begin at start in the turn's buffer. If again is true, the caller writes the op once more.
// Otherwise loss says what was given up or, with loss nil, the Tail has failed.
//
// A full disk does not end the log. writeFailed clears the file after the last whole group, and
// syncs it, before any append returns. This guarantees that the groups before are durable, and that
// the failed one never comes back. A copy-on-write file system may lack the space to clear the
// file. Then the outcome is unknown until the next segment says where this one ends.
//
// A truncation that fails leaves the active segment as it was: that segment is synced, and the
// truncation has written only to a new one.
//
// A write may find no space while files are being removed. Then writeFailed waits for their space
// and returns again, once in a turn. If the space could not be reserved, package supply has waited
// already.
func (t *Tail) writeFailed(work *Work, at, start int, err error) (loss *Loss, again bool) {
	o := &work.Ops[at]
	if supply.IsFatal(err) {
		t.failed = err
		return nil, false
	}
	again = !work.retried && t.handed >= o.Seq && t.supply.Frees()
	unsure := false
	if o.Truncate == TruncateNot {
		left := t.endActive(err)
		if t.failed != nil {
			return nil, false
		}
		unsure = left != nil && !supply.IsUnwritten(err)
		again = again && !unsure
	}
	t.supply.FreeSpares()
	t.handed = t.written.seq
	if again {
		t.supply.Await()
		work.retried = true
		segment.Redraft(work.Buf[start:work.Ops[len(work.Ops)-1].End])
		return nil, true
	}
	loss = &Loss{From: o.Seq, Size: int64(o.End - start), Err: t.classify(err)}
	loss.Outcome = loss.Err
	if unsure {
		loss.Outcome = fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	return loss, false
}

// endActive clears the active segment after its last whole group, and ends the segment. cause is
// the error of the group that could not be written. If only a file descriptor was missing, the
// segment stays active.
//
// An error says that a part of the failed group may be left in the file. If it is fatal, the Tail
// has failed.
func (t *Tail) endActive(cause error) error {
	if t.active == nil || vfs.IsNotOpen(cause) {
		return nil
	}
	err := t.syncAll()
	if err == nil {
		err = t.active.Cut()
	}
	if err != nil && supply.IsFatal(err) {
		t.failed = err
		return err
	}
	t.pin, t.active = t.active.End(), nil
	return err
}
