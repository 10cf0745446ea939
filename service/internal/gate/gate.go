// Package gate has a mutex that may be held during I/O.
package gate

// Mutex is a channel, because the clock of a synctest bubble stands still while a goroutine waits
// for a sync.Mutex. The zero value is not valid.
type Mutex chan struct{}

// New returns an unlocked Mutex.
func New() Mutex { return make(Mutex, 1) }

// Lock waits until m is free, and takes it.
func (m Mutex) Lock() { m <- struct{}{} }

// Unlock frees m.
func (m Mutex) Unlock() { <-m }
