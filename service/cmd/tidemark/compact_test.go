package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestACompactedLogKeepsTheNewestRecordOfEachKey(t *testing.T) {
	connect(t)
	require.Contains(t, tidemark("logs", "create", "tides", "--compact", "--keep-tombstones=2h").ok(t), "by key; tombstones stay for 2h\n")
	tidemark("append", "-l", "tides", "--key", "dover", "low", "rising", "high").ok(t)
	tidemark("append", "-l", "tides", "--key", "calais", "low", "falling").ok(t)
	require.Regexp(t, `tides +0 +idle +0 +[\d.]+ KiB +0 B`, tidemark("logs").ok(t))

	require.Regexp(t, `tides +0 +idle +5 +0 B +[1-9]\d* B`, tidemark("logs", "compact", "tides").ok(t))
	require.Regexp(t, `^2 .*\[dover\]  high\n4 .*\[calais\]  falling\n$`, tidemark("read", "-l", "tides").ok(t))

	require.Contains(t, tidemark("logs", "update", "tides", "--compact-after=1h").ok(t), "by key after 1h; tombstones stay for 2h\n")
	tidemark("logs", "update", "tides", "--no-compact").ok(t)
	require.Regexp(t, `tides +0 +off +5 `, tidemark("logs").ok(t))
	require.Contains(t, tidemark("logs", "compact", "tides").stderr, "log tides is not set to compact (INVALID)\nTo keep only")
}
