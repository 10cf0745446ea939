package supply

import "sync"

// This file keeps the files of the log in place while a checkpoint copies them.

// PauseRemovals makes removals wait until end is called. So all files that the log has when PauseRemovals returns
// stay where they are and as they are. Only a removal that already runs goes on. Nothing waits for
// the removals: on a full disk an append then finds no space.
func (s *Supply) PauseRemovals() (end func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.pauses++
	return sync.OnceFunc(func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mu.pauses--
		s.start()
	})
}

// Sealed returns a channel that is closed once all seals that are queued now are done. After Close
// it stays open.
func (s *Supply) Sealed() <-chan struct{} {
	done := make(chan struct{})
	s.Seal(func() { close(done) })
	return done
}
