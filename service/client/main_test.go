package client_test

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/tidemark/tidemark/service/client"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
	"github.com/tidemark/tidemark/service/reason"
)

func TestMain(m *testing.M) {
	servertest.Tune()
	goleak.VerifyTestMain(m)
}

// start returns a server that keeps the log "l" in memory.
func start(t *testing.T, config *client.LogConfig) *servertest.Server {
	s := servertest.Start(t, servertest.Options{Engine: engine.Options{Memory: 256 << 20}})
	must(s.Engine.CreateLog("l", config))
	return s
}

func startOnDisk(t *testing.T) *servertest.Server {
	s := servertest.Start(t, servertest.Options{})
	must(s.Engine.CreateLog("l", nil))
	return s
}

// startServer starts the server of an example, and returns a client of it.
func startServer() (c *client.Client, stop func()) {
	address, stopServer := serveInMemory()
	c = must(client.New(address, nil))
	return c, func() { c.Close(); stopServer() }
}

func serveInMemory() (address string, stop func()) {
	e := must(engine.Open(engine.Options{Memory: 64 << 20}))
	s := server.New(server.Config{Engine: e, Guard: must(auth.Load(auth.Config{})), AutoCreate: true})
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan error)
	go func() { served <- s.Serve(ctx, listener) }()
	return listener.Addr().String(), func() { cancel(); <-served; e.Close() }
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func connect(t *testing.T, address string, options *client.Options) *client.Client {
	c, err := client.New(address, options)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func record(value string) *client.Record { return &client.Record{Value: []byte(value)} }

// numbers returns "0", "1" and so on.
func numbers(n int) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprint(i))
	}
	return values
}

// put appends each value and waits for it.
func put(t *testing.T, log *client.Log, values ...string) {
	t.Helper()
	for _, v := range values {
		_, err := log.Append(t.Context(), record(v))
		require.NoError(t, err)
	}
}

func putAsync(t *testing.T, log *client.Log, values ...string) (pending []*client.Pending) {
	t.Helper()
	for _, v := range values {
		p, err := log.AppendAsync(t.Context(), record(v))
		require.NoError(t, err)
		pending = append(pending, p)
	}
	return pending
}

// contents returns all values of the log "l".
func contents(t *testing.T, s *servertest.Server) (values []string) {
	t.Helper()
	log := connect(t, s.Addr, nil).Log("l")
	for {
		page, err := log.Read(t.Context(), uint64(len(values)), nil)
		require.NoError(t, err)
		if len(page.Records) == 0 {
			return values
		}
		for _, r := range page.Records {
			values = append(values, string(r.Value))
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }

func requireReason(t *testing.T, want reason.Reason, err error) {
	t.Helper()
	require.Error(t, err)
	require.Equal(t, want.String(), reason.Of(err).String(), "%v", err)
}

func await(t *testing.T, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !condition(); time.Sleep(time.Millisecond) {
		require.True(t, time.Now().Before(deadline), "the condition is still false")
	}
}
