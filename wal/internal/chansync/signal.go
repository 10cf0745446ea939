package chansync

import (
	"sync"
	"sync/atomic"
)

// Signal wakes all goroutines that wait for news. If none waits, Fire costs one atomic load.
type Signal struct {
	waiting atomic.Bool // ch is not nil
	mu      sync.Mutex
	ch      chan struct{} // the next Fire closes it; nil: nobody waits
}

// Arm returns a channel that the next Fire closes. To miss no news, a caller first calls Arm, then
// looks for news, and then waits.
func (s *Signal) Arm() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch == nil {
		s.ch = make(chan struct{})
		s.waiting.Store(true)
	}
	return s.ch
}

// Fire wakes all goroutines that wait.
func (s *Signal) Fire() {
	if !s.waiting.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
		s.waiting.Store(false)
	}
}
