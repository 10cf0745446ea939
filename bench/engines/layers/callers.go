package main

import (
	"context"
	"errors"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// callDuring lets n goroutines repeat call while work runs, and returns the calls per second. Each goroutine calls at least
// once, and has a cancellable context of its own.
func callDuring(n int, call func(ctx context.Context, caller int) error, work func() error) (float64, error) {
	var (
		wg    sync.WaitGroup
		stop  atomic.Bool
		total atomic.Int64
		errs  = make([]error, n+1)
	)
	start := time.Now()
	for caller := range n {
		wg.Go(func() {
			ctx, cancel := context.WithCancel(context.Background())
			defer cancel()
			var calls int64
			var err error
			for calls == 0 || err == nil && !stop.Load() {
				err = call(ctx, caller)
				calls++
			}
			total.Add(calls)
			errs[caller] = err
		})
	}
	errs[n] = work()
	stop.Store(true)
	wg.Wait()
	return float64(total.Load()) / time.Since(start).Seconds(), errors.Join(errs...)
}

func sleeping(d time.Duration) func() error {
	return func() error {
		time.Sleep(d)
		return nil
	}
}

// target is an open engine. Its call returns once one change is durable.
type target struct {
	call  func(ctx context.Context, caller int) error
	close func() error
	drain func() // waits for the work that the calls have left; may be nil
}

func (t target) Close() error { return t.close() }

func (t target) withoutContext() target {
	call := t.call
	t.call = func(_ context.Context, caller int) error { return call(context.Background(), caller) }
	return t
}

// rate returns the calls per second in one turn, with the time to drain.
func (t target) rate(callers int, turn time.Duration) (float64, error) {
	start := time.Now()
	rate, err := callDuring(callers, t.call, sleeping(turn))
	calls := rate * time.Since(start).Seconds()
	if t.drain != nil {
		t.drain()
	}
	return calls / time.Since(start).Seconds(), err
}

// rates returns the calls per second of each target. The targets stay open through all rounds. So even short turns meet
// the saves, flushes and recycled files of an engine that has run for a while.
func (p plan) rates(callers int, opens ...func(dir string) (target, error)) ([]series, error) {
	results := make([]series, len(opens))
	return results, p.inNewDir(func(p plan) (err error) {
		var turns []func() error
		for i, open := range opens {
			t, openErr := open(filepath.Join(p.dir, strconv.Itoa(i)))
			if openErr != nil {
				return openErr
			}
			defer closeInto(&err, t)
			turns = append(turns, func() error {
				rate, err := t.rate(callers, p.turn)
				results[i].add(rate)
				return err
			})
		}
		return p.interleave(turns...)
	})
}
