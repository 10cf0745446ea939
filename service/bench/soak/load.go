package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/service/bench/internal/peer"
	"github.com/tidemark/tidemark/service/client"
)

const (
	logName = "soak"
	writers = 64
	tails   = 100
)

// soak is one run.
type soak struct {
	plan
	server *peer.Process
	out    io.Writer
	start  uint64 // the offset of the first record of the load

	tails        [tails]tail
	acknowledged atomic.Uint64 // records
	reconnects   atomic.Uint64
	removed      atomic.Uint64 // segment files
}

// load runs the writers, the tails and the trims. It returns once all tails have all records, and
// all clients have left.
func (s *soak) load(ctx context.Context) error {
	finished := errors.New("the load has finished")
	group, ctx := errgroup.WithContext(ctx)
	for i := range s.tails {
		s.tails[i].next.Store(s.start)
		group.Go(func() error { return fmt.Errorf("tail %d: %w", i, s.follow(ctx, i)) })
	}
	var caughtUp atomic.Bool
	group.Go(func() error {
		err := s.withClient(func(c *client.Client) error { return s.trim(ctx, c.Log(logName), &caughtUp) })
		return cmp.Or(err, finished) // The first error ends the others.
	})
	group.Go(func() error {
		if err := s.writeAll(ctx); err != nil {
			return err
		}
		err := s.withClient(func(c *client.Client) error { return s.awaitTails(ctx, c.Log(logName)) })
		caughtUp.Store(err == nil)
		return err
	})
	if err := group.Wait(); err != finished {
		return err
	}
	return nil
}

func (s *soak) writeAll(ctx context.Context) error {
	end := time.Now().Add(s.length)
	group, ctx := errgroup.WithContext(ctx)
	for writer := range writers {
		group.Go(func() error {
			return s.withClient(func(c *client.Client) error { return s.write(ctx, c.Log(logName), writer, end) })
		})
	}
	return group.Wait()
}

func (s *soak) write(ctx context.Context, log *client.Log, writer int, end time.Time) error {
	var pause time.Duration // between the starts of two appends
	if s.rate > 0 {
		pause = time.Duration(writers / s.rate * float64(time.Second))
	}
	due := time.Now().Add(rand.N(pause + 1))
	for n := uint64(0); due.Before(end); n++ {
		if err := sleep(ctx, time.Until(due)); err != nil {
			return err
		}
		if _, err := log.Append(ctx, &client.Record{Value: appendValue(nil, writer, n)}); err != nil {
			return fmt.Errorf("writer %d: %w", writer, err)
		}
		s.acknowledged.Add(1)
		if due = due.Add(pause); time.Since(due) > 0 { // A late writer does not catch up.
			due = time.Now()
		}
	}
	return nil
}

// slowest returns the lowest offset that some tail still needs.
func (s *soak) slowest() uint64 {
	offset := s.tails[0].next.Load()
	for i := range s.tails {
		offset = min(offset, s.tails[i].next.Load())
	}
	return offset
}

// awaitTails checks that the log has all acknowledged records, and waits until each tail has them.
func (s *soak) awaitTails(ctx context.Context, log *client.Log) error {
	end := s.start + s.acknowledged.Load()
	if offsets, err := log.Offsets(ctx); err != nil {
		return err
	} else if offsets.HighWatermark != end {
		return fmt.Errorf("the log ends at offset %d, want %d", offsets.HighWatermark, end)
	}
	for at, moved := s.slowest(), time.Now(); at < end; {
		if err := sleep(ctx, 10*time.Millisecond); err != nil {
			return err
		}
		if now := s.slowest(); now > at {
			at, moved = now, time.Now()
		} else if time.Since(moved) > patience {
			return fmt.Errorf("a tail is stuck at offset %d, and the log ends at %d", at, end)
		}
	}
	return nil
}

// trim drops the records that all tails have, and counts the files that disappear. The last trim
// comes after the tails have caught up, because one slow tail can hold back all earlier ones.
func (s *soak) trim(ctx context.Context, log *client.Log, caughtUp *atomic.Bool) error {
	for last := false; !last && sleep(ctx, s.scaled(3*time.Second)) == nil; {
		last = caughtUp.Load()
		segments, err := filepath.Glob(filepath.Join(s.server.Data, "logs", "*", "*", "wal", "*"+segment.Ext))
		if err == nil {
			_, err = log.Trim(ctx, s.slowest())
		}
		if err != nil {
			return fmt.Errorf("trim: %w", err)
		}
		for _, name := range segments {
			if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) {
				s.removed.Add(1)
			}
		}
	}
	return ctx.Err()
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
