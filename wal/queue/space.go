package queue

import (
	"context"
	"errors"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// This file gives space back. The queue says which items it no longer needs, and the log decides what that frees.

func isFull(err error) bool { return errors.Is(err, wal.ErrNoSpace) || vfs.IsNoSpace(err) }

// reclaim gives up the items that the durable ledger does not need. Requires saving.
func (q *Queue) reclaim(load inner.Load) error { return q.inner.Obsolete(q.saving.front, load) }

// keepFilesInLimit truncates for a Put near MaxBytes. The background alone would let fast producers outgrow that limit.
// It returns only the error of ctx.
func (q *Queue) keepFilesInLimit(ctx context.Context) error {
	return q.upkeep.Do(ctx, func() error {
		if !q.inner.FreesSegment(q.front()) {
			return nil
		}
		return q.withSaving(ctx, func() {
			_ = q.saveAndReclaim(anywhere) // the background tries again, and reports it
		})
	})
}

// withSaving calls work while it holds saving. It returns only the error of ctx.
func (q *Queue) withSaving(ctx context.Context, work func()) error {
	if err := q.saving.LockContext(ctx); err != nil {
		return err
	}
	defer q.saving.Unlock()
	work()
	return nil
}

// makeSpace frees what it can for a Put that has found the disk full. Requires saving.
func (q *Queue) makeSpace() {
	front := q.front()
	// If the save fails, a crash only forgets counts. The next write tells whether the truncation has helped.
	_ = q.save(anywhere)
	_ = q.withReserve(func() error { return q.inner.Obsolete(front, inner.DiskFull) })
	if front > q.log.LastLSN() { // only the reserve is left to free, and the log takes no item until KeepFree is free
		q.releaseReserve()
	}
	_ = q.saveSkip()
}

// withReserve calls try. If the disk is full, it gives up the reserve, and tries again. Requires saving.
func (q *Queue) withReserve(try func() error) error {
	err := try()
	if isFull(err) && q.saving.reserve.Size() > 0 {
		q.releaseReserve()
		err = try()
	}
	return err
}

// releaseReserve does not wait for a file system that frees space late. The space stays free, since fillReserve needs twice
// as much. Requires saving.
func (q *Queue) releaseReserve() {
	_ = q.saving.reserve.Resize(0) // the next write reports a disk that is still full
}

// reserveSize is enough for the usual KeepFree, and a few small segments.
func (q *Queue) reserveSize() int64 { return min(q.opts.Log.KeepFree, defaultKeepFree) + 32<<10 }

func (q *Queue) hasReserve() bool { return q.saving.reserve.Size() >= q.reserveSize() }

// fillReserve takes the space of the files LEDGER and RESERVE, if the disk has it. Requires saving.
func (q *Queue) fillReserve() {
	_ = q.saving.file.prepare()                // or the next save that needs it does
	_ = q.saving.reserve.Fill(q.reserveSize()) // a later Put wakes the background for another try
}
