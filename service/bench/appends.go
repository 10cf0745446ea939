package main

import (
	"context"
	"crypto/rand"
	mathrand "math/rand/v2"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
)

const (
	recordSize = 256 // bytes
	batchSize  = 64  // records
)

// noise returns a fast source of bytes that nothing can compress.
func noise() *mathrand.ChaCha8 {
	var seed [32]byte
	rand.Read(seed[:])
	return mathrand.NewChaCha8(seed)
}

// oneByOne appends values of size bytes, each after the acknowledgement of the one before. It calls
// took with the time of each append.
func (t *trial) oneByOne(size int, took func(time.Duration)) loop {
	return func(ctx context.Context, c conn, more func() bool) error {
		source, value := noise(), make([]byte, size)
		for more() {
			source.Read(value)
			began := time.Now()
			if err := t.append(ctx, c, value); err != nil {
				return err
			}
			took(time.Since(began))
		}
		return nil
	}
}

func ignore(time.Duration) {}

// latency measures the median time of an append of a lone client.
func latency(d time.Duration) work {
	return func(ctx context.Context, t *trial) (result, error) {
		if err := t.warmUp(ctx, 1, t.oneByOne(recordSize, ignore), d); err != nil {
			return result{}, err
		}
		var times []float64
		note := func(took time.Duration) { times = append(times, microseconds(took)) }
		s, err := t.runFor(ctx, t.oneByOne(recordSize, note), d)
		if err != nil {
			return result{}, err
		}
		return s.result(rounds.Median(times)), nil
	}
}

func closedLoop(clients int, d time.Duration) work {
	return func(ctx context.Context, t *trial) (result, error) {
		return t.throughput(ctx, clients, t.oneByOne(recordSize, ignore), d)
	}
}

// sharedLoop is closedLoop for writers that share one client, as the goroutines of a program do.
func sharedLoop(writers int, d time.Duration) work {
	return func(ctx context.Context, t *trial) (result, error) {
		return t.throughput(ctx, 1, func(ctx context.Context, c conn, more func() bool) error {
			group, ctx := errgroup.WithContext(ctx)
			for range writers {
				group.Go(func() error { return t.oneByOne(recordSize, ignore)(ctx, c, more) })
			}
			return group.Wait()
		}, d)
	}
}

func pipelined(clients, window int, d time.Duration) work {
	return func(ctx context.Context, t *trial) (result, error) {
		return t.throughput(ctx, clients, func(ctx context.Context, c conn, more func() bool) error {
			return t.inBatches(ctx, c, window, more)
		}, d)
	}
}

func (t *trial) throughput(ctx context.Context, clients int, l loop, d time.Duration) (result, error) {
	if err := t.warmUp(ctx, clients, l, d); err != nil {
		return result{}, err
	}
	s, err := t.runFor(ctx, l, d)
	return s.result(s.rate()), err
}

// inBatches keeps a window of batches in flight. It repeats one batch, because new random bytes
// would take CPU time from the servers. Neither server compresses.
func (t *trial) inBatches(ctx context.Context, c conn, window int, more func() bool) error {
	source, values := noise(), make([][]byte, batchSize)
	for i := range values {
		values[i] = make([]byte, recordSize)
		source.Read(values[i])
	}
	var flight []func() error
	for {
		for len(flight) < window && more() {
			wait, err := c.send(ctx, values)
			if err != nil {
				return err
			}
			flight = append(flight, wait)
		}
		if len(flight) == 0 {
			return nil
		}
		if err := flight[0](); err != nil {
			return err
		}
		flight = flight[1:]
		t.acknowledged(batchSize, recordSize)
	}
}

// diskUse measures the bytes on disk for each byte of so many records of 1 KiB.
func diskUse(clients, records int) work {
	return func(ctx context.Context, t *trial) (result, error) {
		if err := t.connect(ctx, clients); err != nil {
			return result{}, err
		}
		var begun atomic.Int64
		s, err := t.run(ctx, t.oneByOne(1<<10, ignore), func() bool { return begun.Add(1) <= int64(records) })
		if err == nil {
			err = t.finish(ctx)
		}
		return s.result(float64(t.onDisk) / float64(t.bytes.Load())), err
	}
}
