package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/fuzz/internal/judge"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal"
)

// readerProcesses is the number of other processes that read the log.
const readerProcesses = 2

// histories writes a log in this process, and reads it here and in others.
func histories(ctx context.Context, dir string, out io.Writer) error {
	t := newTrial(ctx)
	defer t.end()
	w, err := newWriter(t, filepath.Join(dir, "log"))
	if err != nil {
		return err
	}
	var elsewhere atomic.Int64
	var readers sync.WaitGroup
	closed, setClosed := context.WithCancel(context.Background())
	for range readerProcesses {
		readers.Go(func() {
			records, err := readElsewhere(closed, w.dir.path)
			elsewhere.Add(records)
			t.must(err)
		})
	}
	w.work()
	setClosed()
	readers.Wait()
	fmt.Fprintf(out, "%s, and the others %d\n", w.did(), elsewhere.Load())
	return t.violation()
}

// readElsewhere lets a child read the log until ctx ends. It returns the number of records read.
func readElsewhere(ctx context.Context, log string) (records int64, err error) {
	c, err := startChild(readerRole, readerJob{Log: log})
	if err != nil {
		return 0, err
	}
	context.AfterFunc(ctx, c.stop)
	_, err = fmt.Fscanln(c.stdout, &records)
	if err := cmp.Or(c.wait(), err); err != nil {
		return 0, fmt.Errorf("a reader in another process: %w", err)
	}
	return records, nil
}

// readerJob is the job of a child that reads a log. Its report is the number of records read.
type readerJob struct{ Log string }

func (j readerJob) run(t *trial, report io.Writer) error {
	var r reader
	for t.ctx.Err() == nil {
		if err := j.look(t.ctx, &r); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintln(report, r.records.Load())
	return err
}

// look examines the log as walctl verify does, and then reads it through a read-only log for up to a second.
func (j readerJob) look(ctx context.Context, r *reader) error {
	p, err := recovery.Examine(recovery.Config{Dir: j.Log, Full: true, Live: true})
	if judge.Overtaken(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("examine: %w", err)
	}
	if err := p.Refusal(); err != nil {
		return fmt.Errorf("examine: a healthy log is refused: %w", err)
	}
	mode := []wal.RecoveryMode{wal.Strict, wal.PointInTime}[rand.IntN(2)]
	l, err := wal.Open(j.Log, &wal.Options{ReadOnly: true, ReuseLSNs: true, Recovery: mode})
	if judge.Overtaken(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("open: %w", err)
	}
	defer l.Close()
	if found := l.Recovery().Corruptions; len(found) > 0 {
		return fmt.Errorf("open: damage in a healthy log: %w", found[0])
	}
	ctx, cancel := context.WithTimeout(ctx, rand.N(time.Second))
	defer cancel()
	for ctx.Err() == nil {
		if err := readSomehow(ctx, r, l); err != nil {
			return fmt.Errorf("read-only: %w", err)
		}
	}
	return nil
}

// readSomehow reads a record, iterates, or follows for a moment.
func readSomehow(ctx context.Context, r *reader, l *wal.Log) error {
	switch rand.IntN(3) {
	case 0:
		return r.readOne(l)
	case 1:
		return r.iterate(l)
	}
	return r.follow(ctx, l, 40, 100*time.Millisecond)
}
