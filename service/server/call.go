package server

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	maxRequest = 2 * entry.MaxPayload // bytes of one message; JSON is larger than what it stores
	progress   = 64 << 10             // bytes that a client must move within Limits.Stall
	overdraft  = 4                    // times the budget, for requests that have begun

	requestIDHeader = "X-Request-Id"
)

var longAgo = time.Unix(1, 0)

// call is one request or stream, on any protocol.
type call struct {
	// Set by serveHTTP and admit.
	server      *Server
	request     *http.Request
	id          string
	control     *http.ResponseController
	credentials auth.Credentials
	principal   auth.Principal

	// ctx ends when the client has gone, or with the cause that end was given. The context of the
	// request goes on then, so that the handler can still send its answers and the error.
	ctx    context.Context
	cancel context.CancelCauseFunc

	in, out  booking
	received int64 // bytes of the present message; owned by the goroutine that reads
	result   error // owned by the handler

	right   atomic.Pointer[right] // that check verifies
	lasting atomic.Bool           // it may wait for long, so a shutdown ends it
	pausing atomic.Bool           // it may send nothing between two messages
	reading stall
	writing stall

	mu       sync.Mutex
	finished bool // control must not be used any more
}

// right is what a call was allowed.
type right struct {
	action auth.Action
	log    string // empty: at least one log, or the whole server
}

func (r *right) verify(guard *auth.Guard, principal auth.Principal) error {
	if r.log == "" {
		return guard.AllowSome(principal, r.action)
	}
	return guard.Allow(principal, r.action, r.log)
}

// stall tracks whether a call waits for its client.
type stall struct {
	blocked atomic.Bool
	checks  atomic.Int32 // that have found it blocked since its last progress
}

func (s *stall) tooLong() bool { return s.blocked.Load() && s.checks.Add(1) > checksPerStall }

type callKey struct{}

func callOf(ctx context.Context) *call { return ctx.Value(callKey{}).(*call) }

var legalRequestID = regexp.MustCompile(`^[\w.:-]{1,64}$`)

// serveHTTP makes a call of each request, whatever its protocol.
func (s *Server) serveHTTP(w http.ResponseWriter, r *http.Request) {
	c := &call{server: s, request: r, id: r.Header.Get(requestIDHeader), control: http.NewResponseController(w)}
	c.in.budget, c.out.budget = &s.requests, &s.answers
	c.ctx, c.cancel = context.WithCancelCause(r.Context())
	if !legalRequestID.MatchString(c.id) {
		c.id = strconv.FormatUint(rand.Uint64()|1<<63, 16)
	}
	w.Header().Set(requestIDHeader, c.id)
	w.Header().Set("X-Content-Type-Options", "nosniff")

	s.mu.Lock()
	s.mu.calls[c] = struct{}{}
	s.mu.Unlock()
	defer c.finish(time.Now())

	r = r.WithContext(context.WithValue(r.Context(), callKey{}, c))
	r.Body = meteredBody{r.Body, c}
	s.mux.ServeHTTP(watchedWriter{w, c}, r)
}

func (c *call) finish(began time.Time) {
	s := c.server
	c.mu.Lock()
	c.finished = true
	c.mu.Unlock()
	if c.request.ProtoMajor == 1 {
		// net/http still reads the rest of the body and sends the end of the answer, and no check
		// watches that. It resets both deadlines for the next request.
		deadline := time.Now().Add(s.config.Limits.Stall)
		c.control.SetWriteDeadline(deadline)
		if c.ctx.Err() == nil {
			c.control.SetReadDeadline(deadline)
		}
	}
	c.cancel(nil)
	c.in.release()
	c.out.release()
	s.mu.Lock()
	delete(s.mu.calls, c)
	s.mu.Unlock()

	level := slog.LevelDebug
	switch reason.Of(c.result) {
	case reason.Unauthenticated, reason.Denied, reason.Stalled:
		level = slog.LevelInfo
	case reason.Corrupt, reason.Failed:
		level = slog.LevelError
	}
	if s.config.Logger.Enabled(context.Background(), level) {
		attrs := []any{"method", c.request.Method, "path", c.request.URL.Path, "took", time.Since(began)}
		if c.result != nil {
			attrs = append(attrs, "error", c.result)
		}
		c.logger().Log(context.Background(), level, "request", attrs...)
	}
}

func (c *call) logger() *slog.Logger {
	return c.server.config.Logger.With("request_id", c.id, "principal", string(c.principal), "peer", c.request.RemoteAddr)
}

// fail notes the error that ends the call, and returns it with a reason. It returns nil if the client
// has gone or its own deadline has passed.
func (c *call) fail(err error) *reason.Error {
	c.result = err
	e, ok := errors.AsType[*reason.Error](err)
	if !ok {
		if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) || c.ctx.Err() != nil {
			return nil
		}
		e = reason.New(reason.Failed, "%w", err)
		c.result = e
	}
	c.server.metrics.reject(e)
	return e
}

var sameOrigin = http.NewCrossOriginProtection()

