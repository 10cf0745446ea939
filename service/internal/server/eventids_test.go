package server_test

import (
	"fmt"
	"hash/crc32"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/server"
)

func TestIntegerEventIDsAreOffsetsAndBothFormsResume(t *testing.T) {
	r := start(t, server.Config{IntegerEventIDs: true})
	tail := func(query string, headers ...string) string {
		body, err := io.ReadAll(r.request("GET /v1/logs/default/tail?"+query, "", headers...).Body)
		require.NoError(t, err)
		return string(body)
	}
	require.Regexp(t, `^id: -1\n\n`, tail("stop_at=0"), "a heartbeat")
	r.put("a", "b")
	require.Regexp(t, `^id: 0\n.*"a"}\n\nid: 1\n.*"b"}\n\nevent: end`, tail("from=0&stop_at=2"))

	logID := r.request("GET /v1/logs/default/tail?stop_at=0", "").Header.Get("Log-Id")
	longID := func(log string) string {
		return fmt.Sprintf("0.0000000000000000%010d", crc32.ChecksumIEEE([]byte(log)))
	}
	for _, id := range []string{"0", longID(logID)} {
		require.Regexp(t, `^id: 1\n.*"b"}\n\nevent: end`, tail("stop_at=2", "Last-Event-ID: "+id))
	}
	require.Regexp(t, `^id: 0\n`, tail("stop_at=2", "Last-Event-ID: -1"))
	require.Contains(t, tail("stop_at=2", "Last-Event-ID: "+longID("another")), "NO_SUCH_LOG")
}
