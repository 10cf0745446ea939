package main

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/fuzz/internal/judge"
	"github.com/tidemark/tidemark/wal"
)

// reader reads a log beside its writer. Its methods are safe for concurrent use, and return an error
// if the log breaks a promise.
type reader struct {
	records atomic.Int64 // read so far
}

// readOne reads a random record, or tries the LSN after the last one.
func (r *reader) readOne(l *wal.Log) error {
	lsn := randomLSN(l)
	data, err := l.Read(lsn, nil)
	if judge.Overtaken(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read %d: %w", lsn, err)
	}
	r.records.Add(1)
	return judge.CheckRecord(lsn, data)
}

// iterate reads up to 500 records, from a random one on.
func (r *reader) iterate(l *wal.Log) error {
	from := randomLSN(l)
	return r.check(from, l.Records(from), 500)
}

// follow follows the log for a random part of the longest time. It begins with one of the newest records.
func (r *reader) follow(ctx context.Context, l *wal.Log, newest wal.LSN, longest time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, rand.N(longest))
	defer cancel()
	first, last := l.Bounds()
	from := last + 1 - min(last+1-first, rand.N(newest+1))
	err := r.check(from, l.Follow(ctx, from), math.MaxInt)
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return nil
	}
	return err
}

// check verifies that the records begin at from, and belong to one history. It stops after most records.
func (r *reader) check(from wal.LSN, records iter.Seq2[wal.Record, error], most int) error {
	sequence := judge.Sequence{Next: from}
	for record, err := range records {
		if judge.Overtaken(err) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("reader at %d: %w", sequence.Next, err)
		}
		if err := sequence.Check(record); err != nil {
			return err
		}
		r.records.Add(1)
		most--
		if most == 0 {
			break
		}
	}
	return nil
}

func randomLSN(l *wal.Log) wal.LSN {
	first, last := l.Bounds()
	return first + rand.N(last+2-first)
}
