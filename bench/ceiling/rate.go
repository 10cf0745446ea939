package main

import (
	"cmp"
	"crypto/rand"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

const recordSize = 256

// committer makes records durable.
type committer interface {
	begin(goroutines int) // before they append
	append(record []byte) error
	end() error // once some of them may have stopped
}

// rate returns how many appends a second n goroutines finish. It does not count their start.
func rate(c committer, n int, length time.Duration) (float64, error) {
	var (
		counting, stopped atomic.Bool
		total             atomic.Int64
		running           sync.WaitGroup
	)
	record := make([]byte, recordSize)
	rand.Read(record)
	errs := make([]error, n)
	c.begin(n)
	for i := range n {
		running.Go(func() {
			var done int64
			err := c.append(record)
			for err == nil && !stopped.Load() {
				if counting.Load() {
					done++
				}
				err = c.append(record)
			}
			errs[i] = err
			total.Add(done)
		})
	}
	time.Sleep(length / 5)
	began := time.Now()
	counting.Store(true)
	time.Sleep(length)
	stopped.Store(true)
	took := time.Since(began)
	err := c.end()
	running.Wait()
	return float64(total.Load()) / took.Seconds(), errors.Join(err, cmp.Or(errs...))
}
