package machine

import (
	"context"
	"time"
)

// This file has the ways in which goroutines of a machine wait for each other.

// job is work in the background that callers wait for.
type job struct {
	done chan struct{}
	err  error // set before done is closed
}

func newJob() *job { return &job{done: make(chan struct{})} }

func (j *job) finish(err error) {
	j.err = err
	close(j.done)
}

func (j *job) wait(ctx context.Context) error {
	select {
	case <-j.done:
		return j.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// spawn runs work on a goroutine that Close waits for. Requires mu.
func (m *core) spawn(work func()) {
	m.mu.workers++
	go func() {
		work()
		m.mu.Lock()
		defer m.mu.Unlock()
		m.mu.workers--
		m.notify()
	}()
}

// awaitChange returns after the next notify. It requires mu, and releases it meanwhile.
func (m *core) awaitChange(ctx context.Context) error {
	if m.mu.changed == nil {
		m.mu.changed = make(chan struct{})
	}
	changed := m.mu.changed
	m.mu.Unlock()
	defer m.mu.Lock()
	select {
	case <-changed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// notify wakes the callers of awaitChange. Requires mu.
func (m *core) notify() {
	if m.mu.changed != nil {
		close(m.mu.changed)
		m.mu.changed = nil
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
