// Package servertest runs a server or a cluster in the process of a test, on ports of loopback.
package servertest

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/cluster"
	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/server"
)

// Options configure the server. With the zero value it has a temporary directory, no TLS, the log
// "default", and creates no other by itself.
type Options struct {
	Engine engine.Options // in Engine.Cluster, Start sets the network and the addresses
	Auth   auth.Config
	Server server.Config // Start sets Engine, Guard and Kafka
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

	t        testing.TB
	stop     func()
	isolated atomic.Bool
	starved  atomic.Bool
}

// Start starts a server, and stops it at the end of the test.
func Start(t testing.TB, options Options) *Server {
	t.Helper()
	if options.Engine.Dir == "" && options.Engine.Memory == 0 {
		options.Engine.Dir = t.TempDir()
	}
	s := &Server{Options: options, t: t}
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
	config.Guard, config.Kafka = s.Guard, s.listen(&s.KafkaAddr)
	if s.URL == "" {
		if s.URL = "http://" + s.Addr; s.Guard.TLSConfig() != nil {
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
		// A test may have made the disk fail.
		if failed, err := config.Engine.Err(), config.Engine.Close(); err != nil && failed == nil {
			t.Logf("close the engine: %v", err)
		}
		disconnect()
	}
}

// anyPort returns an address below the ports that kernels give to connections and to port 0. One of
// those could be taken while a test restarts its server. Chromium refuses port 10080.
func anyPort() string { return fmt.Sprintf("127.0.0.1:%d", 10_100+rand.IntN(22_000)) }

// listen listens at *address. If that is empty, it picks a port and sets it.
func (s *Server) listen(address *string) net.Listener {
	listener, err := net.Listen("tcp", cmp.Or(*address, anyPort()))
	for tries := 0; err != nil && *address == "" && tries < 100; tries++ {
		listener, err = net.Listen("tcp", anyPort())
	}
	require.NoError(s.t, err)
	s.t.Cleanup(func() { // in case the start fails
		if s.stop == nil {
			listener.Close()
		}
	})
	*address = cmp.Or(*address, listener.Addr().String())
	return listener
}

// open sets s.Engine. The result closes the transport of a member.
func (s *Server) open() (disconnect func()) {
	options, disconnect := s.Options.Engine, func() {}
	var peers *cluster.Transport
	if options.Cluster != nil {
		peers = cluster.New(cluster.Config{Listener: s.listen(&s.PeerAddr), Logger: options.Logger})
		c := *options.Cluster
		c.Network, c.Version = link{s, peers}, s.Options.Server.Version
		c.PeerAddress, c.ClientAddress, c.KafkaAddress = s.PeerAddr, cmp.Or(c.ClientAddress, s.URL), cmp.Or(c.KafkaAddress, s.KafkaAddr)
		options.Cluster, disconnect = &c, peers.Close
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
