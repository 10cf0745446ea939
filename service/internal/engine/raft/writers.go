package raft

import "sync"

const maxIdleWriters = 256

// writers are the goroutines on which the storages of a loop write. With many busy groups, most writes
// have one entry. A new goroutine for each would have to grow a new stack.
//
// The zero value is ready, and safe for concurrent use.
type writers struct {
	mu         sync.Mutex
	idle       []chan func() // the last one has the warmest stack
	dismissals int
}

// run starts write, and never waits. So a stalled write delays no other.
func (w *writers) run(write func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := len(w.idle) - 1
	if last < 0 {
		go w.serve(write, w.dismissals)
		return
	}
	w.idle[last] <- write
	w.idle = w.idle[:last]
}

func (w *writers) serve(write func(), dismissals int) {
	next := make(chan func(), 1)
	for write != nil {
		write()
		if !w.park(next, dismissals) {
			return
		}
		write = <-next
	}
}

// park lists a goroutine as idle, or reports that it must end.
func (w *writers) park(next chan func(), dismissals int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if dismissals != w.dismissals || len(w.idle) == maxIdleWriters {
		return false
	}
	w.idle = append(w.idle, next)
	return true
}

// dismiss ends the idle goroutines, and the busy ones after their writes. Later writes get new ones.
func (w *writers) dismiss() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, next := range w.idle {
		close(next)
	}
	w.idle = nil
	w.dismissals++
}
