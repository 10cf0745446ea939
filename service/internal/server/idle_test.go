package server_test

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

func TestIdleConnectionsAreClosed(t *testing.T) {
	t.Parallel()
	limits := server.Limits{Idle: 50 * time.Millisecond, Stall: 3 * time.Second}
	s := servertest.Start(t, servertest.Options{Server: server.Config{Limits: limits}})
	for protocol, opening := range map[string]string{
		"HTTP/1.1": "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n",
		"HTTP/2":   "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + "\x00\x00\x00\x04\x00\x00\x00\x00\x00", // and empty settings
	} {
		conn, err := net.Dial("tcp", s.Addr)
		require.NoError(t, err)
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(time.Minute))
		_, err = io.WriteString(conn, opening)
		require.NoError(t, err)
		_, err = io.ReadAll(conn)
		require.NoError(t, err, protocol)
	}
}
