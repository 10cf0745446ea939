package client

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/sockets"
)

// An election takes up to a second. So a shorter wait for a silent leader would gain nothing.
const (
	probeAfter   = 200 * time.Millisecond // of silence while a call waits
	probeTimeout = time.Second
)

var errNoAnswer = fmt.Errorf("no sign of life for %v", probeTimeout)

// server is one address of a Client, with its connections.
type server struct {
	commitlogv1connect.LogServiceClient
	commitlogv1connect.AdminServiceClient
	commitlogv1connect.ProducerServiceClient
	commitlogv1connect.TransactionServiceClient
	commitlogv1connect.BackupServiceClient
	commitlogv1connect.PlacementServiceClient

	client  *Client
	url     string
	member  string // the leader that the connection should reach behind a balancer, or empty
	created time.Time
	http    *http.Transport

	// Under the mutex of routes.
	calls    int  // between pick and release
	replaced bool // no route leads here, and the last call closes the connections

	reads   atomic.Uint64 // socket reads that returned bytes, on all connections
	heard   atomic.Bool   // a connection has brought bytes, and none has closed since
	probing sync.Mutex

	mu struct {
		sync.Mutex
		life context.Context // of the present connections and dials
		end  context.CancelCauseFunc
	}
}

func newServer(c *Client, url, member string) *server {
	s := &server{client: c, url: url, member: member, created: time.Now()}
	s.mu.life, s.mu.end = context.WithCancelCause(c.ctx)
	s.http = newTransport(s)
	rpc := newRPC(s)
	s.LogServiceClient = commitlogv1connect.NewLogServiceClient(rpc)
	s.AdminServiceClient = commitlogv1connect.NewAdminServiceClient(rpc)
	s.ProducerServiceClient = commitlogv1connect.NewProducerServiceClient(rpc)
	s.TransactionServiceClient = commitlogv1connect.NewTransactionServiceClient(rpc)
	s.BackupServiceClient = commitlogv1connect.NewBackupServiceClient(rpc)
	s.PlacementServiceClient = commitlogv1connect.NewPlacementServiceClient(rpc)
	return s
}

// close closes the connections of a server that has no calls, and gets none.
func (s *server) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.end(nil)
}

// watch makes the calls to s fail if s is paused or cut off from the client. Until stop is called,
// it checks s once per interval, if waiting reports true. A client that knows only one server does
// not watch.
func (s *server) watch(interval time.Duration, waiting func() bool) (stop func()) {
	if s.client.routes.known() == 1 {
		return func() {}
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		for {
			reads := s.reads.Load()
			if pause(ctx, interval); ctx.Err() != nil {
				return
			} else if waiting() {
				s.probe(reads)
			}
		}
	}()
	return stop
}

func always() bool { return true }

// probe checks s if s.reads still equals reads. It sends a request that needs no disk. If no answer
// comes, it closes all connections to s. So a member that is only slow keeps its calls.
func (s *server) probe(reads uint64) {
	if s.reads.Load() != reads || !s.probing.TryLock() {
		return
	}
	defer s.probing.Unlock()
	ctx, cancel := context.WithTimeout(s.client.ctx, probeTimeout)
	defer cancel()
	if err := s.ping(ctx); err != nil && ctx.Err() != nil && s.reads.Load() == reads { // On a slow link, the probe queues up.
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mu.end(errNoAnswer)
		s.mu.life, s.mu.end = context.WithCancelCause(s.client.ctx)
	}
}

// ping sends a request that changes nothing, and accepts any answer.
func (s *server) ping(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url+"/livez", nil)
	if err != nil {
		return err
	}
	response, err := s.http.RoundTrip(request)
	if err == nil {
		response.Body.Close()
	}
	return err
}

// greet makes sure that a server is at the other end of a new connection. A balancer may accept one
// for a dead member, and a change on it would have an unknown outcome. A TLS handshake does the same.
func (s *server) greet(ctx context.Context) error {
	if s.heard.Load() || strings.HasPrefix(s.url, "https:") {
		return nil
	} else if err := s.ping(ctx); !s.heard.Load() {
		return err
	}
	return nil
}

// dial returns a connection that closes with the Client or after a failed probe, even if it is
// still in use.
func (s *server) dial(ctx context.Context, network, address string) (net.Conn, error) {
	s.mu.Lock()
	life := s.mu.life
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	defer context.AfterFunc(life, cancel)()
	conn, err := sockets.Dial(ctx, network, address)
	if err != nil {
		return nil, causeOr(life, err)
	}
	return &ownedConn{conn, s, life, context.AfterFunc(life, func() { conn.Close() })}, nil
}

func causeOr(life context.Context, err error) error {
	if context.Cause(life) == errNoAnswer {
		return errNoAnswer
	}
	return err
}

type ownedConn struct {
	net.Conn
	server *server
	life   context.Context
	disown func() bool
}

func (c *ownedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		return n, causeOr(c.life, err)
	}
	c.server.reads.Add(1)
	c.server.heard.Store(true)
	return n, nil
}

func (c *ownedConn) Close() error {
	c.disown()
	c.server.heard.Store(false)
	return c.Conn.Close()
}
