package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/wal"
)

func TestSoakKillsAndLosesNothing(t *testing.T) {
	need.Night(t, "a soak runs for a span of real time, and kills at moments that the clock decides")
	out := requireRuns(t, t.Context(), "2s", "soak")
	require.Regexp(t, `\n\d+s: [1-9]\d+ acknowledged, 0 lost; \d+ reopen cycles \(\d+ kills\), [1-9]\d* checks; disk full \d+ times\n`, out)
	require.Contains(t, out, "slopes not judged")
}

func TestAccountTakesItsOwnLinesAndPassesOnTheCalls(t *testing.T) {
	a := newAccount(soakJob{Log: t.TempDir()})
	for _, line := range []string{"i 1 b 2 0", "full", "a 1 1", "reopened", "sample 1e+06 -1 3 4 5", "closed"} {
		require.NoError(t, a.note(line))
	}
	require.Equal(t, []sample{{1e6, -1, 3, 4, 5}}, a.samples)
	require.Equal(t, 2, a.model.Acknowledged())

	empty, err := wal.Open(a.job.Log, nil)
	require.NoError(t, err)
	require.NoError(t, empty.Close())
	require.ErrorContains(t, a.check(), "is lost")
}

func TestOnlyOutcomesAreProgress(t *testing.T) {
	var p parent
	a := newAccount(soakJob{})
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
