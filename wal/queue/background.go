package queue

import (
	"log/slog"
	"sync"
	"time"

	"github.com/tidemark/tidemark/wal/internal/inner"
)

const (
	retryEvery = time.Second
	warnEvery  = time.Minute
)

func (q *Queue) wakeBackground() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// saveInBackground sleeps while there is nothing to save or to free. While an archive or a hold keeps space, it polls.
func (q *Queue) saveInBackground(w *warner) {
	defer func() { w.reportDrops(q.dropped()) }()
	var retry <-chan time.Time
	for {
		last := q.log.LastLSN()
		woken := false
		select {
		case <-q.wake:
			woken = true
		case <-retry:
		case <-q.stop:
			return
		}
		if !q.sleep(q.opts.SyncEvery) || q.inner.Ended() != nil {
			return
		}
		load := inner.Busy
		if !woken && last == q.log.LastLSN() {
			load = inner.Idle
		}
		done, err := q.tend(load)
		warned := w.warn(q.dropped(), err)
		retry = nil
		if !done || !warned {
			retry = time.After(retryEvery)
		}
	}
}

// tend is one round of the background. done is false if work is left, although nothing may change.
func (q *Queue) tend(load inner.Load) (done bool, err error) {
	q.saving.Lock()
	defer q.saving.Unlock()
	err = q.save(aside)
	if err == nil {
		err = q.withReserve(func() error { return q.reclaim(load) })
	}
	q.fillReserve()
	return err == nil && !q.inner.MayFree(q.saving.front), err
}

func (q *Queue) dropped() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.mu.dropped
}

// throttle allows a line in the log once a minute. It is safe for concurrent use.
type throttle struct {
	sync.Mutex
	last time.Time
}

func (t *throttle) allows() bool {
	t.Lock()
	defer t.Unlock()
	if time.Since(t.last) < warnEvery {
		return false
	}
	t.last = time.Now()
	return true
}

// warner writes the warnings of the background, at most once a minute.
type warner struct {
	logger  *slog.Logger
	dropped uint64 // items that it has reported
	throttle
}

// warn returns false if it has to keep a warning for later.
func (w *warner) warn(dropped uint64, err error) bool {
	if dropped == w.dropped && err == nil {
		return true
	}
	if !w.allows() {
		return false
	}
	w.reportDrops(dropped)
	if err != nil {
		w.logger.Warn("queue: cannot save the acknowledgements, or free their space", "err", err)
	}
	return true
}

func (w *warner) reportDrops(dropped uint64) {
	if dropped > w.dropped {
		w.logger.Warn("queue: a limit has dropped the oldest items", "items", dropped-w.dropped, "total", dropped)
	}
	w.dropped = dropped
}
