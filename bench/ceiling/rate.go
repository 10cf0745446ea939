package main

import (
	"cmp"
	"crypto/rand"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

const (
	recordSize    = 256
	truncateEvery = 20 * time.Millisecond
)

// rate returns how many appends a second n goroutines finish. It does not count their start.
func rate(c committer, n int, length time.Duration) (float64, error) {
	var (
		counting, stopped atomic.Bool
		total             atomic.Int64
		running           sync.WaitGroup
	)
	record := make([]byte, recordSize)
	rand.Read(record)
	errs := make([]error, n+1)
	if t, ok := c.(truncater); ok {
		running.Go(func() {
			for errs[n] == nil && !stopped.Load() {
				errs[n] = t.truncate()
				time.Sleep(truncateEvery)
			}
		})
	}
	c.Expect(n)
	for i := range n {
		running.Go(func() {
			var done int64
			err := c.Append(record)
			for err == nil && !stopped.Load() {
				if counting.Load() {
					done++
				}
				err = c.Append(record)
			}
			errs[i] = errors.Join(err, c.Leave())
			total.Add(done)
		})
	}
	time.Sleep(length / 5)
	began := time.Now()
	counting.Store(true)
	time.Sleep(length)
	stopped.Store(true)
	took := time.Since(began)
	running.Wait()
	return float64(total.Load()) / took.Seconds(), cmp.Or(errs...)
}
