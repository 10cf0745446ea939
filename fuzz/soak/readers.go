package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/tidemark/tidemark/fuzz/internal/judge"
	"github.com/tidemark/tidemark/wal"
)

// follow follows the log again and again, until the process ends.
func (u *user) follow() {
	for u.wait(10 * time.Millisecond) {
		u.must(followOnce(u.ctx, u.log.Load()))
	}
}

// followOnce follows the log from one of the last 1000 records on, for up to 5 seconds.
func followOnce(ctx context.Context, l *wal.Log) error {
	ctx, cancel := context.WithTimeout(ctx, rand.N(5*time.Second))
	defer cancel()
	first, last := l.Bounds()
	sequence := judge.Sequence{Next: last + 1 - min(last+1-first, wal.LSN(rand.IntN(1000)))}
	for r, err := range l.Follow(ctx, sequence.Next) {
		if ctx.Err() != nil || judge.Overtaken(err) {
			break
		}
		if err == nil {
			err = sequence.Check(r)
		}
		if err != nil {
			return fmt.Errorf("follower at %d: %w", sequence.Next, err)
		}
	}
	return nil
}

// readPoints reads single records until the process ends.
func (u *user) readPoints() {
	var buf []byte
	for u.wait(time.Millisecond) {
		l := u.log.Load()
		first, last := l.Bounds()
		lsn := first + rand.N(last+2-first)
		data, err := l.Read(lsn, buf[:0])
		if err == nil {
			buf = data
			err = judge.CheckRecord(lsn, data)
		}
		if err != nil && !judge.Overtaken(err) {
			u.fail(fmt.Errorf("read %d: %w", lsn, err))
		}
	}
}
