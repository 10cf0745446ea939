package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/tidemark/tidemark/fuzz/internal/judge"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// Work is what a process does with a log.
type Work struct {
	Dir         string
	Ops         string // letters of operations: see Kind
	Loop        bool   // do random Ops until the log fails; otherwise each once, in order
	Writers     int    // goroutines, with Loop
	Seed        uint64
	First       judge.ID // all operations have higher IDs
	Sync        wal.SyncPolicy
	SegmentSize int64
	Grows       bool // segments begin small, and grow in place

	Early bool          // report appends as durable too early: the tests must notice
	Cause syscall.Errno // all errors of the log must wrap it; 0: the log must return no error
}

// AnyCause is a Cause for errors that wrap any error of the operating system.
const AnyCause syscall.Errno = 1 << 12

// worker does the Work of a process.
type worker struct {
	Work
	fs     wal.FS
	report *judge.Report
	failed atomic.Bool
	denied atomic.Int64 // operations refused since the last success
	// Locked for writing during a barrier, and for reading during all other operations.
	mu    sync.RWMutex
	log   *wal.Log
	front sync.Mutex // held during TruncateFront

	unwaited struct {
		sync.Mutex
		list []pending
	}
}

// pending is an asynchronous append that no call has waited for yet.
type pending struct {
	op judge.Op
	p  wal.Pending
}

// Run does the work on a log in fsys, and writes a report of it. It returns when the work is done,
// or when the log has failed. An error means that the log broke a promise.
func (w Work) Run(fsys wal.FS, report io.Writer) error {
	k := &worker{Work: w, fs: fsys, report: judge.NewReport(report, w.Sync, w.First)}
	if err := k.open(); err != nil {
		return err
	}
	if !w.Loop {
		return k.once()
	}
	errs := make(chan error)
	for g := range max(1, w.Writers) {
		go func() { errs <- k.loop(rand.New(rand.NewPCG(w.Seed, uint64(g)))) }()
	}
	var all []error
	for range max(1, w.Writers) {
		all = append(all, <-errs)
	}
	return errors.Join(errors.Join(all...), k.end())
}

// patience is how many operations in a row may be refused before the work ends. Until the next
// sync, a file system that was shut down looks like a full disk.
const patience = 50

// loop does random operations until the log has failed.
func (k *worker) loop(rnd *rand.Rand) error {
	for !k.failed.Load() && k.denied.Load() < patience {
		if err := k.do(judge.Kind(k.Ops[rnd.IntN(len(k.Ops))]), rnd); err != nil {
			return err
		}
	}
	return nil
}

// once does each operation once, in order, and closes the log. After a refusal it repeats the
// operation, which must end the refusals.
func (k *worker) once() error {
	rnd := rand.New(rand.NewPCG(k.Seed, 0))
	for _, letter := range k.Ops {
		for _, kind := range []judge.Kind{judge.Kind(letter), judge.Kind(letter), judge.Append} {
			if err := k.do(kind, rnd); err != nil {
				return err
			}
			if k.failed.Load() || k.log.Err() == nil {
				break
			}
		}
		if k.failed.Load() {
			break
		}
		if err := k.log.Err(); err != nil {
			return fmt.Errorf("there is space again, but the log still refuses appends: %w", err)
		}
	}
	return k.end()
}

// end closes the log. If the log has failed, its durable records must still be readable.
func (k *worker) end() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.log == nil {
		return nil
	}
	failed := k.failed.Load()
	if failed && k.Cause != AnyCause {
		for lsn := k.log.FirstLSN(); lsn <= k.log.DurableLSN(); lsn++ {
			if _, err := k.log.Read(lsn, nil); err != nil {
				return fmt.Errorf("the log has failed, and its durable LSN %d cannot be read: %w", lsn, err)
			}
		}
	}
	op, err := k.report.Called(judge.Op{Kind: judge.Close})
	if err != nil {
		return err
	}
	cerr := k.log.Close()
	if failed && !errors.Is(cerr, wal.ErrFailed) && !errors.Is(cerr, wal.ErrClosed) {
		return fmt.Errorf("the log has failed, but Close returns %v, want ErrFailed", cerr)
	}
	if _, err := k.log.Append(nil); !errors.Is(err, wal.ErrClosed) {
		return fmt.Errorf("an append to a closed log returns %v, want ErrClosed", err)
	}
	return k.closed(op, cerr)
}

