package journal

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/wal"
)

const (
	// A checkpoint follows the first new record after minPause. After a slow checkpoint the pause is
	// pauseFactor times as long as that took, up to maxPause.
	minPause    = time.Second
	maxPause    = time.Minute
	pauseFactor = 30

	checkpointBytes = 64 << 20  // of records: a checkpoint begins at once
	maxBytes        = 256 << 20 // of records: logs sync for themselves. That bounds the memory and a replay

	// So many segments are synced at a time. More would delay the syncs of the journal.
	checkpointWorkers = 2
)

// noteDirty makes the next checkpoint sync f. Requires f.io.
func (j *Journal) noteDirty(f *file) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !f.listed {
		f.listed, j.mu.dirty = true, append(j.mu.dirty, f)
	}
	j.plan()
}

// plan plans a checkpoint, unless one is planned. Requires mu.
func (j *Journal) plan() {
	if j.mu.timer == nil && !j.mu.closed {
		j.mu.timer = time.AfterFunc(j.mu.pause, j.checkpointInBackground)
	}
}

// hurry begins the planned checkpoint now.
func (j *Journal) hurry() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.timer != nil && j.mu.timer.Stop() {
		j.mu.timer.Reset(0)
	}
}

func (j *Journal) checkpointInBackground() {
	j.checkpointing.Lock()
	defer j.checkpointing.Unlock()
	j.mu.Lock()
	closed, before := j.mu.closed, j.mu.failed
	j.mu.Unlock()
	if closed {
		return
	}
	began := time.Now()
	err := j.checkpoint()
	j.mu.Lock()
	failed := j.mu.failed
	j.mu.timer, j.mu.pause = nil, min(max(minPause, pauseFactor*time.Since(began)), maxPause)
	if len(j.mu.dirty) > 0 || err != nil && j.mu.owed.isEmpty() {
		j.plan()
	}
	j.mu.Unlock()
	if failed != nil && before == nil { // owe logs the owed records
		j.options.Logger.Warn("journal: a checkpoint has failed; the records stay in the journal", "err", failed)
	}
	if err == nil && j.bytes.Load() >= checkpointBytes {
		j.hurry()
	}
}

// Checkpoint writes and syncs the segments that have records in the journal, and then truncates the
// journal. The Journal does that by itself within a minute. After an error the records stay.
func (j *Journal) Checkpoint() error {
	j.checkpointing.Lock()
	defer j.checkpointing.Unlock()
	return j.checkpoint()
}

func (j *Journal) checkpoint() error {
	// A file is listed before its record is appended. So dirty has the files of all records below end.
	bytes, end := j.bytes.Load(), j.log.LastLSN()+1
	j.mu.Lock()
	dirty := j.mu.dirty
	j.mu.dirty = nil
	for _, f := range dirty {
		f.listed = false
	}
	j.mu.Unlock()

	err := inParallel(dirty, checkpointWorkers, (*file).checkpoint)
	failed := err // without the owed records: Err reports those only until Drop gives them up
	j.mu.Lock()
	err = cmp.Or(j.mu.owed.firstError(), err)
	j.mu.Unlock()
	if err == nil && end > j.log.FirstLSN() {
		if err = j.log.TruncateFront(end); err == nil {
			j.bytes.Add(-bytes)
		}
		failed = err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.failed = failed
	j.refusing.Store(errors.Is(j.log.Err(), wal.ErrFailed))
	return err
}

// inParallel calls fn for each item, on so many goroutines. It returns the error of the first item that has one.
func inParallel[T any](items []T, workers int, fn func(T) error) error {
	var next atomic.Int64
	var all sync.WaitGroup
	errs := make([]error, len(items))
	for range min(workers, len(items)) {
		all.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(items)); i = next.Add(1) - 1 {
				errs[i] = fn(items[i])
			}
		})
	}
	all.Wait()
	return cmp.Or(errs...)
}
