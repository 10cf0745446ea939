package detach

import (
	"context"
	"sync"
	"sync/atomic"
)

// Group has the detached work of one object. While abandoned work runs, later calls wait before they begin theirs. This
// guarantees that a disk that hangs does not collect a goroutine for each call. The zero value is ready for use.
type Group struct {
	abandoned atomic.Int64 // changed under mu

	mu      sync.Mutex
	running int           // goroutines, abandoned or not
	ended   chan struct{} // closed when the next one ends; nil: nobody waits
}

// task is the work of one goroutine. Its fields are under Group.mu.
type task struct{ abandoned, ended bool }

// Do is [Run], but first waits until no abandoned work runs. If ctx has ended by then, Do does not call work.
func (g *Group) Do(ctx context.Context, work func() error) error {
	return g.Call(ctx, func(*Caller) error { return work() })
}

// Call is [Group.Do] for work that needs its caller.
func (g *Group) Call(ctx context.Context, work func(*Caller) error) error {
	if err := g.await(ctx, func() bool { return g.abandoned.Load() == 0 }); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	t := g.begin()
	defer g.abandon(t)
	return Run(ctx, func(c *Caller) error {
		defer g.end(t)
		return work(c)
	})
}

// Go runs the rest of a call whose caller leaves, such as the wait for its append. Such calls must begin with [Group.Admit].
func (g *Group) Go(work func()) {
	t := g.begin()
	g.abandon(t)
	go func() {
		defer g.end(t)
		work()
	}()
}

// MostAbandoned is the number of abandoned calls at which [Group.Admit] waits. A few cancelled calls must not delay the others.
const MostAbandoned = 16

// Admit waits while MostAbandoned calls are abandoned, or returns the error of ctx. Otherwise it costs one atomic load.
func (g *Group) Admit(ctx context.Context) error {
	if g.hasRoom() {
		return nil
	}
	return g.await(ctx, g.hasRoom)
}

func (g *Group) hasRoom() bool { return g.abandoned.Load() < MostAbandoned }

// Wait returns once no work runs.
func (g *Group) Wait() {
	_ = g.WaitContext(context.Background()) // only a context fails it
}

// WaitContext is [Group.Wait], but returns the error of ctx if that ends first.
func (g *Group) WaitContext(ctx context.Context) error {
	return g.await(ctx, func() bool { return g.running == 0 })
}

// await returns once ready is true, which it calls under mu.
func (g *Group) await(ctx context.Context, ready func() bool) error {
	for {
		g.mu.Lock()
		if ready() {
			g.mu.Unlock()
			return nil
		}
		if g.ended == nil {
			g.ended = make(chan struct{})
		}
		ended := g.ended
		g.mu.Unlock()
		select {
		case <-ended:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (g *Group) begin() *task {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running++
	return new(task)
}

// abandon does nothing if t has ended.
func (g *Group) abandon(t *task) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !t.ended {
		t.abandoned = true
		g.abandoned.Add(1)
	}
}

func (g *Group) end(t *task) {
	g.mu.Lock()
	defer g.mu.Unlock()
	t.ended = true
	g.running--
	if t.abandoned {
		g.abandoned.Add(-1)
	}
	if g.ended != nil {
		close(g.ended)
		g.ended = nil
	}
}
