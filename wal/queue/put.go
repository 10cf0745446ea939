package queue

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// Put adds an item, and returns its ID once it is durable. Concurrent calls share one write and one sync. The queue does not
// keep data.
//
// After [wal.ErrUnknownOutcome], the item may or may not be in the queue. After any other error it is certainly not:
//   - [ErrFull]: the queue is at a limit.
//   - The error of ctx. It is also ErrFull if the items did not fit, and ErrUnknownOutcome if their write had begun.
//   - [wal.ErrNoSpace]: the disk is full. Put succeeds again once the consumers have freed space.
//   - [wal.ErrTooLarge]: the item exceeds Options.MaxBytes or Options.Log.MaxRecordSize.
//   - Another error of [wal.Log.Append].
func (q *Queue) Put(ctx context.Context, data []byte) (ID, error) { return q.PutBatch(ctx, data) }

// PutBatch is [Queue.Put] for several items, which get consecutive IDs from first on. After a crash the queue has all of them
// or none. Together they may have MaxRecordSize or SegmentSize bytes. Without items, PutBatch returns 0 and does nothing.
func (q *Queue) PutBatch(ctx context.Context, items ...[]byte) (first ID, err error) {
	size, err := q.opts.sizeOf(items)
	if err != nil || len(items) == 0 {
		return 0, err
	}
	first, err = q.write(ctx, items, size)
	if !errors.Is(err, wal.ErrNoSpace) || errors.Is(err, wal.ErrUnknownOutcome) {
		return first, err
	}
	ended := q.upkeep.Do(ctx, func() error { return q.withSaving(ctx, q.makeSpace) })
	if ended != nil {
		return 0, fmt.Errorf("%w: %w", err, ended)
	}
	return q.write(ctx, items, size)
}

// The most bytes that the log adds.
const (
	groupOverhead  = 64 // to a write
	recordOverhead = 23 // to a record or a meta
	codecOverhead  = 40 // to an encrypted one
)

// sizeOf returns the most bytes that items take in the log, or wal.ErrTooLarge.
func (o *Options) sizeOf(items [][]byte) (int64, error) {
	var size int64
	for _, data := range items {
		if most := o.Log.MaxRecordSize - queuefmt.HeaderSize; len(data) > most {
			return 0, fmt.Errorf("%w: an item of %d bytes, want at most %d: see MaxRecordSize", wal.ErrTooLarge, len(data), most)
		}
		size += int64(len(data) + queuefmt.HeaderSize)
	}
	if most := max(int64(o.Log.MaxRecordSize), o.Log.SegmentSize); size > most {
		return 0, fmt.Errorf("%w: a batch of %d bytes, want at most %d: see MaxRecordSize", wal.ErrTooLarge, size, most)
	}
	size += o.overhead(len(items))
	if o.MaxBytes > 0 && size > o.MaxBytes {
		return 0, fmt.Errorf("%w: the Put has %d bytes with its headers, and MaxBytes is %d", wal.ErrTooLarge, size, o.MaxBytes)
	}
	return size, nil
}

func (o *Options) overhead(records int) int64 {
	if o.Log.Codec != nil {
		return groupOverhead + int64(records)*(recordOverhead+codecOverhead)
	}
	return groupOverhead + int64(records)*recordOverhead
}

func (q *Queue) write(ctx context.Context, items [][]byte, size int64) (ID, error) {
	if q.skipUnsaved.Load() {
		return 0, errSkipUnsaved
	}
	if err := q.admit(ctx, size); err != nil {
		return 0, err
	}
	header := queuefmt.ItemHeader(time.Now())
	var w inner.Begun
	err := q.inner.Begin(ctx, header[:], items, &w)
	if err == nil {
		err = w.Wait(ctx)
		if err != nil && err == ctx.Err() {
			q.finishAlone(w, size)
			return 0, fmt.Errorf("%w: %w", wal.ErrUnknownOutcome, err)
		}
	}
	q.endWrite(ctx, w.First(), size, err)
	if err != nil {
		return 0, err
	}
	return q.idAt(w.First()), nil
}

// finishAlone waits in the background for a write whose caller has given up. Its bytes count as being written until then.
func (q *Queue) finishAlone(w inner.Begun, size int64) {
	q.abandoned.Go(func() {
		err := w.Wait(context.Background())
		q.endWrite(context.Background(), w.First(), size, err)
	})
}

// endWrite follows each successful admit.
func (q *Queue) endWrite(ctx context.Context, first ID, size int64, err error) {
	q.usage.Lock()
	q.usage.writing -= size
	if err == nil {
		q.usage.stored += size
		q.usage.owed = max(0, q.usage.owed-size)
	}
	over := q.opts.MaxBytes > 0 && q.usage.stored > q.opts.MaxBytes
	q.usage.Unlock()
	q.written.Fire()
	if err != nil {
		return
	}
	if over && q.opts.WhenFull == DropOldest {
		q.dropExcess(ctx, first)
	}
	if !q.hasReserve() { // the disk was full, and may have space again
		q.wakeBackground()
	}
}

// awaitWrites returns once no Put writes. The queue must be closed.
func (q *Queue) awaitWrites() {
	for {
		written := q.written.Arm()
		q.usage.Lock()
		writing := q.usage.writing
		q.usage.Unlock()
		if writing == 0 {
			return
		}
		<-written
	}
}
