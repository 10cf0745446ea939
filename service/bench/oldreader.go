package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"time"
)

// readerOn says where a consumer reads old records.
type readerOn int

const (
	noServer readerOn = iota
	sameServer
	otherServer // it takes the same processors, and shares nothing else with the appends
)

// besideReader measures the 99th percentile of light appends, while a consumer reads what fill has
// appended, again and again.
func besideReader(on readerOn, fill work, d time.Duration) work {
	return func(ctx context.Context, t *trial) (result, error) {
		old := t
		if on == otherServer {
			dir, err := os.MkdirTemp(t.dir, "other-")
			if err != nil {
				return result{}, err
			}
			old = new(trial)
			if old.server, err = startKafka(ctx, t.bin, dir); err != nil {
				return result{}, err
			}
			defer old.Kill()
		}
		_, err := fill(ctx, old)
		if old.disconnect(); err != nil {
			return result{}, err
		}

		reading, stop := context.WithCancel(ctx)
		var readErr error
		var reader sync.WaitGroup
		end := old.records.Load()
		reader.Go(func() {
			for on != noServer && readErr == nil {
				readErr = consume(reading, old.Group[0].Kafka, 0, end)
			}
		})
		p99, err := t.lightAppends(ctx, d)
		stop()
		if reader.Wait(); !errors.Is(readErr, context.Canceled) {
			err = errors.Join(err, readErr)
		}
		return result{value: microseconds(p99)}, err
	}
}

// lightAppends lets five clients append with pauses of 1 ms, and returns the 99th percentile.
func (t *trial) lightAppends(ctx context.Context, d time.Duration) (time.Duration, error) {
	var mu sync.Mutex
	var times []time.Duration
	appends := t.oneByOne(recordSize, func(took time.Duration) {
		mu.Lock()
		times = append(times, took)
		mu.Unlock()
		time.Sleep(time.Millisecond)
	})
	if err := t.warmUp(ctx, 5, appends, d); err != nil {
		return 0, err
	}
	times = nil
	if _, err := t.runFor(ctx, appends, d); err != nil {
		return 0, err
	}
	slices.Sort(times)
	return times[len(times)*99/100], nil
}
