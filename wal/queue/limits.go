package queue

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/tidemark/tidemark/wal"
)

// usage estimates how close the queue is to its limits, and errs towards full. So a Put reads the disk only near a limit.
type usage struct {
	stored  int64     // bytes from the front on at the last measurement, plus all that were written since
	writing int64     // bytes of admitted items whose writes have not ended
	oldest  time.Time // no item is older
	waiting int       // calls of Put that wait for room
}

// admit returns nil once the caller may write items of that size.
func (q *Queue) admit(ctx context.Context, size int64) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	q.mu.Lock()
	if q.mu.waiting == 0 && !q.mu.closed && q.hasRoom(size) {
		q.mu.writing += size
		q.mu.Unlock()
		return nil
	}
	q.mu.waiting++
	q.mu.Unlock()

	err := q.awaitRoom(ctx, size)

	q.mu.Lock()
	defer q.mu.Unlock()
	q.mu.waiting--
	switch {
	case err == ErrFull:
		q.mu.refused++
		return q.whyFull(size)
	case err != nil && err == ctx.Err() && !q.hasRoom(size):
		q.mu.refused++
		return fmt.Errorf("%w: %w", q.whyFull(size), err)
	}
	return err
}

// hasRoom requires mu.
func (q *Queue) hasRoom(size int64) bool {
	fits := q.opts.MaxBytes == 0 || size <= q.opts.MaxBytes-q.mu.stored-q.mu.writing
	return q.opts.WhenFull == DropOldest || fits && !q.isOld(q.mu.oldest)
}

func (q *Queue) isOld(put time.Time) bool {
	return q.opts.MaxAge > 0 && time.Since(put) > q.opts.MaxAge
}

// whyFull requires mu.
func (q *Queue) whyFull(size int64) error {
	holder := "the queue has no consumer"
	if c := q.mu.slowest(); c != nil {
		holder = fmt.Sprintf("consumer %q needs item %d", c.name, c.oldest())
	}
	if q.isOld(q.mu.oldest) {
		return fmt.Errorf("%w: an item is older than MaxAge, %v; %s", ErrFull, q.opts.MaxAge, holder)
	}
	return fmt.Errorf("%w: %d bytes more would exceed MaxBytes, %d; %s", ErrFull, size, q.opts.MaxBytes, holder)
}

// awaitRoom is admit near a limit.
func (q *Queue) awaitRoom(ctx context.Context, size int64) error {
	if err := q.limiting.lockContext(ctx); err != nil {
		return err
	}
	defer q.limiting.unlock()
	for {
		freed := q.freed.Arm()
		written := q.written.Arm()
		failed := q.inside.Chain.News.Arm()
		admitted, err := q.tryAdmit(size)
		if admitted {
			q.keepFilesInLimit(ctx)
		}
		if admitted || err != nil {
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

// tryAdmit requires limiting.
func (q *Queue) tryAdmit(size int64) (bool, error) {
	if err := q.inside.Line.Ended(); err != nil {
		return false, err
	}
	q.mu.Lock()
	roomy := q.hasRoom(size)
	exact := q.mu.writing == 0 // an item that is written during a measurement may count twice
	q.mu.Unlock()
	if !roomy {
		if err := q.measure(); err != nil {
			return false, err
		}
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	empty := q.mu.writing == 0 && q.mu.front > q.log.LastLSN()
	switch {
	case q.mu.closed:
		return false, wal.ErrClosed
	case roomy || empty || q.hasRoom(size):
		q.mu.writing += size
		return true, nil
	case q.opts.WhenFull == Refuse && exact:
		return false, ErrFull
	}
	return false, nil
}

// measure replaces the estimates of usage. Requires limiting.
func (q *Queue) measure() error {
	for {
		q.mu.Lock()
		front := q.mu.front
		estimate := q.mu.stored
		q.mu.Unlock()
		stored, oldest, err := q.usageFrom(front)
		switch {
		case err != nil && front < q.log.FirstLSN():
			continue
		case err != nil:
			return fmt.Errorf("queue: measure the items from %d on: %w", front, err)
		}
		q.mu.Lock()
		q.mu.stored += stored - estimate
		q.mu.oldest = cmp.Or(oldest, time.Now())
		q.mu.Unlock()
		return nil
	}
}

// usageFrom reads only what the limits need.
func (q *Queue) usageFrom(front ID) (stored int64, oldest time.Time, err error) {
	if q.opts.MaxBytes > 0 {
		stored, err = q.inside.Chain.BytesFrom(front)
	}
	if err == nil && q.opts.MaxAge > 0 && !q.expires() {
		oldest, err = q.timeFrom(front)
	}
	return stored, oldest, err
}

// dropExcess drops items before keep until the queue is within MaxBytes. If a read fails, the next Put tries again.
func (q *Queue) dropExcess(keep ID) {
	q.limiting.lock()
	defer q.limiting.unlock()
	if !q.isOver() || q.measure() != nil {
		return
	}
	if q.isOver() {
		most := q.opts.MaxBytes - min(q.opts.MaxBytes/64, 1<<20) // so not each Put has to search
		front, _ := firstKept(q.front(), keep, func(id ID) (bool, error) {
			stored, err := q.inside.Chain.BytesFrom(id)
			return stored <= most, err
		})
		q.dropBefore(front)
	}
	q.keepFilesInLimit(context.Background())
}

func (q *Queue) isOver() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.mu.stored > q.opts.MaxBytes
}

func (q *Queue) dropBefore(id ID) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if id > q.mu.front && !q.mu.closed {
		q.mu.dropBefore(id)
		q.finished()
	}
}

func (q *Queue) expires() bool { return q.opts.MaxAge > 0 && q.opts.WhenFull == DropOldest }

// expireInBackground looks at least once a minute, since the wall clock may jump.
func (q *Queue) expireInBackground() {
	for running := true; running; {
		wait := q.expire()
		running = q.sleep(min(max(wait, defaultSyncEvery), time.Minute))
	}
}

// expire drops the items that are older than MaxAge, and returns the time until the next one is. Next reports failed reads.
func (q *Queue) expire() time.Duration {
	wait := q.opts.MaxAge
	end := q.log.LastLSN() + 1
	dated, _ := firstKept(q.front(), end, func(id ID) (bool, error) { // an item from the future expires with a later one
		put, err := q.timeFrom(id)
		return time.Until(put) <= 0, err
	})
	front, _ := firstKept(dated, end, func(id ID) (bool, error) {
		put, err := q.timeFrom(id)
		if put.IsZero() {
			return true, err
		}
		if q.isOld(put) {
			return false, nil
		}
		wait = min(wait, time.Until(put.Add(q.opts.MaxAge)))
		return true, nil
	})
	if front > dated {
		q.dropBefore(front)
	}
	return wait
}
