package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/internal/view"
)

// faultOptions are those of the logs that faults are injected in.
var faultOptions = Options{SegmentSize: MinSegmentSize, MaxRecordSize: 64 << 10}

// run is one run of a workload with a fault. Everything in it happens in a
// synctest bubble, so that a call that does not return is a deadlock, which
// ends the test.
type run struct {
	*faultyDisk
	t    *testing.T
	disk string
	each int // images of each crash that are opened

	opts    Options
	log     *Log // nil: Open failed
	model   *model
	pending []waited
	serial  int
	full    bool // the disk has been full, too

	atFailure *memfs.State // what a crash would have left when the first operation did not succeed
	modelThen *model

	// What was found.
	unopened bool // Open failed
	ended    bool // the log took no appends any more
	noSpace  bool // an operation had no space
	corrupt  bool // Open found corruption, after a sync that lied
	told     bool // an operation, Open or Close returned an error
	images   int
}

// waited is a Pending that is still to be waited for.
type waited struct {
	p  Pending
	op int
}

// newRun returns a run on what is in base, which holds start.
func newRun(base *memfs.Mem, start view.View, f injected) *run {
	r := &run{faultyDisk: newFaultyDisk(base, f), opts: faultOptions, model: &model{start: start}}
	r.opts.FS = r.fs
	return r
}

// caused reports whether err wraps what was made to fail.
func (r *run) caused(err error) bool {
	return r.fault.caused(err) || r.full && isNoSpace(err) || r.opts.FS != r.fs && errors.Is(err, syscall.EMFILE) // few are left
}

// outcome notes the error of an operation, and returns what it says of the operation.
func (r *run) outcome(what string, err error) fate {
	if err == nil {
		return fateDurable
	}
	r.told = true
	if errors.Is(err, ErrClosed) {
		return fateNone
	}
	if why := r.untrue(what, err); why != "" {
		r.problem("%s: %v: %s", what, err, why)
	}
	r.noSpace = r.noSpace || errors.Is(err, ErrNoSpace)
	switch {
	case !errors.Is(err, ErrUnknownOutcome):
		return fateNone
	case errors.Is(err, ErrFailed):
		return fateOpen
	default:
		return fateLast
	}
}

// untrue returns why an operation cannot have this error, or "".
func (r *run) untrue(what string, err error) string {
	unknown, failed := isAny(err, ErrUnknownOutcome), isAny(err, ErrFailed)
	for _, c := range []struct {
		wrong bool
		why   string
	}{
		{!r.caused(err), "it does not wrap the cause"},
		{isAny(err, ErrCorrupt, ErrVersion, ErrTruncated, ErrNotFound), "that is not what happened"},
		{!isAny(err, ErrUnknownOutcome, ErrFailed, ErrNoSpace, ErrNotReady), "it is not documented"},
		{unknown && isAny(err, ErrNoSpace, ErrNotReady), "that is certain"},
		{unknown && failed && !r.hasEnded(), "Err does not say that the log has failed"},
		{unknown && !failed && !r.failed(on(vfs.Clear, vfs.Open)), "what was written could be cleared"},
		{isAny(err, ErrNoSpace) && !failed && !isFull(err), "neither disk nor quota is full"},
		{isAny(err, ErrNotReady) && !failed && !r.isNotReady(what, err), "no file was to be made, or there was no space for it"},
	} {
		if c.wrong {
			return c.why
		}
	}
	return ""
}

// hasEnded reports whether the log says that it takes no more appends.
func (r *run) hasEnded() bool {
	return isAny(r.log.Err(), ErrFailed, ErrClosed)
}

// isNotReady reports whether an operation may return ErrNotReady with the cause err.
func (r *run) isNotReady(what string, err error) bool {
	switch truncates := strings.HasPrefix(what, "truncate") || what == "append batch"; {
	case truncates && isRead(err): // where the record is could not be read
		return true
	case vfs.IsNotOpen(err):
		return true
	case isFull(err):
		return false
	default: // a new segment could not be made, or one that is ready not be enlarged for its first group
		return isNoSpace(err) || r.failed(isTemp) || r.failed(on(vfs.Allocate))
	}
}

// isRead reports whether err is a file system's, of a call that reads.
func isRead(err error) bool {
	var path *fs.PathError
	return errors.As(err, &path) && (path.Op == "open" || path.Op == "stat" || path.Op == "read")
}

// did notes an operation that returned err.
func (r *run) did(what string, err error, apply func(view.View) view.View) {
	f := r.outcome(what, err)
	if f == fateDurable && r.opts.Sync != SyncAlways && strings.HasPrefix(what, "append") {
		f = fateHanded
	}
	if f == fateOpen && r.model.anyOrder {
		f = fateMaybe
	}
	r.note(operation{fmt.Sprintf("%s: %v", what, err), f, apply})
	if err != nil {
		r.afterFailure()
	} else if r.ended {
		r.problem("%s succeeded, and an operation before it was told that the log has failed", what)
	}
	r.ended = r.ended || errors.Is(err, ErrFailed)
}

// note adds an operation to the model.
func (r *run) note(op operation) {
	r.model.ops = append(r.model.ops, op)
	r.settled()
}

// settled notes how many operations are over: those before the first that is waited
// for.
func (r *run) settled() {
	n := len(r.model.ops)
	if len(r.pending) > 0 {
		n = r.pending[0].op
	}
	r.over.Store(int64(n))
}

// afterFailure takes the state that a crash would leave now, once.
func (r *run) afterFailure() {
	if r.atFailure == nil {
		r.atFailure, r.modelThen = r.crash.State(), r.model.copy()
	}
}

// data returns n bytes, at least 8, that no other call returns.
func (r *run) data(n int) string {
	r.serial++
	return fmt.Sprintf("%08d", r.serial) + strings.Repeat("x", max(0, n-8))
}

