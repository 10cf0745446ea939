package queue

import (
	"context"
	"errors"
	"math"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
)

// This file gives space back. A truncation takes syncs, so the queue truncates only if that frees a segment.

// The log never drops its newest segment. So an empty queue begins another, if the newest has at least so many bytes of items.
const (
	anyRotation   = 0       // on a full disk
	worthRotation = 1 << 20 // when the queue is idle, or closes
	noRotation    = math.MaxInt64
)

func isFull(err error) bool { return errors.Is(err, wal.ErrNoSpace) || vfs.IsNoSpace(err) }

// reclaim drops the segments that the durable ledger does not need. Requires saving.
func (q *Queue) reclaim(rotation int64) error { return q.truncate(q.saving.front, rotation) }

// truncate drops the segments before item front. Requires saving.
func (q *Queue) truncate(front ID, rotation int64) error {
	var err error
	switch {
	case q.hasDeadSegment(front), q.unheld(front) < front: // the log then reports the hold to walctl
		err = q.log.TruncateFront(front)
	case len(q.inside.Chain.Spent()) > 0: // an archive may have caught up
		err = q.log.TruncateFront(q.log.FirstLSN())
	}
	if err != nil || !q.hasDeadTail(front, rotation) {
		return err
	}
	if err := q.rotate(rotation); err != nil {
		return err
	}
	return q.log.TruncateFront(front)
}

// rotate begins a segment. Just after Open, only a write does that. Requires saving.
func (q *Queue) rotate(rotation int64) error {
	switch {
	case q.log.Stats().Rotations == 0:
		q.saving.logged = false
		return q.writeLedger(onlyInLog)
	case rotation == anyRotation: // a full disk may need the file that is ready
		return q.log.Rotate()
	}
	return q.inside.Line.RotateSmall()
}

// unheld returns front, or the item of an earlier hold.
func (q *Queue) unheld(front ID) ID {
	if holds := q.log.Holds(); len(holds) > 0 {
		return min(front, holds[0].LSN)
	}
	return front
}

// hasDeadSegment reports whether a truncation at front would drop a segment that the log still counts as its own.
func (q *Queue) hasDeadSegment(front ID) bool {
	at, err := q.inside.Chain.List().At(q.unheld(front))
	return err == nil && at > len(q.inside.Chain.Spent())
}

// hasDeadTail reports whether the log has no item from front on, and its newest segment is worth a rotation. That needs items
// of that size, or a file that has grown to twice that size.
func (q *Queue) hasDeadTail(front ID, size int64) bool {
	list := *q.inside.Chain.List()
	if len(list) == 0 || front <= q.log.LastLSN() {
		return false
	}
	newest := list[len(list)-1]
	if newest.LoadHead() != nil {
		return false
	}
	hasItems := newest.Base() < front && newest.End.Load() >= size
	hasGrown := size != anyRotation && newest.Header.Size/2 >= max(size, q.opts.Log.FirstSegmentSize)
	return hasItems || hasGrown
}

// hasLeftovers reports whether space may come back without a further acknowledgement. Requires saving.
func (q *Queue) hasLeftovers() bool {
	front := q.saving.front
	return len(q.inside.Chain.Spent()) > 0 || q.unheld(front) < front || q.hasDeadSegment(front) ||
		q.hasDeadTail(front, worthRotation)
}

// keepFilesInLimit truncates for a Put near MaxBytes. The background alone would let fast producers outgrow that limit.
func (q *Queue) keepFilesInLimit(ctx context.Context) {
	if !q.hasDeadSegment(q.front()) || q.saving.lockContext(ctx) != nil {
		return
	}
	defer q.saving.unlock()
	_ = q.saveAndReclaim(anywhere) // the background tries again, and reports it
}

// makeSpace frees what it can for a Put that has found the disk full. It returns only the error of ctx.
func (q *Queue) makeSpace(ctx context.Context) error {
	if err := q.saving.lockContext(ctx); err != nil {
		return err
	}
	defer q.saving.unlock()
	q.inside.Chain.Keeps.RemoveLapsing()
	front := q.front()
	// If the save fails, a crash only forgets counts. The next write tells whether the truncation has helped.
	_ = q.save(anywhere)
	_ = q.withReserve(func() error { return q.truncate(front, anyRotation) })
	if front > q.log.LastLSN() { // only the reserve is left to free, and the log takes no item until KeepFree is free
		q.releaseReserve()
	}
	return nil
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
	_ = q.saving.file.prepare() // or the next save that needs it does
	if !q.hasReserve() {
		_ = q.saving.reserve.Resize(q.reserveSize()) // a later Put wakes the background for another try
	}
}