// closed reports what Close returned.
func (k *worker) closed(op judge.Op, err error) error {
	if errors.Is(err, wal.ErrNoSpace) || errors.Is(err, wal.ErrNotReady) { // some pending appends are lost
		if err := k.resolve(); err != nil {
			return err
		}
	}
	k.forget()
	return k.returned(op, 0, err)
}

// open opens the log. If that fails, it tries once more.
func (k *worker) open() error {
	for try := 0; ; try++ {
		op, err := k.report.Called(judge.Op{Kind: judge.Open})
		if err != nil {
			return err
		}
		o := wal.Options{FS: k.fs, Sync: k.Sync, SegmentSize: k.SegmentSize}
		if k.Grows {
			o.FirstSegmentSize, o.GrowTo = wal.MinSegmentSize, k.SegmentSize
		}
		k.log, err = wal.Open(k.Dir, &o)
		if err == nil {
			return k.report.Succeeded(op, 0)
		}
		if cerr := k.cause(err); cerr != nil {
			return fmt.Errorf("open: %w", cerr)
		}
		if err := k.report.Refused(op); err != nil {
			return err
		}
		if try > 0 {
			k.log = nil
			k.failed.Store(true)
			if !k.Loop {
				return fmt.Errorf("open failed twice: %w", err)
			}
			return nil
		}
	}
}

// returned reports the outcome of an operation.
func (k *worker) returned(op judge.Op, first wal.LSN, err error) error {
	if err == nil {
		k.denied.Store(0)
		return k.report.Succeeded(op, first)
	}
	if cerr := k.cause(err); cerr != nil {
		return fmt.Errorf("%v: %w", op, cerr)
	}
	k.denied.Add(1)
	if cerr := documented(err); cerr != nil {
		return fmt.Errorf("%v: %w", op, cerr)
	}
	switch {
	case errors.Is(err, wal.ErrUnknownOutcome):
		k.failed.Store(true)
		return k.report.Unknown(op)
	case errors.Is(err, wal.ErrFailed):
		k.failed.Store(true)
	}
	return k.report.Refused(op)
}

// documented returns an error unless package wal documents err for its cause. A full disk ends the
// log only if a sync or a write to FRONT fails. Any other error ends the log, unless it comes from
// making or growing a file, or from reading for a truncation.
func documented(err error) error {
	op, path := "", ""
	if at := (*fs.PathError)(nil); errors.As(err, &at) {
		op, path = at.Op, at.Path
	} else if at := (*os.LinkError)(nil); errors.As(err, &at) {
		op, path = at.Op, at.Old
	}
	ended := errors.Is(err, wal.ErrFailed) || errors.Is(err, wal.ErrUnknownOutcome)
	full, refused := vfs.IsNoSpace(err), errors.Is(err, wal.ErrNoSpace) || errors.Is(err, wal.ErrNotReady)
	switch {
	case ended && (!full || op == "sync" || filepath.Base(path) == segment.FrontName):
	case errors.Is(err, wal.ErrNoSpace) && !vfs.IsFull(err):
		return fmt.Errorf("ErrNoSpace, but neither the disk nor a quota is full: %w", err)
	case !ended && refused && op != "sync" && (full || op == "allocate" || strings.Contains(err.Error(), "next segment: ")):
	case !ended && errors.Is(err, wal.ErrNotReady) && slices.Contains([]string{"open", "stat", "read"}, op):
	default:
		return fmt.Errorf("the documentation of package wal does not allow this error after %s of %s fails: %w", op, path, err)
	}
	return nil
}

// cause returns an error unless err wraps Cause.
func (k *worker) cause(err error) error {
	var errno syscall.Errno
	switch {
	case k.Cause == 0:
		return fmt.Errorf("the log returns an error, but no system call failed: %w", err)
	case !errors.As(err, &errno):
		return fmt.Errorf("the error does not wrap a syscall.Errno: %w", err)
	case k.Cause != AnyCause && !errors.Is(err, k.Cause):
		return fmt.Errorf("the error does not wrap %v: %w", k.Cause, err)
	}
	return nil
}

// resolve waits for all pending appends, and reports their outcomes.
func (k *worker) resolve() error {
	for _, u := range k.take() {
		if err := k.returned(u.op, u.p.First, u.p.Wait(context.Background())); err != nil {
			return err
		}
	}
	return nil
}

func (k *worker) take() []pending {
	k.unwaited.Lock()
	defer k.unwaited.Unlock()
	list := k.unwaited.list
	k.unwaited.list = nil
	return list
}

// forget drops the pending appends after a Close, which has made them durable.
func (k *worker) forget() { k.take() }
