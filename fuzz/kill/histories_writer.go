package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/tidemark/tidemark/fuzz/internal/judge"
	"github.com/tidemark/tidemark/wal"
)

// writer writes the log in phases. Between two phases it closes the log, and opens it again.
type writer struct {
	*trial
	reader reader

	// These change only between phases.
	dir             *directory
	backup          *judge.State // nil: there is none yet
	log             *wal.Log
	pause           time.Duration // after each operation
	opens, restores int

	// During a phase, mu guards the rest. It orders the operations, so each append knows its LSN.
	mu    sync.Mutex
	ids   judge.IDs
	model *judge.Model
	calls map[judge.Kind]int
}

// newWriter makes a log at path, and opens it.
func newWriter(t *trial, path string) (*writer, error) {
	dir, err := newDirectory(path)
	if err != nil {
		return nil, err
	}
	w := &writer{trial: t, dir: dir, model: judge.NewModel(1), calls: map[judge.Kind]int{}}
	return w, w.open()
}

// did returns a summary of the finished work.
func (w *writer) did() string {
	appends := w.calls[judge.AsyncBatch] + w.calls[judge.Overwrite]
	truncations := w.calls[judge.Front] + w.calls[judge.Overwrite]
	return fmt.Sprintf("%d appends, %d truncations, %d resets, %d opens, %d restores; the same process read %d records",
		appends, truncations, w.calls[judge.Reset], w.opens, w.restores, w.reader.records.Load())
}

// open opens the log with random options, and checks it.
func (w *writer) open() error {
	o := wal.Options{
		SegmentSize: []int64{wal.MinSegmentSize, 32 << 10, 256 << 10}[rand.IntN(3)],
		Sync:        []wal.SyncPolicy{wal.SyncAlways, wal.SyncAlways, wal.SyncInterval, wal.SyncNone}[rand.IntN(4)],
		SyncEvery:   time.Millisecond,
		ScrubRate:   1 << 30,
		Hooks: wal.Hooks{
			Damaged: func(err error) { w.must(fmt.Errorf("the scrub reports damage in a healthy log: %w", err)) },
			Failed:  func(err error) { w.must(fmt.Errorf("the log failed: %w", err)) },
		},
	}
	l, err := wal.Open(w.dir.path, &o)
	if err != nil {
		return fmt.Errorf("open: %w", err)
	}
	w.log = l
	w.opens++
	w.pause = time.Duration(rand.IntN(3)) * 100 * time.Microsecond
	if err := w.checkOpened(); err != nil {
		return fmt.Errorf("open: %w", err)
	}
	return nil
}

// checkOpened lets the judge read the log after every other Open. After the others it checks only the end,
// so that the first read of a segment can meet a truncation.
func (w *writer) checkOpened() error {
	if w.opens%2 == 0 {
		return w.model.Check(w.log, judge.ProcessEnded)
	}
	want, err := w.model.Expected()
	if err != nil {
		return err
	}
	if last := w.log.LastLSN(); last != want.Last() {
		return fmt.Errorf("the log ends with LSN %d, want %d", last, want.Last())
	}
	w.model.Begin(want)
	return nil
}

// work writes and reads in phases of up to a second, until the trial ends. Then it closes the log.
func (w *writer) work() {
	for w.ctx.Err() == nil {
		w.phase(rand.N(time.Second))
		w.must(w.reopen())
	}
	w.must(w.do(judge.Op{Kind: judge.Close}))
}

// phase writes with up to four goroutines, and reads with one.
func (w *writer) phase(d time.Duration) {
	ctx, cancel := context.WithTimeout(w.ctx, d)
	defer cancel()
	repeat := func(step func() error) {
		for ctx.Err() == nil {
			w.must(step())
		}
	}
	var wg sync.WaitGroup
	for range 1 + rand.IntN(4) {
		wg.Go(func() { repeat(w.write) })
	}
	wg.Go(func() { repeat(w.read) })
	wg.Wait()
}

func (w *writer) reopen() error {
	if err := w.do(judge.Op{Kind: judge.Close}); err != nil {
		return err
	}
	if err := w.backUpOrRestore(); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	return w.open()
}

// backUpOrRestore makes a backup of the closed log, or restores the last backup, or does nothing.
func (w *writer) backUpOrRestore() error {
	choice := rand.IntN(4)
	switch {
	case choice == 0 && w.dir.canRestore():
		state, err := w.model.Expected()
		if err != nil {
			return err
		}
		w.backup = &state
		return w.dir.backUp()
	case choice == 1 && w.backup != nil:
		w.restores++
		w.model.Begin(*w.backup)
		return w.dir.restore()
	}
	return nil
}

func (w *writer) read() error {
	if err := readSomehow(w.ctx, &w.reader, w.log); err != nil {
		return fmt.Errorf("a reader in the process of the writer: %w", err)
	}
	return nil
}

// write does one operation. Of four appends, two wait for the sync, one for the write, and one for nothing.
func (w *writer) write() error {
	w.mu.Lock()
	p, err := w.step()
	w.mu.Unlock()
	switch choice := rand.IntN(4); {
	case err != nil, p.Last == 0, choice == 0:
	case choice == 1:
		err = p.WaitWritten(context.Background())
	default:
		err = p.Wait(context.Background())
	}
	time.Sleep(w.pause)
	return err
}

// step truncates, resets, or starts an append. The caller holds mu.
func (w *writer) step() (p wal.Pending, err error) {
	state, err := w.model.Expected()
	if err != nil {
		return p, err
	}
	choice := rand.IntN(1000)
	switch {
	case choice < 20:
		if state.Len() < 100 {
			return p, nil
		}
		return p, w.do(judge.Op{Kind: judge.Front, Arg: state.First() + wal.LSN(rand.IntN(state.Len()-50))})
	case choice < 22:
		return p, w.do(judge.Op{Kind: judge.Reset, Arg: state.Last() + 1 + wal.LSN(rand.IntN(1000))})
	}
	op := judge.Op{Kind: judge.AsyncBatch, N: 1 + rand.IntN(5), At: state.Last() + 1}
	if choice < 60 && state.Len() > 0 {
		op.Kind = judge.Overwrite
		op.Arg = state.Last() - wal.LSN(rand.IntN(min(20, state.Len())))
		op.At = op.Arg + 1
	}
	op.After = state.WriterOf(op.At - 1)
	return w.start(op)
}

// start starts an append. No append may fail here, and the judge looks at the log only after a Close.
// So the judge may take the append for durable at once.
func (w *writer) start(op judge.Op) (wal.Pending, error) {
	op = w.called(op)
	p, err := op.Start(w.log)
	return p, w.returned(op, p.First, err)
}

func (w *writer) do(op judge.Op) error {
	op = w.called(op)
	first, err := op.Do(w.log)
	return w.returned(op, first, err)
}

func (w *writer) called(op judge.Op) judge.Op {
	op.ID = w.ids.Next(op.Kind)
	w.model.Called(op)
	w.calls[op.Kind]++
	return op
}

func (w *writer) returned(op judge.Op, first wal.LSN, err error) error {
	if err != nil {
		return fmt.Errorf("%v: %w", op, err)
	}
	return w.model.Durable(op.ID, first)
}
