package journal

import (
	"maps"
	"slices"
)

// A log learns of a failed checkpoint only with its next write. An idle log never does, so the journal notes it.

// FailedLogs returns the absolute directories of the open logs for which [Journal.LogErr] returns an error, in order.
func (j *Journal) FailedLogs() []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.mu.failedLogs) == 0 {
		return nil
	}
	return slices.Sorted(maps.Keys(j.mu.failedLogs))
}

// LogErr returns an error if the journal could not write or sync a segment of the open log in dir. No acknowledged record is
// lost. That log's own Err may be nil until an append has failed. Remove the cause, close all logs and the journal, and open them again.
func (j *Journal) LogErr(dir string) error {
	j.mu.Lock()
	allWork := len(j.mu.failedLogs) == 0
	j.mu.Unlock()
	if allWork {
		return nil
	}
	dir, err := j.files.Abs(dir)
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.mu.failedLogs[dir]
}

// noteFailure keeps the first failure of the log, until the log is closed. It reports whether err is the first.
func (d *directory) noteFailure(err error) (isFirst bool) {
	j := d.journal
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.dirs[d.realPath] != d || j.mu.failedLogs[d.path] != nil {
		return false
	}
	j.mu.failedLogs[d.path] = err
	return true
}
