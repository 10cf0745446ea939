package journal

import (
	"errors"
	"maps"
	"slices"
	"syscall"

	"github.com/tidemark/tidemark/internal/vfs"
)

// logFailure is why a checkpoint of a log has failed. The log itself learns that only with its next write.
type logFailure struct {
	err   error
	lasts bool  // bytes may be lost, so no later checkpoint helps
	of    *file // unless it lasts: only a checkpoint of this segment ends it, and none of another
}

// FailedLogs returns the absolute directories of the open logs for which [Journal.LogErr] returns an error, in order.
func (j *Journal) FailedLogs() []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.mu.failedLogs) == 0 {
		return nil
	}
	return slices.Sorted(maps.Keys(j.mu.failedLogs))
}

// LogErr returns an error if the journal could not open, write or sync a segment of the open log in dir. No acknowledged
// record is lost. That log's own Err may be nil until an append has failed.
//
// If only the open has failed, the error ends with the next checkpoint that succeeds. Otherwise remove the cause, close
// all logs and the journal, and open them again. A write that only waits for space or a descriptor is left to [Journal.Err].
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
	return j.mu.failedLogs[dir].err
}

// noteFailure keeps a failure of the log, unless it has a lasting one. It reports whether the log had none.
func (d *directory) noteFailure(f logFailure) (isFirst bool) {
	j := d.journal
	j.mu.Lock()
	defer j.mu.Unlock()
	before := j.mu.failedLogs[d.path]
	if isClosed := j.mu.dirs[d.realPath] != d; isClosed || before.lasts {
		return false
	}
	j.mu.failedLogs[d.path] = f
	return before.err == nil
}

func (f *file) forgetPassingFailure() {
	j := f.dir.journal
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.mu.failedLogs[f.dir.path].of == f {
		delete(j.mu.failedLogs, f.dir.path)
	}
}

// noteCheckpoint takes the result of a checkpoint of a file that has worked so far. Requires io.
func (f *file) noteCheckpoint(err error) {
	lacksDescriptor := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
	switch {
	case f.failed != nil:
		if isFirst := f.dir.noteFailure(logFailure{err: f.failed, lasts: true}); isFirst { // otherwise owe has logged it
			f.dir.journal.options.Logger.Error("journal: a segment cannot be written", "err", f.failed)
		}
	case err == nil:
		f.forgetPassingFailure()
	case vfs.IsNotOpen(err) && !lacksDescriptor:
		f.dir.noteFailure(logFailure{err: err, of: f})
	}
}
