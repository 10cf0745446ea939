// Package servertest runs a server in the process of a test, on a port of loopback.
package servertest

import (
	"cmp"
	"context"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/server"
)

// Options configure the server. With the zero value it has a temporary directory, no TLS, the log
// "default", and creates no other by itself.
type Options struct {
	Engine engine.Options
	Auth   auth.Config
	Server server.Config // Start sets Engine, Guard and Kafka
}

// Server is a running server. Restart replaces Engine and Guard.
type Server struct {
	Addr      string // host:port
	URL       string
	KafkaAddr string // host:port
	Engine    *engine.Engine
	Guard     *auth.Guard
	Options   Options // Restart uses them

	t    testing.TB
	stop func()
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

// Stop shuts the server down as SIGTERM does, and closes the engine. Further calls do nothing.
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
	s.Engine, err = engine.Open(s.Options.Engine)
	require.NoError(t, err)
	if s.Engine.IsNew() {
		_, err = s.Engine.CreateLog(server.DefaultLog, nil)
		require.NoError(t, err)
	}
	listener, err := net.Listen("tcp", cmp.Or(s.Addr, "127.0.0.1:0"))
	require.NoError(t, err)
	if s.Addr == "" {
		s.Addr, s.URL = listener.Addr().String(), "http://"+listener.Addr().String()
		if s.Guard.TLSConfig() != nil {
			s.URL = "https://" + s.Addr
		}
	}

	config := s.Options.Server
	config.Engine, config.Guard = s.Engine, s.Guard
	config.Kafka, err = net.Listen("tcp", cmp.Or(s.KafkaAddr, "127.0.0.1:0"))
	require.NoError(t, err)
	if s.KafkaAddr == "" {
		s.KafkaAddr = config.Kafka.Addr().String()
	}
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
	}
}
