package main

import (
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/rounds"
)

func TestEachPartMeasuresSomething(t *testing.T) {
	for name := range strings.SplitSeq(allParts, ",") {
		var out strings.Builder
		p := plan{out: &out, dir: t.TempDir(), rounds: 1, turn: time.Millisecond, size: 1 << 20}
		require.NoError(t, p.run([]string{name}))
		require.Regexp(t, `\| [1-9]\d* \| [1-9]\d* \| \d+\.\d\d \(`, out.String())
		left, err := os.ReadDir(p.dir)
		require.NoError(t, err)
		require.Empty(t, left)
	}
}

func TestUnknownPartIsRefused(t *testing.T) {
	require.ErrorContains(t, plan{size: 1}.run([]string{"rate", "safe"}), `-parts has "safe"`)
}

func TestRatioIsThatOfTheSameRound(t *testing.T) {
	var out strings.Builder
	plan{out: &out}.compare("row", series{2, 8, 3}, series{1, 4, 6}, atMost(1))
	require.Equal(t, "| row | 3 | 4 | 2.00 (1.25 to 2.00) | at most 1: missed |\n", out.String())
}

func TestPeakShowsABuffer(t *testing.T) {
	var peak series
	var buffer []byte
	require.NoError(t, peak.addPeakKiB(func() error {
		buffer = make([]byte, 32<<20)
		return nil
	}))
	runtime.KeepAlive(buffer)
	require.InEpsilon(t, 32<<10, rounds.Median(peak), 0.1)
}
