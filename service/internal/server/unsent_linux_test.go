package server_test

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/server"
)

func TestTheKernelHoldsLittleOfAStalledTail(t *testing.T) {
	t.Parallel()
	r := start(t, server.Config{})
	for range 8 {
		r.put(strings.Repeat("x", 1<<20))
	}
	r.stallAfter(time.Second)
	conn, err := net.Dial("tcp", r.Addr)
	require.NoError(t, err)
	defer conn.Close()
	conn.(*net.TCPConn).SetReadBuffer(4096)
	fmt.Fprint(conn, "GET /v1/logs/default/tail?from=0 HTTP/1.1\r\nHost: localhost\r\n\r\n")
	until(func() bool { return r.metric(`tidemark_rejected_total{reason="STALLED"}`) > 0 })
	require.EqualValues(t, 1, r.metric("tidemark_read_records_total"))
}
