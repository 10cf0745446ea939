package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/tidemark/tidemark/service/reason"
)

const (
	firstDelay   = 2 * time.Millisecond
	maxDelay     = 500 * time.Millisecond
	firstContact = time.Second // bounds retries until the server has answered once
)

// backoff paces the retries of one outage. The zero value means that there is none.
type backoff struct {
	since time.Time
	delay time.Duration
}

// next returns the pause before the next try after err. It returns false if the client gives up.
func (b *backoff) next(c *Client, err error) (time.Duration, bool) {
	if b.since.IsZero() {
		b.since = time.Now()
	}
	bound := c.options.RetryFor
	if !c.reached.Load() {
		bound = min(bound, firstContact)
	}
	left := bound - time.Since(b.since)
	if left <= 0 || !temporary(err) {
		return 0, false
	}
	b.delay = min(max(2*b.delay, firstDelay), maxDelay)
	asked := time.Duration(reason.InfoOf(err).GetRetryAfterMs()) * time.Millisecond
	return min(max(b.delay/2+rand.N(b.delay/2), asked), left), true
}

// temporary reports whether a later try may succeed. It does not say that a retry is safe.
func temporary(err error) bool {
	switch reason.Of(err) {
	case reason.Overloaded, reason.Stopping, reason.NotLeader, reason.Stalled, reason.UnknownOutcome:
		return true
	case reason.None:
		code := connect.CodeOf(err) // These three come from a proxy, or from another kind of server.
		return errors.Is(err, ErrUnreachable) && code != connect.CodeUnimplemented &&
			code != connect.CodeUnauthenticated && code != connect.CodePermissionDenied
	}
	return false
}

// pause waits for d, or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// bind returns a context that also ends when c is closed.
func (c *Client) bind(ctx context.Context) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(c.ctx, func() { cancel(ErrClosed) })
	if c.ctx.Err() != nil { // AfterFunc would come too late for a quick call.
		cancel(ErrClosed)
	}
	return ctx, func() { stop(); cancel(nil) }
}

// ended returns ErrClosed, the error of ctx, or nil if ctx is live.
func ended(ctx context.Context) error {
	if context.Cause(ctx) == ErrClosed {
		return ErrClosed
	}
	return ctx.Err()
}

// explain turns an error of connect into an error of this package.
func (c *Client) explain(ctx context.Context, err error) error {
	if err = reason.FromRPC(err); reason.Of(err) != reason.None {
		return err
	}
	if deadline, ok := ctx.Deadline(); ok && !time.Now().Before(deadline) {
		<-ctx.Done() // The server has the deadline too, and may notice it first.
	}
	if ctx.Err() != nil {
		return ended(ctx)
	}
	return fmt.Errorf("%w at %s: %w", ErrUnreachable, c.address, err)
}

// unknown returns the error for a change that the server may have made.
func unknown(cause error) error {
	if reason.Of(cause) == reason.UnknownOutcome {
		return cause
	}
	return reason.New(reason.UnknownOutcome, "the server may or may not have carried out the request: %w", cause)
}

// method is a unary call of the protocol.
type method[In, Out any] func(context.Context, *In) (*Out, error)

// query makes a call that is safe to repeat.
func query[In, Out any](ctx context.Context, c *Client, call method[In, Out], in *In) (*Out, error) {
	ctx, release := c.bind(ctx)
	defer release()
	var b backoff
	for ctx.Err() == nil {
		out, err := call(ctx, in)
		if err == nil {
			return out, nil
		}
		err = c.explain(ctx, err)
		delay, ok := b.next(c, err)
		if !ok {
			return nil, err
		}
		pause(ctx, delay)
	}
	return nil, ended(ctx)
}

// change makes a call, and repeats it only if the server has certainly not carried it out.
func change[In, Out any](ctx context.Context, c *Client, call method[In, Out], in *In) (*Out, error) {
	ctx, release := c.bind(ctx)
	defer release()
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})
	var b backoff
	for ctx.Err() == nil {
		connected.Store(false)
		out, err := call(ctx, in)
		if err == nil {
			return out, nil
		}
		err = c.explain(ctx, err)
		if r := reason.Of(err); r == reason.UnknownOutcome || r == reason.None && connected.Load() {
			return nil, unknown(err)
		}
		delay, ok := b.next(c, err)
		if !ok {
			return nil, err
		}
		pause(ctx, delay)
	}
	return nil, ended(ctx)
}
