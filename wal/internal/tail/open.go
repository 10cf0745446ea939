package tail

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/supply"
)

// This file resumes a log after its recovery, and ends it at Close.

// Resume completes a recovery. If the recovery changed the end of the log, Resume opens a segment
// after it, with a mark, and syncs both. The mark proves that all recovered records are durable.
// The segment keeps the bytes that recovery cut off from coming back. Resume also opens one if the
// meta is plain and must be encrypted, or with Early if none is ready and the newest has records. Otherwise
// a recovery that has cut nothing off needs no segment: FRONT gets the proof.
//
// On a full disk Resume may leave that segment to the first append. It returns an error only if the
// log cannot go on. A checkpoint always needs that segment: see [Tail.unend].
func (t *Tail) Resume(plan *recovery.Plan) error {
	if err := t.declareCodec(); err != nil {
		return err
	}
	begins := t.hasPlainMeta() || t.Early && !t.supply.IsReady() && !t.endsBlank()
	if plan.Proved != 0 && !begins {
		t.owesSegment = true
		return t.prove(plan.Proved)
	}
	if err := t.repairFront(plan); err != nil || !plan.Renew && !begins {
		return err
	}
	return t.goOn(plan)
}

// endsBlank reports whether the log has a newest segment without records. A crash loop must not add another at each start.
func (t *Tail) endsBlank() bool { return len(t.next.Segments) > 0 && !t.newestHasRecords() }

// prove notes in FRONT that the newest segment is durable up to end. So later damage there is no torn tail.
func (t *Tail) prove(end int64) error {
	to := t.frontOf(t.chain.First.Load(), 0)
	to.Proved = end
	err := t.writeFront(to)
	if t.failed != nil {
		return fmt.Errorf("wal: %w", t.failed)
	}
	if err != nil {
		t.Logger.Warn("wal: FRONT could not note that the recovered records are durable; the first append notes it", "err", err)
	}
	return nil
}

// goOn is the part of Resume that opens a segment.
func (t *Tail) goOn(plan *recovery.Plan) error {
	err := t.renew(plan)
	ended := t.front.Ended
	if err == nil && ended {
		err = t.unend()
	}
	if t.failed != nil {
		return fmt.Errorf("wal: %w", t.failed)
	}
	if !plan.GivenUp && t.undamaged && !ended {
		if err != nil {
			t.Logger.Warn("wal: no segment could be opened after the recovery; the first append tries again", "err", err)
		}
		return nil
	}
	if err != nil {
		return err
	}
	if err := plan.Finish(); err != nil { // it renames files that the log needed until now
		return fmt.Errorf("wal: %w", err)
	}
	return nil
}

// unend makes an ordinary log of a checkpoint, after renew has begun a segment that follows its
// end. From then on FRONT ends the log no more. Without the segment, the bytes after the end would
// count: they may be a seal, which names a segment that the checkpoint lacks. After a crash before
// that, the checkpoint is as it was, and the next Open removes the segment.
func (t *Tail) unend() error {
	to := t.frontOf(t.chain.First.Load(), 0)
	to.Ended, to.End = false, segment.Pin{}
	return t.writeFront(to)
}

// repairFront writes FRONT if plan asks for that. It returns an error only if the log cannot go on
// with the old FRONT.
func (t *Tail) repairFront(plan *recovery.Plan) error {
	due, must := plan.FrontDue()
	if !due {
		return nil
	}
	err := t.writeFront(t.frontOf(t.chain.First.Load(), 0))
	if err != nil && (must || t.failed != nil) {
		return err
	}
	if err != nil {
		t.Logger.Warn("wal: the two copies in FRONT differ and could not be made equal; the newer one counts", "err", err)
	}
	return nil
}

// renew opens the segment that follows a recovery, and writes a mark to it. Both are durable when
// it returns.
func (t *Tail) renew(plan *recovery.Plan) error {
	if plan.GivenUp {
		t.compat = segment.CompatGivenUp
		defer func() { t.compat = 0 }()
	}
	err := t.openEmpty()
	if err == nil {
		err = t.syncAll()
	}
	if err == nil {
		t.Mark()
		err = t.syncAll()
	}
	return t.classify(err)
}

// Finish ends the log cleanly. It syncs all groups, and writes and syncs a mark that says that the
// log was closed. It names the last segment and its length in FRONT, and frees the space after it.
// All ops must be written. [Tail.Failed] says whether it failed.
func (t *Tail) Finish() {
	if t.owesSegment && t.failed == nil && !t.newest().Written {
		_ = t.beginNext() // it takes the mark, and lets the log free the space in the one before
	}
	if t.active == nil {
		t.failed = t.syncUntil(t.frontDue) // FRONT may have to name the newest segment
		if t.failed == nil && t.Early {
			_ = t.writeFront(t.closingFront()) // or the next Open makes another segment
		}
		return
	}
	t.Sync()
	if t.failed != nil {
		return
	}
	err := t.writeMark((*segment.Writer).MarkClosed)
	if err == nil {
		t.failed = t.syncAll()
	} else if supply.IsFatal(err) {
		t.failed = err
	} else {
		_ = t.endActive(err)
	}
	if t.failed != nil || t.active == nil {
		return
	}
	// Open takes a file that is shorter than its full size for damaged, unless FRONT has its length.
	to := t.closingFront()
	to.Trimmed, to.Length = t.active.Header().ID, t.active.Off()
	to.MetaSum = t.metaSum()
	if err = t.writeFront(to); err == nil {
		err = t.active.Trim()
	}
	if err != nil && t.failed == nil {
		t.Logger.Warn("wal: the unused space of the last segment could not be freed", "path", t.active.Path(), "err", err)
	}
}

// metaSum returns the field MetaSum for the FRONT that ends the active segment.
func (t *Tail) metaSum() uint64 {
	if t.hasDropped {
		return 0
	}
	return frontfile.SumMeta(t.active.Header().Salt, cmp.Or(t.written.meta, &codec.Meta{}).Stored)
}

// closingFront returns the last FRONT of this run. With Early, it first leaves a segment for the next run.
func (t *Tail) closingFront() frontfile.Front {
	to := t.frontOf(t.chain.First.Load(), 0)
	if t.Early {
		to.Ready = t.supply.Leave()
	}
	return to
}

// Close closes the files. It waits for the sync that runs, for background jobs, and for all reads
// of the files.
func (t *Tail) Close() error {
	t.wait()
	t.supply.Close()
	var errs []error
	for _, list := range []chain.List{*t.chain.List(), t.next.Segments, t.dropped} {
		errs = append(errs, list.Close())
	}
	return errors.Join(append(errs, t.frontFile.Close())...)
}

// Rest frees the memory that earlier appends have used. The next append allocates it again.
func (t *Tail) Rest() {
	if t.active != nil {
		t.active.Forget()
	}
	if !t.syncer.running {
		t.syncer.job = job{} // it keeps the memory of ended segments
	}
}
