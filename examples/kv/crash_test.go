package main

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
)

func TestCrashLosesNothing(t *testing.T) {
	need.Night(t, "the kills come at moments that the clock decides")
	dir := filepath.Join(t.TempDir(), "store")
	code, out, errs := kv(dir, "crash", "-rounds", "3")
	require.Zero(t, code, errs)
	require.Regexp(t, `\nround 3: killed after [1-9]\d* acknowledged puts; .*\n[1-9]\d* puts acknowledged, 0 lost`, out)

	code, out, errs = kv(dir, "scan")
	require.Zero(t, code, errs)
	require.Contains(t, out, " in round 3\n")
}

func TestCrashFailsIfItsChildCannotWrite(t *testing.T) {
	t.Setenv(childFails, "1")
	code, _, errs := kv(t.TempDir(), "crash")
	require.Equal(t, 1, code)
	require.Contains(t, errs, "round 1: the writing process has ended by itself: exit status 3")
}
