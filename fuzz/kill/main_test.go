package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// requireRuns requires that a workload succeeds and leaves no file. It returns the output.
func requireRuns(t *testing.T, ctx context.Context, length, workload string) string {
	t.Helper()
	dir := t.TempDir()
	var out, errs bytes.Buffer
	require.Zero(t, run(ctx, []string{"-for", length, "-dir", dir, workload}, &out, &errs), "%s%s", &out, &errs)
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
	return out.String()
}

func TestWorkloadsEndInOrderWhenTheyAreInterrupted(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.Contains(t, requireRuns(t, ctx, "24h", "soak"), "acknowledged, 0 lost")
	require.Contains(t, requireRuns(t, ctx, "24h", "histories"), "1 opens")
}

func TestWrongCommandLineGetsTheUsage(t *testing.T) {
	for _, args := range [][]string{{}, {"sock"}, {"soak", "-for", "2h"}, {"-for", "0s", "soak"}} {
		var errs bytes.Buffer
		require.Equal(t, 2, run(t.Context(), args, nil, &errs), args)
		require.Contains(t, errs.String(), usage)
	}
}

func TestLogsOfAFailedWorkloadAreKept(t *testing.T) {
	var used string
	failing := workload(func(_ context.Context, dir string, _ io.Writer) error {
		used = dir
		return errors.New("lost")
	})
	err := failing.runBelow(t.Context(), t.TempDir(), nil)
	require.EqualError(t, err, "lost\nthe logs are kept in "+used)
	require.DirExists(t, used)
}

func TestComplaintOfAChildIsAnError(t *testing.T) {
	file := filepath.Join(t.TempDir(), "no-directory")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	_, err := readElsewhere(t.Context(), file)
	require.ErrorContains(t, err, "a reader in another process: the process: violation: examine: ")
}