// openLog opens the log. What fails then must leave no trace in what the log is.
func (r *run) openLog() bool {
	l, err := Open("log", &r.opts)
	if err == nil {
		r.enter(inUse)
		if err := l.Err(); err != nil {
			r.problem("Open: nil, and Err: %v", err)
		}
		r.log = l
		return true
	}
	r.told, r.unopened = true, true
	if !r.caused(err) || isAny(err, ErrCorrupt, ErrVersion, ErrLocked, fs.ErrNotExist) {
		r.problem("Open: %v", err)
	}
	r.afterFailure()
	return false
}

// append appends a record of n bytes and reads it again.
func (r *run) append(n int) {
	data := r.data(n)
	lsn, err := r.log.Append([]byte(data))
	r.did("append", err, appends(data))
	if err == nil {
		r.reads(lsn, data)
	}
}

// reads reads a record; a read may fail only as the disk does.
func (r *run) reads(lsn LSN, want string) {
	got, err := r.log.Read(lsn, nil)
	if err == nil && string(got) != want || !r.asTheDisk(err) {
		r.problem("Read(%d): %.20q, %v, want %.20q", lsn, got, err, want)
	}
}

// asTheDisk reports whether err, of a read, is nil or what the disk says.
func (r *run) asTheDisk(err error) bool {
	r.told = r.told || err != nil
	return err == nil || r.caused(err) && !isAny(err, ErrCorrupt, ErrNotFound, ErrTruncated)
}

// async orders a record that nobody waits for, yet.
func (r *run) async(n int) {
	data := r.data(n)
	p, err := r.log.AppendAsync([]byte(data))
	if err != nil {
		r.did("append async", err, appends(data))
		return
	}
	r.pending = append(r.pending, waited{p, len(r.model.ops)})
	r.note(operation{"append async", fateOpen, appends(data)})
}

// wait waits for all that nobody waited for.
func (r *run) wait() {
	for _, w := range r.pending {
		err := w.p.Wait(ctx)
		op := &r.model.ops[w.op]
		op.fate = r.outcome("Wait", err)
		op.what = fmt.Sprintf("%s, Wait: %v", op.what, err)
		if err != nil {
			r.afterFailure()
		}
	}
	r.pending = nil
	r.settled()
}

// batch drops the last back records and appends n, with a meta.
func (r *run) batch(n, size, back int, meta string) {
	var b Batch
	var steps []func(view.View) view.View
	if back > 0 {
		last := max(r.log.LastLSN()-LSN(back), r.log.FirstLSN()-1)
		b.TruncateBack(last)
		steps = append(steps, truncatesBack(last))
	}
	for range n {
		data := r.data(size)
		b.Add([]byte(data))
		steps = append(steps, appends(data))
	}
	if meta != "" {
		b.SetMeta([]byte(meta))
		steps = append(steps, setsMeta(meta))
	}
	_, err := r.log.AppendBatch(&b)
	r.did("append batch", err, inOrder(steps...))
}

func (r *run) sync() {
	err := r.log.Sync()
	r.did("sync", err, nothing)
	if err != nil && !errors.Is(err, ErrFailed) {
		r.wait() // an append was lost, and the next one gets its LSN
	}
}

func (r *run) rotate() { r.did("rotate", r.log.Rotate(), nothing) }

func (r *run) truncateBack(n int) {
	last := max(r.log.LastLSN()-LSN(n), r.log.FirstLSN()-1)
	r.did(fmt.Sprintf("truncate back to %d", last), r.log.TruncateBack(last), truncatesBack(last))
}

func (r *run) truncateFront(n int) {
	first := min(r.log.FirstLSN()+LSN(n), r.log.LastLSN()+1)
	if err := r.log.TruncateFront(first); (errors.Is(err, ErrNoSpace) || errors.Is(err, ErrNotReady)) && r.fault.part == after {
		r.told, r.noSpace = true, true
		// A write in place found no space, and is there all the same.
		r.note(operation{"truncate front, against all odds", fateMaybe, truncatesFront(first)})
		r.afterFailure()
	} else {
		r.did(fmt.Sprintf("truncate front to %d", first), err, truncatesFront(first))
	}
}

func (r *run) reset(next LSN) {
	r.did(fmt.Sprintf("reset to %d", next), r.log.Reset(next), resets(next))
}

// limit lets the disk be full with that many bytes; 0: no more.
func (r *run) limit(bytes int64) {
	r.full = true
	r.crash.SetLimit(bytes)
}

// idle lets time pass, so that what is due is done.
func (r *run) idle(d time.Duration) {
	pass(d)
	synctest.Wait()
}

// readAll reads the log to its end; only the disk may make that fail.
func (r *run) readAll() {
	if _, err := viewOf(r.log); !r.asTheDisk(err) {
		r.problem("Records: %v", err)
	}
}

// close closes the log, twice.
func (r *run) close() {
	r.rest()
	r.enter(closing)
	err := r.log.Close()
	if again := r.log.Close(); again != err {
		r.problem("Close: %v, and then %v", err, again)
	}
	r.wait()
	r.told = r.told || err != nil
	if err != nil && !r.caused(err) {
		r.problem("Close: %v", err)
	}
	if r.ended && !errors.Is(err, ErrFailed) {
		r.problem("Close of a log that has failed: %v", err)
	}
	r.ended = r.ended || errors.Is(err, ErrFailed)
	if r.ended { // what was not ordered durably before may be there, or not
		r.afterFailure()
	} else {
		r.note(operation{"close", fateDurable, nothing})
	}
	r.log = nil
}

// rest lets the goroutines of the log finish what they do.
func (r *run) rest() { synctest.Wait() }
