package queue

import (
	"context"
	"time"
)

// This file is the policy DropOldest.

// dropExcess drops items before keep until the queue is within MaxBytes. If ctx ends first, that goes on in the background.
// If a read fails, the next Put tries again.
func (q *Queue) dropExcess(ctx context.Context, keep ID) {
	err := q.tryDropping(ctx, keep)
	if err != nil && err == ctx.Err() {
		q.abandoned.Go(func() { q.dropExcess(context.Background(), keep) })
		return
	}
	q.reportInexact("MaxBytes", err)
}

func (q *Queue) tryDropping(ctx context.Context, keep ID) error {
	if err := q.limiting.LockContext(ctx); err != nil {
		return err
	}
	defer q.limiting.Unlock()
	if !q.isOver() || q.isClosed() {
		return nil
	}
	if err := q.upkeep.Do(ctx, func() error { return q.measureAndDrop(keep) }); err != nil {
		return err
	}
	return q.keepFilesInLimit(ctx)
}

func (q *Queue) measureAndDrop(keep ID) error {
	if err := q.measure(); err != nil || !q.isOver() {
		return err
	}
	most := q.opts.MaxBytes - min(q.opts.MaxBytes/64, 1<<20) // so not each Put has to search
	front, err := firstKept(q.front(), keep, func(id ID) (bool, error) {
		stored, unsure, err := q.bytesForLimit(id)
		return stored-unsure <= most, err
	})
	q.reportInexact("MaxBytes", err)
	q.dropBefore(front)
	return nil
}

func (q *Queue) isOver() bool {
	q.usage.Lock()
	defer q.usage.Unlock()
	return q.usage.stored > q.opts.MaxBytes
}

func (q *Queue) dropBefore(id ID) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if id > q.mu.front && !q.isClosed() {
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

// expire drops the items that are older than MaxAge, and returns the time until the next one is.
func (q *Queue) expire() time.Duration {
	wait := q.opts.MaxAge
	end := q.log.LastLSN() + 1
	dated, _ := firstKept(q.front(), end, func(id ID) (bool, error) { // an item from the future expires with a later one
		put, err := q.timeForLimit(id)
		return time.Until(put) <= 0, err
	})
	front, err := firstKept(dated, end, func(id ID) (bool, error) {
		put, err := q.timeForLimit(id)
		if put.IsZero() {
			return true, err
		}
		if q.isOld(put) {
			return false, nil
		}
		wait = min(wait, time.Until(put.Add(q.opts.MaxAge)))
		return true, nil
	})
	q.reportInexact("MaxAge", err)
	if front > dated {
		q.dropBefore(front)
	}
	return wait
}
