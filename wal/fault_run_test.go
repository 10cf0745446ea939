package wal_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidemark/tidemark/internal/testkit/oracle"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// faultOptions are those of the logs that faults are injected in.
var faultOptions = wal.Options{SegmentSize: wal.MinSegmentSize, MaxRecordSize: 64 << 10}

// imageOptions open what is left after a fault.
func imageOptions(mode wal.RecoveryMode) wal.Options {
	o := faultOptions
	o.Recovery = mode
	o.ReuseLSNs = true
	return o
}

// run is one run of a workload with a fault. Everything in it happens in a
// synctest bubble, so that a call that does not return is a deadlock, which
// ends the test.
type run struct {
	*faultyDisk
	t    *testing.T
	disk string

	opts    wal.Options
	log     *wal.Log       // nil: Open failed
	driver  *oracle.Driver // of log
	history *oracle.History
	serial  int
	full    bool // the disk has been full, too

	atFailure  *memfs.State // what a crash would have left when the first operation did not succeed
	boundsThen oracle.Bounds

	// What was found.
	unopened bool // Open failed
	ended    bool // the log took no appends any more
	noSpace  bool // an operation had no space
	corrupt  bool // Open found corruption, after a sync that lied
	told     bool // an operation, Open or Close returned an error
	images   int
}

// newRun returns a run on what is in base, which holds start.
func newRun(base *memfs.Mem, start oracle.View, opts wal.Options, f injected) *run {
	history := oracle.NewHistory(start)
	r := &run{faultyDisk: newFaultyDisk(base, f, history.Settled), opts: opts, history: history}
	r.opts.FS = r.fs
	return r
}

// check notes a complaint of the oracle.
func (r *run) check(what string, err error) {
	if err != nil {
		r.problem("%s: %v", what, err)
	}
}

// do performs o.
func (r *run) do(o oracle.Op) oracle.Result {
	result, err := r.driver.Do(o)
	r.check(o.String(), err)
	if result.Refused {
		r.problem("%v: the arguments do not fit the log", o)
	}
	return result
}

// caused reports whether err wraps what was made to fail.
func (r *run) caused(err error) bool {
	return r.fault.caused(err) || r.full && isNoSpace(err) || r.mostOpen > 0 && errors.Is(err, syscall.EMFILE) // few are left
}

// excuse notes an error of the log, and accepts it if the fault explains it.
func (r *run) excuse(o oracle.Op, err error) error {
	r.told = true
	r.ended = r.ended || errors.Is(err, wal.ErrFailed)
	if !r.caused(err) {
		return fmt.Errorf("%w: it does not wrap the cause", err)
	}
	if o.Kind == oracle.Close {
		return nil
	}
	r.noSpace = r.noSpace || errors.Is(err, wal.ErrNoSpace)
	if o.TruncatesFront() && r.fault.part == after && wal.IsAny(err, wal.ErrNoSpace, wal.ErrNotReady) {
		r.history.Doubt() // a write in place found no space, and is there all the same
	} else if why := r.untrue(o, err); why != "" {
		return fmt.Errorf("%w: %s", err, why)
	}
	r.afterFailure()
	return nil
}

// untrue returns why an operation cannot have this error, or "".
func (r *run) untrue(o oracle.Op, err error) string {
	unknown, failed := wal.IsAny(err, wal.ErrUnknownOutcome), wal.IsAny(err, wal.ErrFailed)
	for _, c := range []struct {
		wrong bool
		why   string
	}{
		{wal.IsAny(err, wal.ErrCorrupt, wal.ErrVersion, wal.ErrTruncated, wal.ErrNotFound), "that is not what happened"},
		{!wal.IsAny(err, wal.ErrUnknownOutcome, wal.ErrFailed, wal.ErrNoSpace, wal.ErrNotReady), "it is not documented"},
		{unknown && wal.IsAny(err, wal.ErrNoSpace, wal.ErrNotReady), "that is certain"},
		{unknown && failed && !r.hasEnded(), "Err does not say that the log has failed"},
		{unknown && !failed && !r.couldNotClear(), "what was written could be cleared"},
		{wal.IsAny(err, wal.ErrNoSpace) && !failed && !isFull(err), "neither disk nor quota is full"},
		{wal.IsAny(err, wal.ErrNotReady) && !failed && !r.isNotReady(o, err), "no file was to be made, or there was no space for it"},
	} {
		if c.wrong {
			return c.why
		}
	}
	return ""
}

// hasEnded reports whether the log says that it takes no more appends.
func (r *run) hasEnded() bool {
	return wal.IsAny(r.log.Err(), wal.ErrFailed, wal.ErrClosed)
}

// isNotReady reports whether an operation may return ErrNotReady with the cause err.
func (r *run) isNotReady(o oracle.Op, err error) bool {
	switch {
	case o.TruncatesAtRecord() && isRead(err): // where the record is could not be read
		return true
	case vfs.IsNotOpen(err):
		return true
	case isFull(err):
		return false
	default: // a new segment could not be made, or one that is ready not be enlarged for its first group
		return isNoSpace(err) || r.failed(wal.IsTemp) || r.failed(wal.On(vfs.Allocate)) ||
			r.disk == minimalFS && r.failed(wal.On(vfs.List, vfs.Stat, vfs.Truncate)) // it finds the directory, and enlarges a file, by these
	}
}

