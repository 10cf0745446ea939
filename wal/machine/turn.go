package machine

import (
	"context"
	"time"
)

// This file lets a context end the wait of a durable call until it is applied. That wait mostly takes microseconds, and to
// watch a context takes allocations. So a call begins to watch only after two ticks of a clock.

const tickEvery = 5 * time.Millisecond

// turnClock ticks while calls with a context wait. Its fields are under core.mu.
type turnClock struct {
	timer   *time.Timer // may be nil
	running bool
	ticks   uint64
}

// turnWait is the wait of one call.
type turnWait struct {
	ctx     context.Context
	began   uint64      // turnClock.ticks at that time
	unwatch func() bool // nil: it does not heed ctx yet
}

func (w *turnWait) isOver() bool { return w.unwatch != nil && w.ctx.Err() != nil }

func (w *turnWait) end() {
	if w.unwatch != nil {
		w.unwatch()
	}
}

// awaitTurn waits for advanced. It requires mu, and releases it meanwhile.
func (m *core) awaitTurn(w *turnWait) {
	switch c := &m.mu.clock; {
	case w.ctx.Done() == nil || w.unwatch != nil:
	case c.ticks >= w.began+2:
		w.unwatch = context.AfterFunc(w.ctx, func() {
			m.mu.Lock() // or the broadcast could come before the wait
			defer m.mu.Unlock()
			m.advanced.Broadcast()
		})
	case c.timer == nil:
		c.running = true
		c.timer = time.AfterFunc(tickEvery, m.tick)
	case !c.running:
		c.running = true
		c.timer.Reset(tickEvery)
	}
	m.advanced.Wait()
}

func (m *core) tick() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.clock.running = false
	m.mu.clock.ticks++
	m.advanced.Broadcast()
}
