package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAppendStoresATimestampInSecondsAndWarnsOnce(t *testing.T) {
	connect(t)
	r := piped(strings.Repeat(`{"value":"a","timestamp_ms":1700000000}`+"\n", 100), "append", "--records", "--json", "-f", "-")
	require.Equal(t, exitDone, r.code, r.stderr)
	require.Regexp(t, `^\{"warning":"timestamp_ms is 1700000000, which looks like seconds.*"\}\n$`, r.stderr)
	require.Contains(t, tidemark("read", "--json", "--last", "1").ok(t), `"offset":99,"timestamp_ms":1700000000,`)
	require.Empty(t, tidemark("append", "--records", `{"timestamp_ms":1700000000000}`).stderr)
}
