package main

import (
	"context"
	"sync/atomic"
	"time"
)

// trial is shared by the goroutines of a workload. It ends with its context, or at the first broken promise.
type trial struct {
	ctx    context.Context
	end    context.CancelFunc
	broken atomic.Pointer[error]
}

func newTrial(ctx context.Context) *trial {
	t := new(trial)
	t.ctx, t.end = context.WithCancel(ctx)
	return t
}

// must ends the trial if err is not nil.
func (t *trial) must(err error) {
	if err != nil {
		t.broken.CompareAndSwap(nil, &err)
		t.end()
	}
}

// violation returns the first error that must has got, even after the end.
func (t *trial) violation() error {
	if err := t.broken.Load(); err != nil {
		return *err
	}
	return nil
}

// wait waits for d. It returns false if the trial has ended.
func (t *trial) wait(d time.Duration) bool {
	select {
	case <-t.ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
