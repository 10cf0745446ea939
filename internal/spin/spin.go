// Package spin has a mutex for short critical sections that many goroutines reach at once.
package spin

import "sync"

// Mutex is a [sync.Mutex] that tries for a moment before it parks the goroutine.
//
// A sync.Mutex spins only while its processor has no other goroutine to run. After a group commit
// each processor has many, and they all need the same lock. So they would park one after the
// other, and each would pay two more switches for a lock that is free a moment later.
type Mutex struct{ sync.Mutex }

// tries is how often Lock tries before it parks.
const tries = 2000

// Lock locks m.
func (m *Mutex) Lock() {
	if !m.Spin() {
		m.Mutex.Lock()
	}
}

// Spin tries for a moment to lock m, and reports whether it has.
func (m *Mutex) Spin() bool {
	for range tries {
		if m.TryLock() {
			return true
		}
	}
	return false
}
