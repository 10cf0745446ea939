package server

import (
	"context"
	"net"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect/v2/connecthttp"

	rpc "github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/reason"
)

// startWait is how long a request waits for the engine. Most starts are over by then. During a longer
// one, the client should ask another member.
const startWait = 3 * time.Second

const starting = "the server is starting"

// isProbe reports whether r needs neither credentials nor the engine.
func isProbe(r *http.Request) bool {
	switch r.URL.Path {
	case "/livez", "/readyz", healthPath + "Check", healthPath + "Watch":
		return true
	}
	return false
}

// isMonitoring reports whether r has room of its own at every limit.
func isMonitoring(r *http.Request) bool {
	switch r.URL.Path {
	case "/metrics", "/v1/status", rpc.AdminServiceGetStatusProcedure,
		rpc.AdminServiceListLogsProcedure: // "tidemark status" calls it
		return true
	}
	return isProbe(r)
}

type socketKey struct{}

func withSocket(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, socketKey{}, socketOf(conn))
}

// door passes a request on, unless the server has no room for its connection or no engine yet.
func (s *Server) door(w http.ResponseWriter, r *http.Request) {
	c := r.Context().Value(socketKey{}).(*socket)
	c.http1.Store(r.ProtoMajor == 1)
	if isMonitoring(r) {
		c.noteMonitoring()
	} else if !s.seat(c, r) {
		c.noteRefusal()
		s.turnAway(w, r, reason.New(reason.Overloaded, "the server has %d connections, which is its limit; try again soon", s.slots.limit))
		return
	}
	if !isProbe(r) && !s.awaitEngine(r.Context()) {
		s.turnAway(w, r, reason.New(reason.NotLeader, starting+"; try again soon"))
		return
	}
	s.serveHTTP(w, r)
}

// seat reports whether the connection of r has a slot.
func (s *Server) seat(c *socket, r *http.Request) bool {
	if c.claimed.Load() {
		return c.promote()
	}
	credentials, _ := credentialsOf(r) // admit reports both errors
	principal, _ := s.config.Guard.Identify(credentials)
	return c.Claim(principal.Tenant())
}

// hasEngine reports whether config.Engine and groups may be used.
func (s *Server) hasEngine() bool {
	select {
	case <-s.attached:
		return true
	default:
		return false
	}
}

func (s *Server) awaitEngine(ctx context.Context) bool {
	if s.hasEngine() {
		return true
	}
	select {
	case <-s.attached:
	case <-s.stopped:
	case <-ctx.Done():
	case <-time.After(startWait):
	}
	return s.hasEngine()
}

var rpcErrors = connecthttp.NewErrorWriter()

// turnAway refuses a request in its own protocol. Plain HTTP gets 503, so that a proxy tries another
// server.
func (s *Server) turnAway(w http.ResponseWriter, r *http.Request, e *reason.Error) {
	e.Info.RetryAfterMs = 250
	s.metrics.Rejected(e)
	control, deadline := http.NewResponseController(w), time.Now().Add(s.config.Limits.Stall)
	control.SetWriteDeadline(deadline)
	if r.ProtoMajor == 1 {
		control.SetReadDeadline(deadline) // net/http still reads the body
		w.Header().Set("Connection", "close")
	}
	w.Header().Set("Retry-After", "1")
	switch kind := r.Header.Get("Content-Type"); {
	case r.Method != http.MethodPost || strings.HasPrefix(r.URL.Path, "/v1/"):
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusServiceUnavailable)
		w.Write(append(errorJSON(e), '\n')) // after an error there is nobody to tell
	case strings.HasPrefix(kind, "application/grpc"):
		// A retry policy needs the error in the headers. Connect puts it there only for gRPC-Web.
		web := &http.Request{Method: r.Method, Header: http.Header{"Content-Type": {"application/grpc-web"}}}
		rpcErrors.Write(openHeaders{w}, web, e.RPC())
		w.Header().Set("Content-Type", kind)
	default:
		rpcErrors.Write(w, r, e.RPC())
	}
}

// openHeaders lets the headers change until the handler returns.
type openHeaders struct{ http.ResponseWriter }

func (openHeaders) WriteHeader(int) {}