// admit decides whether the server takes the call, and who makes it. It reads no byte of the body.
func (c *call) admit() (err error) {
	s, r := c.server, c.request
	s.mu.Lock()
	calls := len(s.mu.calls)
	s.mu.Unlock()
	switch {
	case s.stopping.Load():
		return errStopping()
	case calls > s.config.Limits.Calls:
		return overloaded("the server has %d calls, which is its limit", s.config.Limits.Calls)
	// Without these two, any web page that the operator opens could reach a server on loopback.
	case s.config.loopbackOnly() && !isLoopback(r.Host):
		return reason.New(reason.Denied, "without TLS the server answers only to localhost, not to %.100q; behind a proxy, use --insecure", r.Host)
	case sameOrigin.Check(r) != nil:
		return reason.New(reason.Denied, "a page from another origin may not change anything here")
	}

	c.credentials.TLS = r.TLS
	if header := r.Header.Get("Authorization"); header != "" {
		scheme, token, _ := strings.Cut(header, " ")
		if c.credentials.Token = strings.TrimSpace(token); !strings.EqualFold(scheme, "Bearer") || c.credentials.Token == "" {
			return reason.New(reason.Unauthenticated, `the Authorization header is not "Bearer" and a token`)
		}
	}
	c.principal, err = s.config.Guard.Identify(c.credentials)
	return err
}

func isLoopback(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	ip, _ := netip.ParseAddr(strings.Trim(host, "[]"))
	return ip.IsLoopback() || host == "" || strings.EqualFold(host, "localhost") || strings.HasSuffix(host, ".localhost")
}

// allow checks a right. From then on, the call ends if it loses that right.
func (c *call) allow(action auth.Action, log string) error {
	if err := c.server.config.Guard.Allow(c.principal, action, log); err != nil {
		return err
	}
	if had := c.right.Load(); had == nil || *had != (right{action, log}) {
		c.right.Store(&right{action, log})
	}
	return nil
}

// last marks a call that may wait for long.
func (c *call) last() {
	if c.lasting.Store(true); c.server.stopping.Load() {
		c.end(errStopping())
	}
}

// check ends the call if its client has stalled, or if it has lost its right.
func (c *call) check() {
	limit := c.server.config.Limits.Stall
	if c.writing.tooLong() {
		c.end(reason.New(reason.Stalled, "the client has taken nothing of the answer for %v", limit))
		c.interrupt((*http.ResponseController).SetWriteDeadline)
	}
	if (c.in.size.Load() > 0 || !c.pausing.Load()) && c.reading.tooLong() {
		c.end(reason.New(reason.Stalled, "the rest of the request has not come within %v", limit))
	}
	if r := c.right.Load(); r != nil && c.lasting.Load() {
		guard := c.server.config.Guard
		principal, err := guard.Identify(c.credentials)
		if err == nil && principal != c.principal {
			err = reason.New(reason.Unauthenticated, "the credentials no longer belong to %s", c.principal)
		}
		if err = cmp.Or(err, r.verify(guard, principal)); err != nil {
			c.end(err)
		}
	}
}

// end makes the handler return cause.
func (c *call) end(cause error) {
	// A read sets blocked before it looks at ctx. So it either sees the cause or is interrupted.
	if c.cancel(cause); c.reading.blocked.Load() {
		c.interrupt((*http.ResponseController).SetReadDeadline)
	}
}

func (c *call) interrupt(setDeadline func(*http.ResponseController, time.Time) error) {
	// Under HTTP/2 this may wait for the connection, which must not delay the checks of other calls.
	go func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if !c.finished {
			setDeadline(c.control, longAgo)
		}
	}()
}

// explain returns the cause that the call was ended with, and otherwise err.
func (c *call) explain(err error) error {
	if cause := context.Cause(c.ctx); reason.Of(cause) != reason.None {
		return cause
	}
	return err
}

// book books more memory for the present request.
func (c *call) book(size int) error {
	if b := c.in.budget; c.in.add(int64(size)) > overdraft*b.limit {
		return overloaded("the server has no memory left for %s", b.name)
	}
	return nil
}

// consumed says that the server no longer holds the present message of the request.
func (c *call) consumed() {
	c.in.release()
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
	if n > 0 {
		if refusal := c.receive(n); refusal != nil {
			c.cancel(refusal)
			return 0, refusal
		}
	}
	return n, err
}

func (c *call) receive(n int) error {
	before := c.received
	if c.received += int64(n); c.received/progress > before/progress {
		c.reading.checks.Store(0)
	}
	if c.received > maxRequest {
		return errRequestTooLarge()
	}
	if before == 0 {
		if err := c.in.budget.wait(c.ctx); err != nil {
			return err
		}
	}
	return c.book(n)
}

func errRequestTooLarge() error {
	return reason.New(reason.TooLarge, "the request has more than %d bytes; a batch may have %d", maxRequest, entry.MaxPayload)
}

// watchedWriter notes when the client does not take an answer.
type watchedWriter struct {
	http.ResponseWriter
	call *call
}

func (w watchedWriter) Write(p []byte) (n int, err error) {
	s := &w.call.writing
	s.blocked.Store(true)
	defer s.blocked.Store(false)
	for err == nil && n < len(p) {
		s.checks.Store(0)
		var written int
		written, err = w.ResponseWriter.Write(p[n:min(n+progress, len(p))])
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
	return w.call.control.Flush()
}

func (w watchedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
