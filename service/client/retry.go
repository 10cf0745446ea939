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
	firstContact = time.Second           // bounds retries per address, until a first answer
	searchDelay  = 50 * time.Millisecond // bounds the pauses while a cluster may be electing a leader
)

// backoff paces the retries of one outage. The zero value means that there is none.
type backoff struct {
	since    time.Time
	delay    time.Duration
	followed bool // the last try has followed a redirect without a pause
}

// next returns the pause before the next try, after s has failed a call for p with err. It returns
// false if the client gives up. Either way, the next call for p may go to another server.
func (b *backoff) next(p partition, s *server, err error) (time.Duration, bool) {
	c := s.client
	if b.since.IsZero() {
		b.since = time.Now()
	}
	if b.followed = c.routes.note(p, s, err) && !b.followed; b.followed {
		return 0, true
	}
	bound, known, outage := c.options.RetryFor, c.routes.known(), time.Since(b.since)
	if !c.reached.Load() {
		bound = min(bound, time.Duration(known)*firstContact)
	}
	if outage >= bound || !temporary(err) || c.options.Pinned && reason.Of(err) == reason.NotLeader {
		return 0, false
	}
	b.delay = min(max(2*b.delay, firstDelay), maxDelay)
	if known > 1 && elsewhere(err) {
		b.delay = min(b.delay, max(searchDelay, outage/40)) // It grows after 2 s.
	}
	asked := time.Duration(reason.InfoOf(err).GetRetryAfterMs()) * time.Millisecond
	return min(max(b.delay/2+rand.N(b.delay/2), asked), bound-outage), true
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
	if d <= 0 {
		return // With -race, Go 1.26 can crash if two goroutines of a synctest bubble select on timers that are due.
	}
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
func (s *server) explain(ctx context.Context, err error) error {
	if errors.Is(err, errProxyLimit) {
		return errProxyLimit
	} else if err = reason.FromRPC(err); reason.Of(err) != reason.None {
		return err
	}
	if deadline, ok := ctx.Deadline(); ok && !time.Now().Before(deadline) {
		<-ctx.Done() // The server has the deadline too, and may notice it first.
	}
	if ctx.Err() != nil {
		return ended(ctx)
	}
	return fmt.Errorf("%w at %s: %w", ErrUnreachable, s.url, err)
}

// unknown returns the error for a change that the server may have made.
func unknown(cause error) error {
	if reason.Of(cause) == reason.UnknownOutcome {
		return cause
	}
	return reason.New(reason.UnknownOutcome, "the server may or may not have carried out the request: %w", cause)
}

// method is a unary call of the protocol.
type method[In, Out any] func(*server, context.Context, *In) (*Out, error)

// try makes the call once, and releases s.
func (call method[In, Out]) try(ctx context.Context, s *server, in *In) (*Out, error) {
	defer s.client.routes.release(s)
	defer s.watch(probeAfter, always)()
	out, err := call(s, ctx, in)
	if err != nil {
		return nil, s.explain(ctx, err)
	}
	return out, nil
}

// query makes a call that is safe to repeat.
func query[In, Out any](ctx context.Context, c *Client, p partition, call method[In, Out], in *In) (*Out, error) {
	ctx, release := c.bind(ctx)
	defer release()
	var b backoff
	for ctx.Err() == nil {
		s := c.routes.pick(p)
		out, err := call.try(ctx, s, in)
		if err == nil {
			return out, nil
		}
		delay, ok := b.next(p, s, err)
		if !ok {
			return nil, err
		}
		pause(ctx, delay)
	}
	return nil, ended(ctx)
}

// change makes a call, and repeats it only if the server has certainly not carried it out.
func change[In, Out any](ctx context.Context, c *Client, p partition, call method[In, Out], in *In) (*Out, error) {
	ctx, release := c.bind(ctx)
	defer release()
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	var greeted method[In, Out] = func(s *server, ctx context.Context, in *In) (*Out, error) {
		if err := s.greet(ctx); err != nil {
			return nil, err
		}
		return call(s, httptrace.WithClientTrace(ctx, trace), in)
	}
	var b backoff
	for ctx.Err() == nil {
		connected.Store(false)
		s := c.routes.pick(p)
		out, err := greeted.try(ctx, s, in)
		if err == nil {
			return out, nil
		}
		delay, ok := b.next(p, s, err)
		if r := reason.Of(err); r == reason.UnknownOutcome || r == reason.None && connected.Load() {
			return nil, unknown(err)
		} else if !ok {
			return nil, err
		}
		pause(ctx, delay)
	}
	return nil, ended(ctx)
}
