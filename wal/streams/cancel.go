package streams

import (
	"context"

	"github.com/tidemark/tidemark/internal/detach"
)

// This file lets a context end the waits of a call: for Set.order, under it, and for the cleaner's work.

// lockOrder locks order, or returns the error of ctx.
func (s *Set) lockOrder(ctx context.Context) error {
	if ctx.Done() == nil {
		s.order.Lock()
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if s.order.Spin() {
		return nil
	}
	select {
	case s.orderGate <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	if s.order.Spin() {
		<-s.orderGate
		return nil
	}
	return s.lockAfter(ctx, func() {
		s.order.Lock()
		<-s.orderGate
	})
}

// lockAfter calls work, which returns with order locked. If ctx ends first, lockAfter returns its error, and
// the caller does not hold order: another goroutine finishes work, and unlocks.
func (s *Set) lockAfter(ctx context.Context, work func()) error {
	locked := false
	err := detach.Run(ctx, func(c *detach.Caller) error {
		work()
		err := c.Do(func() error {
			locked = true
			return nil
		})
		if err != nil {
			s.order.Unlock()
		}
		return err
	})
	if locked {
		return nil
	}
	return err
}

// demand is onDemand, but returns as soon as ctx ends.
func (s *Set) demand(ctx context.Context, work func(context.Context) error) error {
	return s.demands.Do(ctx, func() error { return s.onDemand(ctx, work) })
}
