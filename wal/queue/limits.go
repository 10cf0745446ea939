package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tidemark/tidemark/internal/spin"
	"github.com/tidemark/tidemark/wal"
)

// usage estimates how close the queue is to its limits, and errs towards full. So a Put reads the disk only near a limit.
// It has its own lock, so that producers and consumers do not wait for each other.
type usage struct {
	spin.Mutex
	stored  int64     // bytes from the front on at the last measurement, plus all that were written since
	writing int64     // bytes of admitted items whose writes have not ended
	owed    int64     // bytes of items that have yet to pay for the saves in the log
	oldest  time.Time // no item is older
	waiting int       // calls of Put that wait for room
	refused uint64
}

// admit returns nil once the caller may write items of that size.
func (q *Queue) admit(ctx context.Context, size int64) error {
	if err := cmp.Or(q.abandoned.Admit(ctx), ctx.Err()); err != nil {
		return err
	}
	q.usage.Lock()
	if q.usage.waiting == 0 && !q.isClosed() && q.hasRoom(size) {
		q.usage.writing += size
		q.usage.Unlock()
		return nil
	}
	q.usage.waiting++
	q.usage.Unlock()

	err := q.awaitRoom(ctx, size)

	q.usage.Lock()
	defer q.usage.Unlock()
	q.usage.waiting--
	switch {
	case err == ErrFull:
		q.usage.refused++
		return q.whyFull(size)
	case err != nil && err == ctx.Err() && !q.hasRoom(size):
		q.usage.refused++
		return fmt.Errorf("%w: %w", q.whyFull(size), err)
	}
	return err
}

// hasRoom judges by the estimates. Requires usage.
func (q *Queue) hasRoom(size int64) bool {
	fits := q.opts.MaxBytes == 0 || size <= q.opts.MaxBytes-q.usage.stored-q.usage.writing
	return q.opts.WhenFull == DropOldest || fits && !q.isOld(q.usage.oldest)
}

func (q *Queue) isOld(put time.Time) bool {
	return q.opts.MaxAge > 0 && time.Since(put) > q.opts.MaxAge
}

// whyFull returns an ErrFull that names the limit and the slowest consumer. Requires usage.
func (q *Queue) whyFull(size int64) error {
	holder := "the queue has no consumer"
	q.mu.Lock()
	defer q.mu.Unlock()
	if c := q.mu.slowest(); c != nil {
		holder = fmt.Sprintf("consumer %q needs item %d", c.name, q.idAt(c.oldest()))
	}
	if q.isOld(q.usage.oldest) {
		return fmt.Errorf("%w: an item is older than MaxAge, %v; %s", ErrFull, q.opts.MaxAge, holder)
	}
	return fmt.Errorf("%w: %d bytes more would exceed MaxBytes, %d; %s", ErrFull, size, q.opts.MaxBytes, holder)
}

// awaitRoom is admit near a limit.
func (q *Queue) awaitRoom(ctx context.Context, size int64) error {
	if err := q.limiting.LockContext(ctx); err != nil {
		return err
	}
	defer q.limiting.Unlock()
	for {
		freed := q.freed.Arm()
		written := q.written.Arm()
		failed := q.inner.News() // also fires for other news of the log
		admitted, err := q.tryAdmit(ctx, size)
		if err != nil {
			return err
		}
		if admitted {
			err = cmp.Or(q.keepFilesInLimit(ctx), ctx.Err())
			if err != nil {
				q.endWrite(ctx, 0, size, err)
			}
			return err
		}
		select {
		case <-freed:
		case <-written:
		case <-failed:
		case <-q.stop:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// tryAdmit returns false without an error if the Put must wait. Requires limiting.
func (q *Queue) tryAdmit(ctx context.Context, size int64) (bool, error) {
	if err := q.inner.Ended(); err != nil {
		return false, err
	}
	q.usage.Lock()
	roomy := q.hasRoom(size)
	exact := q.usage.writing == 0 // an item that is written during a measurement may count twice
	q.usage.Unlock()
	if !roomy {
		if err := q.upkeep.Do(ctx, q.measure); err != nil {
			return false, err
		}
	}

	q.usage.Lock()
	defer q.usage.Unlock()
	empty := q.usage.writing == 0 && q.front() > q.log.LastLSN()
	switch {
	case q.isClosed():
		return false, wal.ErrClosed
	case roomy || empty || q.hasRoom(size):
		q.usage.writing += size
		return true, nil
	case q.opts.WhenFull == Refuse && exact:
		return false, ErrFull
	}
	return false, nil
}

// measure replaces the estimates of usage. It runs in upkeep, for a Put that holds limiting. So no two calls overlap.
func (q *Queue) measure() error {
	for {
		q.usage.Lock()
		estimate := q.usage.stored
		q.usage.Unlock()
		front := q.front()
		stored, oldest, err := q.usageFrom(front)
		switch {
		case err != nil && q.isClosed(): // Close takes the segments from all readers
			return wal.ErrClosed
		case err != nil && front < q.log.FirstLSN():
			continue
		case err != nil:
			return fmt.Errorf("queue: measure the items from %d on: %w", front, err)
		}
		q.usage.Lock()
		q.usage.stored += stored - estimate
		q.usage.oldest = cmp.Or(oldest, time.Now())
		q.usage.Unlock()
		return nil
	}
}

// usageFrom reads only what the limits need.
func (q *Queue) usageFrom(front ID) (stored int64, oldest time.Time, err error) {
	if q.opts.MaxBytes > 0 {
		stored, _, err = q.bytesForLimit(front)
	}
	if err == nil && q.opts.MaxAge > 0 && !q.expires() {
		oldest, err = q.timeForLimit(front)
	}
	return stored, oldest, err
}

// bytesForLimit may count too much beside a bad sector.
func (q *Queue) bytesForLimit(id ID) (stored, unsure int64, err error) {
	size, err := q.inner.SizeFrom(id)
	q.reportInexact("MaxBytes", size.ReadErr)
	return size.Bytes, size.Unsure, err
}

// timeForLimit is timeNear. An unreadable item has the age of a later one, and none if there is no such item.
func (q *Queue) timeForLimit(id ID) (time.Time, error) {
	put, passed, err := q.timeNear(id)
	q.reportInexact("MaxAge", passed)
	return put, err
}

// reportInexact logs that a read for that limit has failed, unless err is nil or the queue itself has caused it.
func (q *Queue) reportInexact(limit string, err error) {
	if err != nil && !errors.Is(err, wal.ErrTruncated) && !q.isClosed() && q.reported.allows() {
		q.logger.Warn("queue: cannot measure a limit exactly", "limit", limit, "err", err)
	}
}