// couldNotClear reports whether a call failed that removes the bytes of a failed write.
func (r *run) couldNotClear() bool {
	if r.disk != minimalFS {
		return r.failed(wal.On(vfs.Clear, vfs.Open))
	}
	succeeded := func(c called) bool {
		return c.err == nil || c.err == io.EOF || !wal.On(vfs.ReadAt, vfs.WriteAt)(c.Call)
	}
	return len(slices.DeleteFunc(r.made(), succeeded)) > 1 // it reads them and writes zeros
}

// isRead reports whether err is a file system's, of a call that reads.
func isRead(err error) bool {
	var path *fs.PathError
	return errors.As(err, &path) && (path.Op == "open" || path.Op == "stat" || path.Op == "read")
}

// afterFailure takes the state that a crash would leave now, once.
func (r *run) afterFailure() {
	if r.atFailure == nil {
		r.atFailure = r.crash.State()
		r.boundsThen = r.history.Bounds()
	}
}

// data returns n bytes, at least 8, that no other call returns.
func (r *run) data(n int) string {
	r.serial++
	return fmt.Sprintf("%08d", r.serial) + strings.Repeat("x", max(0, n-8))
}

// openLog opens the log. What fails then must leave no trace in what the log is.
func (r *run) openLog() bool {
	l, err := wal.Open("log", &r.opts)
	if err == nil {
		r.enter(inUse)
		if err := l.Err(); err != nil {
			r.problem("Open: nil, and Err: %v", err)
		}
		r.log = l
		r.driver = oracle.NewDriver(l, r.opts, r.history, r.excuse)
		return true
	}
	r.told = true
	r.unopened = true
	if !r.caused(err) || wal.IsAny(err, wal.ErrCorrupt, wal.ErrVersion, wal.ErrLocked, fs.ErrNotExist) {
		r.problem("Open: %v", err)
	}
	r.afterFailure()
	return false
}

// append appends a record of n bytes and reads it again.
func (r *run) append(n int) {
	data := r.data(n)
	result := r.do(oracle.Append.Of(data))
	if result.Err == nil {
		r.reads(result.First, data)
	}
}

// reads reads a record; a read may fail only as the disk does.
func (r *run) reads(lsn wal.LSN, want string) {
	got, err := r.log.Read(lsn, nil)
	if r.pages == reverted && lsn > r.log.DurableLSN() && errors.Is(err, wal.ErrCorrupt) {
		return // a sync in the background has failed since the append, and has taken the record
	}
	if err == nil && string(got) != want || !r.asTheDisk(err) {
		r.problem("Read(%d): %.20q, %v, want %.20q", lsn, got, err, want)
	}
}

// asTheDisk reports whether err, of a read, is nil or what the disk says.
func (r *run) asTheDisk(err error) bool {
	r.told = r.told || err != nil
	return err == nil || r.caused(err) && !wal.IsAny(err, wal.ErrCorrupt, wal.ErrNotFound, wal.ErrTruncated)
}

// async orders a record that nobody waits for, yet.
func (r *run) async(n int) { r.do(oracle.AppendAsync.Of(r.data(n))) }

// wait waits for all that nobody waited for.
func (r *run) wait() { r.check("Wait", r.driver.WaitAll()) }

// batch drops the last back records and appends n, with a meta.
func (r *run) batch(n, size, back int, meta string) {
	o := oracle.AppendBatch.Of().WithMeta(meta)
	if back > 0 {
		o = o.WithTruncateBack(r.lastWithout(back))
	}
	for range n {
		o.Data = append(o.Data, r.data(size))
	}
	r.do(o)
}

// lastWithout returns the last LSN without the newest n records.
func (r *run) lastWithout(n int) wal.LSN { return max(r.log.LastLSN()-wal.LSN(n), r.log.FirstLSN()-1) }

func (r *run) sync() {
	result := r.do(oracle.Op{Kind: oracle.Sync})
	if result.Err != nil && !errors.Is(result.Err, wal.ErrFailed) {
		r.wait() // an append was lost, and the next one gets its LSN
	}
}

func (r *run) rotate() { r.do(oracle.Op{Kind: oracle.Rotate}) }

func (r *run) truncateBack(n int) { r.do(oracle.TruncateBack.To(r.lastWithout(n))) }

func (r *run) truncateFront(n int) {
	r.do(oracle.TruncateFront.To(min(r.log.FirstLSN()+wal.LSN(n), r.log.LastLSN()+1)))
}

// truncateSaved asks to drop all records except the newest.
func (r *run) truncateSaved() { r.do(oracle.TruncateSaved.To(max(r.log.FirstLSN(), r.log.LastLSN()))) }

func (r *run) reset(next wal.LSN) { r.do(oracle.Reset.To(next)) }

// limit lets the disk be full with that many bytes; 0: no more.
func (r *run) limit(bytes int64) {
	r.full = true
	r.crash.SetLimit(bytes)
}

// idle lets time pass, so that what is due is done.
func (r *run) idle(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// readAll reads the log to its end; only the disk may make that fail.
func (r *run) readAll() {
	if _, err := oracle.Read(r.log); !r.asTheDisk(err) {
		r.problem("Records: %v", err)
	}
}

// close closes the log. It must report a failure that only Err has shown so far.
func (r *run) close() {
	r.rest()
	r.enter(closing)
	result, err := r.driver.Close()
	r.check("Close", err)
	if r.ended {
		if !errors.Is(result.Err, wal.ErrFailed) {
			r.problem("Close of a log that has failed: %v", result.Err)
		}
		r.afterFailure()
	}
	r.log = nil
}

// rest lets the goroutines of the log finish what they do.
func (r *run) rest() { synctest.Wait() }
