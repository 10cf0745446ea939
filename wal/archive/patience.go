package archive

import (
	"context"
	"errors"
	"io/fs"
	"sync/atomic"
	"time"
)

// This file repeats reads, so that a long restore outlasts a short fault of the store.

const (
	quickTries  = 3                      // of any read
	firstPause  = 100 * time.Millisecond // each later one is twice as long,
	mostPause   = 5 * time.Second        // up to this
	longestWait = 2 * time.Minute        // of a reader, for a fault that may pass
)

// patience is the state of a reader that waits for its store.
type patience struct {
	answered atomic.Bool // a call has reached the store, so its address and credentials are right
}

// Patient returns a store that ends each call of store that hangs, and repeats a Get or List that fails.
// It tries three times, or for two minutes if the fault may pass. Its errors name the call and the object.
// It is for programs that keep objects of their own in a store: [Restore] is patient by itself.
func Patient(store Store) Store { return patient(store) }

// patient returns store for a restore.
func patient(store Store) timed { return timed{store, new(patience)} }

// read is call for a call that changes nothing, and so may be repeated.
func (s timed) read(ctx context.Context, what, name string, size int, do func(context.Context) error) error {
	var failsSince time.Time
	for try, pause := 1, firstPause; ; try, pause = try+1, min(2*pause, mostPause) {
		err := s.call(ctx, what, name, size, do)
		if s.patience == nil {
			return err
		}
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			s.patience.answered.Store(true)
			return err
		}
		if try == 1 {
			failsSince = time.Now()
		}
		waits := s.patience.mayPass(err) && time.Since(failsSince) < longestWait
		if try >= quickTries && !waits || sleep(ctx, pause) != nil {
			return errors.Join(err, ctx.Err())
		}
	}
}

// mayPass reports whether it is worth a wait that the fault behind err ends.
func (p *patience) mayPass(err error) bool {
	var local *fs.PathError
	var answer interface{ HTTPStatusCode() int }
	switch {
	case errors.Is(err, errors.ErrUnsupported), errors.Is(err, fs.ErrPermission), errors.As(err, &local):
		return false
	case errors.As(err, &answer) && answer.HTTPStatusCode() >= 300:
		const timeout, tooMany = 408, 429
		status := answer.HTTPStatusCode()
		return status >= 500 || status == timeout || status == tooMany
	}
	return p.answered.Load()
}
