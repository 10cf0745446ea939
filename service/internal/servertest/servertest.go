// Package servertest runs a server or a cluster in the process of a test, on ports of loopback.
//
// For a server in a process of its own, use package daemon below this one. For an address that must be
// known before its server starts, or must outlast a restart, use package ports.
package servertest

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/cluster"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/ports"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/sockets"
)

// Options configure the server. With the zero value it has a temporary directory, no TLS, the log
// "default", and creates no other by itself.
type Options struct {
	Engine engine.Options // in Engine.Cluster, Start sets the network and the empty addresses
	Auth   auth.Config
	Server server.Config // Start sets Engine, Guard and Kafka

	// DialPeer connects a member to the others. Members need it if they advertise other addresses than their PeerAddr.
	DialPeer func(ctx context.Context, network, address string) (net.Conn, error)
}

// Server is a running server. Restart replaces Engine and Guard.
type Server struct {
	Addr      string // host:port
	URL       string
	KafkaAddr string // host:port
	PeerAddr  string // host:port; empty unless Options.Engine.Cluster is set
	Engine    *engine.Engine
	Guard     *auth.Guard
	Options   Options // Restart uses them
	EngineErr error   // after Stop: the failure of the engine, or else the error of its Close

	t        testing.TB
	ports    *ports.Set
	stop     func()
	isolated atomic.Bool
	deafTo   atomic.Uint64 // the id of a member
	starved  atomic.Bool
}

// Start starts a server, and stops it at the end of the test. Its ports stay reserved until then.
func Start(t testing.TB, options Options) *Server {
	t.Helper()
	return start(t, options, newPorts(t))
}

func newPorts(t testing.TB) *ports.Set {
	set := new(ports.Set)
	t.Cleanup(set.Release)
	return set
}

func start(t testing.TB, options Options, reserved *ports.Set) *Server {
	t.Helper()
	if options.Engine.Dir == "" && options.Engine.Memory == 0 {
		options.Engine.Dir = t.TempDir()
	}
	s := &Server{Options: options, t: t, ports: reserved}
	t.Cleanup(s.Stop)
	s.Restart()
	return s
}

// Stop shuts the server down as SIGTERM does, and closes the engine. Further calls do nothing. A
// member does not hand over its leadership, unless the test calls Engine.Resign first.
func (s *Server) Stop() {
	if stop := s.stop; stop != nil {
		s.stop = nil
		stop()
	}
}

// Restart stops the server if it runs, and starts it again with the same directory and addresses.
func (s *Server) Restart() {
	t := s.t
	t.Helper()
	s.Stop()
	var err error
	s.Guard, err = auth.Load(s.Options.Auth)
	require.NoError(t, err)
	config := s.Options.Server
	listener := s.listen(&s.Addr)
	config.Guard = s.Guard
	config.Kafka = s.listen(&s.KafkaAddr)
	if s.URL == "" {
		s.URL = "http://" + s.Addr
		if s.Guard.TLSConfig() != nil {
			s.URL = "https://" + s.Addr
		}
	}
	disconnect := s.open()
	config.Engine = s.Engine

	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan error)
	go func() { served <- server.New(config).Serve(ctx, listener) }()
	s.stop = func() {
		cancel()
		if err := <-served; err != nil {
			t.Errorf("serve: %v", err)
		}
		failed := config.Engine.Err() // a test may have made the disk fail
		err := config.Engine.Close()
		if err != nil && failed == nil {
			t.Logf("close the engine: %v", err)
		}
		s.EngineErr = cmp.Or(failed, err)
		disconnect()
	}
}

// listen listens at *address. If that is empty, it reserves a port and sets it.
func (s *Server) listen(address *string) net.Listener {
	if *address == "" {
		reserved, err := s.ports.Reserve()
		require.NoError(s.t, err)
		*address = reserved
	}
	tcp, err := net.ResolveTCPAddr("tcp", *address)
	require.NoError(s.t, err)
	// If another test is starting a program, that child has a copy of the old listener until its exec.
	deadline := time.Now().Add(patience)
	listener, err := sockets.Listen(tcp)
	for errors.Is(err, syscall.EADDRINUSE) && time.Now().Before(deadline) {
		time.Sleep(time.Millisecond)
		listener, err = sockets.Listen(tcp)
	}
	require.NoError(s.t, err)
	s.t.Cleanup(func() { // in case the start fails
		if s.stop == nil {
			listener.Close()
		}
	})
	return listener
}

// open sets s.Engine. The result closes the transport of a member.
func (s *Server) open() (disconnect func()) {
	options, disconnect := s.Options.Engine, func() {}
	var peers *cluster.Transport
	if options.Cluster != nil {
		peers = cluster.New(cluster.Config{Listener: s.listen(&s.PeerAddr), Dial: s.Options.DialPeer, Logger: options.Logger})
		c := *options.Cluster
		c.Network = link{s, peers}
		c.Version = s.Options.Server.Version
		c.PeerAddress = cmp.Or(c.PeerAddress, s.PeerAddr)
		c.ClientAddress = cmp.Or(c.ClientAddress, s.URL)
		c.KafkaAddress = cmp.Or(c.KafkaAddress, s.KafkaAddr)
		options.Cluster = &c
		disconnect = peers.Close
	}
	var err error
	s.Engine, err = engine.Open(options)
	require.NoError(s.t, err)
	if peers != nil {
		peers.Start(inlet{s, s.Engine})
	}
	if (options.Cluster == nil || options.Cluster.Bootstrap) && s.Engine.IsNew() {
		_, err = s.Engine.CreateLog(server.DefaultLog, nil)
		require.NoError(s.t, err)
	}
	return disconnect
}
