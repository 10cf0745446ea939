package main

import (
	"bytes"
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/wal"
)

// asCommand lets the test binary be the command, so that it can start itself.
const asCommand = "SOAK_AS_COMMAND"

func TestMain(m *testing.M) {
	if os.Getenv(asCommand) != "" {
		os.Exit(run(context.Background(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}

func TestSoakKillsAndLosesNothing(t *testing.T) {
	need.Night(t, "a soak runs for a span of real time, and kills at moments that the clock decides")
	t.Setenv(asCommand, "1")
	var out, errs bytes.Buffer
	require.Zero(t, run(t.Context(), []string{"-for", "2s", "-dir", t.TempDir()}, nil, &out, &errs), "%s%s", &out, &errs)
	require.Regexp(t, `\n\d+s: [1-9]\d+ acknowledged, 0 lost; \d+ reopen cycles \(\d+ kills\), [1-9]\d* checks; disk full \d+ times\n`, out.String())
	require.Contains(t, out.String(), "slopes not judged")
}

func TestSoakEndsInOrderWhenItIsInterrupted(t *testing.T) {
	t.Setenv(asCommand, "1")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out, errs bytes.Buffer
	require.Zero(t, run(ctx, []string{"-for", "24h", "-dir", t.TempDir()}, nil, &out, &errs), "%s%s", &out, &errs)
	require.Contains(t, out.String(), "acknowledged, 0 lost")
}

func TestSoakRefusesDirectoriesWithSomethingInThem(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(dir+"/a", nil, 0o600))
	var errs bytes.Buffer
	require.Equal(t, 1, run(t.Context(), []string{"-dir", dir}, nil, nil, &errs))
	require.Contains(t, errs.String(), "is not empty: it has a")
}

func TestAccountTakesItsOwnLinesAndPassesOnTheCalls(t *testing.T) {
	a := newAccount("lasting")
	for _, line := range []string{"i 1 b 2 0", "full", "a 1 1", "reopened", "sample 1e+06 -1 3 4 5", "closed"} {
		require.NoError(t, a.note(line))
	}
	require.Equal(t, []sample{{1e6, -1, 3, 4, 5}}, a.samples)
	require.Equal(t, 2, a.model.Acknowledged())

	dir := t.TempDir()
	empty, err := wal.Open(dir, nil)
	require.NoError(t, err)
	require.NoError(t, empty.Close())
	require.ErrorContains(t, a.check(dir), "is lost")
}

func TestOnlyOutcomesAreProgress(t *testing.T) {
	var p parent
	a := newAccount("lasting")
	progress := make(chan struct{}, 1)
	require.NoError(t, p.take(strings.NewReader("i 1 b 2 0\nfull\nsample 1 2 3 4 5\n"), a, progress))
	require.Empty(t, progress)
	require.NoError(t, p.take(strings.NewReader("a 1 1\n"), a, progress))
	require.Len(t, progress, 1)
}

// steady returns n samples of which the heap grows by so many bytes each.
func steady(n int, grows float64) (list []sample) {
	for i := range n {
		noise := float64(i*7919%13) * 20_000
		list = append(list, sample{10<<20 + grows*float64(i) + noise, 50 << 20, 40, 30, 8 << 20})
	}
	return list
}

func TestSlopesAreJudged(t *testing.T) {
	line, err := judgeSlopes(steady(minSamples-1, 1<<20))
	require.NoError(t, err)
	require.Contains(t, line, "slopes not judged: 119 samples, want 120, which takes 10m0s")

	line, err = judgeSlopes(steady(minSamples, 0))
	require.NoError(t, err)
	require.Regexp(t, `slopes over 0.13 h: heap .*RSS \+0MiB/h`, line)

	_, err = judgeSlopes(steady(minSamples, 100_000)) // 70 MB an hour
	require.ErrorContains(t, err, "heap grew by")
	_, err = judgeSlopes(steady(int(24*time.Hour/sampleEvery), 300)) // 200 kB an hour
	require.ErrorContains(t, err, "heap grew by")
}
