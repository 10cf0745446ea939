// Package chansync has a mutex and a signal that are made of channels. So a select can wait for them beside a context.
package chansync

import "context"

// Mutex is a lock for long waits, such as for I/O. Its waiters get it in their order. Unlike a sync.Mutex, it lets the time
// pass in a bubble of testing/synctest. In a select, a send locks it.
type Mutex chan struct{}

// NewMutex returns an unlocked Mutex.
func NewMutex() Mutex { return make(Mutex, 1) }

func (m Mutex) Lock() { m <- struct{}{} }

func (m Mutex) Unlock() { <-m }

// LockContext is Lock, but returns the error of ctx if that ends during the wait. It takes a free lock even if ctx has ended.
func (m Mutex) LockContext(ctx context.Context) error {
	select { // much cheaper than a select with two channels
	case m <- struct{}{}:
		return nil
	default:
	}
	select {
	case m <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
