package server

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/reach"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	maxRequest    = 2 * entry.MaxPayload // bytes of one message; JSON is larger than what it stores
	progressBytes = 64 << 10             // bytes that a client must move within Limits.Stall
	maxProbe      = 1 << 10              // bytes of a request that needs no credentials
	spareCalls    = 64                   // beyond Limits.Calls, for the metrics and the status

	requestIDHeader = "X-Request-Id"
)

var longAgo = time.Unix(1, 0)

// call is one request or stream, on any protocol.
type call struct {
	// Set by serveHTTP and admit.
	server      *Server
	request     *http.Request
	header      http.Header // of the answer
	id          string
	control     *http.ResponseController
	credentials auth.Credentials
	principal   auth.Principal

	// ctx ends when the client has gone, or when the method end is called. end leaves the context
	// of the request alive, so that the handler can still send its answers and the error.
	ctx    context.Context
	cancel context.CancelCauseFunc

	in, out  budget.Booking
	encoding atomic.Int64 // the bytes of out that the first write of an answer gives back
	received int64        // bytes of the present message; owned by the goroutine that reads
	epoch    uint64       // of the leader at the first append, or 0; owned by the goroutine that reads
	result   error        // owned by the handler

	admitted    atomic.Bool           // set after credentials and principal
	right       atomic.Pointer[right] // that check verifies
	longRunning atomic.Bool           // it may wait for long, so a shutdown ends it
	pausing     atomic.Bool           // it may send nothing between two messages
	bodyEnded   atomic.Bool           // the whole request was read
	flushed     atomic.Bool           // all writes so far were sent
	reading     stall
	writing     stall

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

func (s *stall) tooLong(l Limits) bool {
	return s.blocked.Load() && time.Duration(s.checks.Add(1))*l.checkEvery() > l.Stall
}

type callKey struct{}

func callOf(ctx context.Context) *call { return ctx.Value(callKey{}).(*call) }

var legalRequestID = regexp.MustCompile(`^[\w.:-]{1,64}$`)

// serveHTTP makes a call of each request, whatever its protocol.
func (s *Server) serveHTTP(w http.ResponseWriter, r *http.Request) {
	c := &call{server: s, request: r, header: w.Header(), id: r.Header.Get(requestIDHeader), control: http.NewResponseController(w)}
	c.in.Budget, c.out.Budget = &s.requests, &s.answers
	c.ctx, c.cancel = context.WithCancelCause(r.Context())
	if c.id == "" || !legalRequestID.MatchString(c.id) {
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
	s.dispatch(watchedWriter{w, c}, r)
}

func (c *call) finish(began time.Time) {
	s := c.server
	c.mu.Lock()
	c.finished = true
	c.mu.Unlock()
	c.limitRest()
	if c.admitted.Load() {
		s.admitted.Add(-1)
	}
	c.cancel(nil)
	c.in.Release()
	c.out.Release()
	s.mu.Lock()
	delete(s.mu.calls, c)
	if tenant := c.principal.Tenant(); tenant != "" && c.admitted.Load() {
		s.mu.callers.Add(tenant, -1)
	}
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

// limitRest sets deadlines for the work that net/http does after the handler, since no check watches
// that. net/http resets them for the next request. A deadline costs a timer, so a call sets only those it needs.
func (c *call) limitRest() {
	http1 := c.request.ProtoMajor == 1
	if !http1 && c.flushed.Load() { // trailers need no window, and WriteByteTimeout watches the connection
		return
	}
	deadline := time.Now().Add(c.server.config.Limits.Stall)
	c.control.SetWriteDeadline(deadline)
	if http1 && !c.bodyEnded.Load() { // net/http reads the rest of the body
		if reason.Of(context.Cause(c.ctx)) == reason.Stalled {
			deadline = longAgo
		}
		c.control.SetReadDeadline(deadline)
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
	c.server.metrics.Rejected(e)
	if member := c.server.config.Engine; e.Info.Reason == reason.Corrupt && member.Clustered() && member.Err() != nil {
		return reason.New(reason.Stopping, "this member stops; ask another one: %s", e.Info.Message)
	}
	return e
}

var sameOrigin = http.NewCrossOriginProtection()

// admit decides whether the server takes the call, and who makes it. It reads no byte of the body.
func (c *call) admit() (err error) {
	s, r := c.server, c.request
	switch {
	case s.stopping.Load():
		return errStopping()
	// Without these two, any web page that the operator opens could reach a server on loopback.
	case s.config.loopbackOnly() && r.Host != "" && !reach.IsLoopback(r.Host):
		return reason.New(reason.Denied, "without TLS the server answers only to localhost, not to %.100q; behind a proxy, use --insecure and --tokens", r.Host)
	case sameOrigin.Check(r) != nil:
		return reason.New(reason.Denied, "a page from another origin may not change anything here")
	}

	if c.credentials, err = credentialsOf(r); err != nil {
		return err
	}
	if c.principal, err = s.config.Guard.Identify(c.credentials); err != nil {
		return err
	}
	caller := budget.CallerOf(c.principal, r.RemoteAddr)
	c.in.Caller, c.out.Caller = caller, caller
	spare := 0
	if isMonitoring(r) {
		spare = spareCalls
	}
	if err := s.takeCall(c.principal.Tenant(), spare); err != nil {
		return err
	}
	c.admitted.Store(true)
	return nil
}

func credentialsOf(r *http.Request) (auth.Credentials, error) {
	header := r.Header.Get("Authorization")
	scheme, token, _ := strings.Cut(header, " ")
	token = strings.TrimSpace(token)
	if header != "" && (!strings.EqualFold(scheme, "Bearer") || token == "") {
		return auth.Credentials{}, reason.New(reason.Unauthenticated, `the Authorization header is not "Bearer" and a token`)
	}
	return auth.Credentials{TLS: r.TLS, Token: token}, nil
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

// markLongRunning marks a call that may wait for long. It no longer needs the bytes of its request.
func (c *call) markLongRunning() {
	c.consumed()
	if c.longRunning.Store(true); c.server.stopping.Load() {
		c.end(errStopping())
	}
}

// check ends the call if its client has stalled, or if it has lost its right.
func (c *call) check() {
	limits := c.server.config.Limits
	if c.writing.tooLong(limits) {
		c.end(reason.New(reason.Stalled, "the client has taken nothing of the answer for %v", limits.Stall))
		c.interrupt((*http.ResponseController).SetWriteDeadline)
		c.interrupt((*http.ResponseController).SetReadDeadline) // HTTP/1.1 reads the rest of the body before it writes
	}
	if (c.in.Size() > 0 || !c.pausing.Load()) && c.reading.tooLong(limits) {
		c.end(reason.New(reason.Stalled, "the rest of the request has not come within %v", limits.Stall))
	}
	if c.admitted.Load() {
		guard := c.server.config.Guard
		principal, err := guard.Identify(c.credentials)
		if err == nil && principal != c.principal {
			err = reason.New(reason.Unauthenticated, "the credentials no longer belong to %s", c.principal)
		}
		if r := c.right.Load(); r != nil && err == nil {
			err = r.verify(guard, principal)
		}
		if err != nil {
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
