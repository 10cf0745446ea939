package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/fuzz/internal/judge"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/wal"
)

// reader reads a log until done returns true.
type reader struct {
	rng     *rand.Rand
	done    func() bool
	records atomic.Int64
}

// read reads a record, iterates or follows. It returns an error if the log broke a promise.
func (r *reader) read(l *wal.Log) error {
	first, last := l.FirstLSN(), l.LastLSN()
	from := first
	if last > first {
		from += wal.LSN(r.rng.Uint64N(uint64(last - first + 1)))
	}
	switch r.rng.IntN(3) {
	case 0:
		data, err := l.Read(from, nil)
		if err == nil {
			err = judge.CheckRecord(from, data)
			r.records.Add(1)
		}
		return soften(err)
	case 1:
		return r.chain(from, l.Records(from), 500)
	default:
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(r.rng.IntN(100))*time.Millisecond)
		defer cancel()
		from = max(first, last-min(last, 20))
		return r.chain(from, l.Follow(ctx, from), 5000)
	}
}

// soften returns nil for the errors that a reader of a healthy log may get.
func soften(err error) error {
	if judge.Overtaken(err) || errors.Is(err, context.DeadlineExceeded) {
		return nil
	}
	return err
}

// chain verifies that the records begin at from, and belong to one history. It stops after most records.
func (r *reader) chain(from wal.LSN, records iter.Seq2[wal.Record, error], most int) error {
	sequence := judge.Sequence{Next: from}
	for record, err := range records {
		if err != nil {
			return soften(err)
		}
		if err := sequence.Check(record); err != nil {
			return err
		}
		r.records.Add(1)
		most--
		if most == 0 || r.done() {
			return nil
		}
	}
	return nil
}

// readUntilEOF runs a reader process until its standard input ends. It returns the exit code.
func readUntilEOF(log string) int {
	var over atomic.Bool
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		over.Store(true)
	}()
	seed, _ := strconv.ParseUint(os.Getenv("TIDEMARK_HISTORIES_SEED"), 10, 64)
	r := &reader{rng: rand.New(rand.NewPCG(seed, 2)), done: over.Load}
	for !over.Load() {
		if err := r.look(log); err != nil {
			fmt.Println(err)
			return 1
		}
	}
	fmt.Printf("a reader process read %d records\n", r.records.Load())
	return 0
}

// look examines the log as walctl verify does, and then reads it through a read-only log for up to
// a second.
func (r *reader) look(log string) error {
	p, err := recovery.Examine(recovery.Config{Dir: log, Full: true, Live: true})
	if err != nil {
		return soften(fmt.Errorf("examine: %w", err))
	}
	if err := p.Refusal(); err != nil {
		return fmt.Errorf("examine: a healthy log is refused: %w", err)
	}
	mode := []wal.RecoveryMode{wal.Strict, wal.PointInTime}[r.rng.IntN(2)]
	l, err := wal.Open(log, &wal.Options{ReadOnly: true, ReuseLSNs: true, Recovery: mode})
	if err != nil {
		return soften(fmt.Errorf("open: %w", err))
	}
	defer l.Close()
	if found := l.Recovery().Corruptions; len(found) > 0 {
		return fmt.Errorf("open: damage in a healthy log: %w", found[0])
	}
	for end := time.Now().Add(time.Duration(r.rng.IntN(1000)) * time.Millisecond); time.Now().Before(end) && !r.done(); {
		if err := r.read(l); err != nil {
			return fmt.Errorf("read-only: %w", err)
		}
	}
	return nil
}
