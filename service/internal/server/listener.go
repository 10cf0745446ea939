package server

import (
	"container/list"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/service/internal/share"
)

// Beyond Limits.Connections, the HTTP port takes spare connections. They serve probes, the metrics
// and the status, and get a refusal for other requests. A new one displaces the one with the weakest
// claim. So silent and idle clients cannot keep a probe out.
const (
	spareConnections = 64
	newClaim         = 25 * time.Millisecond // of a new spare connection, for its first request
	monitoringClaim  = 3 * time.Second       // of one that has begun to serve a probe or the like

	limitQuiet = 30 * time.Second // between two log lines about the limit
)

// slots limits the connections of both listeners.
type slots struct {
	limit  int
	logger *slog.Logger

	refused  atomic.Int64 // connections
	refusals share.Refusals

	mu struct {
		sync.Mutex
		taken    int
		byTenant map[string]*list.List // the sockets with a slot, oldest first
		spare    []*socket
		warned   time.Time
	}
}

// socket is an accepted connection. It has a slot, is a spare one, or is closed.
type socket struct {
	net.Conn
	slots *slots

	hasSlot atomic.Bool // written under slots.mu
	claim   time.Time   // under slots.mu: until when a spare one should stay
	refused atomic.Bool // slots.refused has counted it

	claimed atomic.Bool   // tenant is not empty
	tenant  string        // under slots.mu
	place   *list.Element // under slots.mu: in the list of tenant

	http1   atomic.Bool // it has had a request of HTTP/1
	leaving sync.Mutex  // held while its GOAWAY is written
}

func socketOf(conn net.Conn) *socket {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	return conn.(*socket)
}

// webListener accepts spare connections at the limit.
type webListener struct {
	net.Listener
	slots *slots
}

func (l webListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	limitUnsent(conn)
	c := &socket{Conn: conn, slots: l.slots}
	if !l.slots.take(c) {
		l.slots.addSpare(c)
	}
	return c, nil
}

// kafkaListener closes new connections at the limit. Kafka's protocol has no error for that.
type kafkaListener struct {
	net.Listener
	slots      *slots
	hasTenants bool // a connection then stays as a spare one, until its principal is known
}

func (l kafkaListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		c := &socket{Conn: conn, slots: l.slots}
		if l.slots.take(c) {
			limitUnsent(conn)
			return c, nil
		} else if l.hasTenants {
			limitUnsent(conn)
			l.slots.addSpare(c)
			return c, nil
		}
		c.noteRefusal()
		conn.Close()
	}
}

// take gives a new connection a slot, and reports whether there was one.
func (s *slots) take(c *socket) bool {
	s.mu.Lock()
	taken := s.assign(c, "")
	warn := !taken && time.Since(s.mu.warned) >= limitQuiet
	if warn {
		s.mu.warned = time.Now()
	}
	s.mu.Unlock()
	if warn {
		s.logger.Warn("at the limit of connections: new ones are refused, except for probes, metrics and the status; see --max-connections",
			"limit", s.limit, "refused_so_far", s.refused.Load())
	}
	return taken
}

// assign gives c a slot if one is free. The caller holds mu.
func (s *slots) assign(c *socket, tenant string) bool {
	if s.mu.taken >= s.limit {
		return false
	}
	s.mu.taken++
	c.hasSlot.Store(true)
	s.enlist(c, tenant)
	return true
}

// release frees the slot of c, if it has one. The caller holds mu.
func (s *slots) release(c *socket) {
	if c.hasSlot.Swap(false) {
		s.mu.taken--
		s.unlist(c)
	}
}

// addSpare makes room for c. It waits at most for newClaim, since a probe may be next in the queue
// of the listener.
func (s *slots) addSpare(c *socket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old := s.weakest(); old != nil {
		wait := min(time.Until(old.claim), newClaim)
		s.mu.Unlock()
		time.Sleep(wait)
		s.mu.Lock()
	}
	if old := s.weakest(); old != nil {
		s.dropSpare(old)
		old.noteRefusal()
		old.Conn.Close()
	}
	c.claim, s.mu.spare = time.Now().Add(newClaim), append(s.mu.spare, c)
}

// weakest returns the spare connection that must go first, or nil while there is room. The caller
// holds mu.
func (s *slots) weakest() *socket {
	if len(s.mu.spare) < spareConnections {
		return nil
	}
	return slices.MinFunc(s.mu.spare, func(a, b *socket) int { return a.claim.Compare(b.claim) })
}

// dropSpare removes c from the spare connections, if it is one. The caller holds mu.
func (s *slots) dropSpare(c *socket) {
	s.mu.spare = slices.DeleteFunc(s.mu.spare, func(other *socket) bool { return other == c })
}

// promote reports whether c has a slot. A spare connection gets one that has become free.
func (c *socket) promote() bool {
	if c.hasSlot.Load() {
		return true
	}
	s := c.slots
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Contains(s.mu.spare, c) && s.assign(c, "") {
		s.dropSpare(c)
	}
	return c.hasSlot.Load()
}

// noteMonitoring lets a spare connection stay while it serves a probe, the metrics or the status.
func (c *socket) noteMonitoring() {
	c.slots.mu.Lock()
	defer c.slots.mu.Unlock()
	c.claim = time.Now().Add(monitoringClaim)
}

func (c *socket) noteRefusal() {
	if !c.refused.Swap(true) {
		c.slots.refused.Add(1)
		c.slots.refusals.Note()
	}
}

func (c *socket) Close() error {
	err, s := c.Conn.Close(), c.slots
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropSpare(c)
	s.release(c)
	return err
}

func (c *socket) SetLinger(seconds int) error {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		return tcp.SetLinger(seconds)
	}
	return errors.ErrUnsupported
}

func (c *socket) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
