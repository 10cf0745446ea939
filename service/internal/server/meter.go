package server

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"

	rpc "github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// The sizes of requests, in booked bytes.
const (
	tinyRequest  = 4 << 10  // never refused, so the status always answers
	smallRequest = 64 << 10 // goes on when the large requests of its caller have stalled
)

// book books more memory for the present request. It must not wait. Under HTTP/2 the unread bytes
// would fill the window of the connection, and stop the requests that hold the budget.
func (c *call) book(size int) error {
	more, before := int64(size), c.in.Size()
	switch after := before + more; {
	case !c.admitted.Load():
		return nil
	case after <= tinyRequest || more <= 0:
		c.in.Add(more)
		return nil
	case after > c.in.Budget.Limit:
		return c.in.Budget.Exhausted()
	case after <= smallRequest:
		return c.in.Grow(more, budget.NearlyAll)
	case before <= smallRequest:
		return c.in.Grow(more, budget.Half)
	}
	return c.in.Grow(more, budget.TwoThirds)
}

// consumed says that the server no longer holds the present message of the request.
func (c *call) consumed() {
	c.in.Release()
	c.received = 0
	c.reading.checks.Store(0)
}

// meteredBody books the bytes of a request as they come.
type meteredBody struct {
	io.ReadCloser
	call *call
}

func (b meteredBody) Read(p []byte) (n int, err error) {
	c := b.call
	c.reading.blocked.Store(true)
	if err = context.Cause(c.ctx); err == nil {
		n, err = b.ReadCloser.Read(p)
	}
	c.reading.blocked.Store(false)
	if err == io.EOF {
		c.bodyEnded.Store(true)
	}
	if n > 0 {
		if refusal := c.receive(n); refusal != nil {
			c.cancel(refusal)
			return 0, refusal
		}
	}
	return n, err
}

// Close leaves the rest of the body to net/http. Under HTTP/1.1 it would wait for it, unwatched.
func (meteredBody) Close() error { return nil }

func (c *call) receive(n int) error {
	before := c.received
	if c.received += int64(n); c.received/progressBytes > before/progressBytes {
		c.reading.checks.Store(0)
	}
	switch {
	case !c.admitted.Load() && c.received > maxProbe:
		return reason.New(reason.TooLarge, "the request has more than %d bytes", maxProbe)
	case c.received > int64(requestLimit(c.request.URL.Path)):
		return errAbove(requestLimit(c.request.URL.Path))
	case !strings.HasPrefix(c.request.URL.Path, "/v1/"):
		return c.book(2 * n) // connect doubles its buffer as the bytes come
	}
	return c.book(n)
}

// readAll is io.ReadAll, but holds little more than the booked bytes while it waits for the client.
func readAll(body io.Reader) ([]byte, error) {
	var full [][]byte
	for chunk := make([]byte, 0, 512); ; {
		n, err := body.Read(chunk[len(chunk):cap(chunk)])
		switch chunk = chunk[:len(chunk)+n]; {
		case err == io.EOF && full == nil:
			return chunk, nil
		case err == io.EOF:
			return bytes.Join(append(full, chunk), nil), nil
		case err != nil:
			return nil, err
		case len(chunk) == cap(chunk):
			full, chunk = append(full, chunk), make([]byte, 0, min(2*cap(chunk), progressBytes))
		}
	}
}

// requestLimit returns the bytes that one message to a path may have.
func requestLimit(path string) int {
	if path == rpc.LogServiceAppendStreamProcedure {
		return entry.MaxKafkaBatch + maxOther
	}
	return maxRequest
}

func errRequestTooLarge() error { return errAbove(maxRequest) }

func errAbove(limit int) error {
	return reason.New(reason.TooLarge, "the request has more than %d bytes; a batch may have %d", limit, entry.MaxPayload)
}

// watchedWriter notes when the client does not take an answer.
type watchedWriter struct {
	http.ResponseWriter
	call *call
}

func (w watchedWriter) Write(p []byte) (n int, err error) {
	w.call.flushed.Store(false)
	w.call.out.Add(-w.call.encoding.Swap(0))
	s := &w.call.writing
	s.blocked.Store(true)
	defer s.blocked.Store(false)
	for err == nil && n < len(p) {
		s.checks.Store(0)
		var written int
		written, err = w.ResponseWriter.Write(p[n:min(n+progressBytes, len(p))])
		n += written
	}
	return n, err
}

func (w watchedWriter) Flush() { w.FlushError() }

func (w watchedWriter) FlushError() error {
	s := &w.call.writing
	s.checks.Store(0)
	s.blocked.Store(true)
	defer s.blocked.Store(false)
	err := w.call.control.Flush()
	w.call.flushed.Store(err == nil)
	return err
}

func (w watchedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
