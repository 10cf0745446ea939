package streams

import "context"

// This file lets a context end the waits of an append for Set.order, and under it.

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
	return s.detach(ctx, func() {
		s.order.Lock()
		<-s.orderGate
	})
}

// detach calls work, which returns with order locked. If ctx ends first, detach returns its error, and
// the caller does not hold order: another goroutine finishes work, and unlocks.
func (s *Set) detach(ctx context.Context, work func()) error {
	if ctx.Done() == nil {
		work()
		return nil
	}
	locked := make(chan struct{})
	go func() {
		work()
		select {
		case locked <- struct{}{}:
		case <-ctx.Done():
			s.order.Unlock()
		}
	}()
	select {
	case <-locked:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
