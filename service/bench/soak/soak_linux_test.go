package main

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestShortSoakEndsAsItBegan(t *testing.T) {
	var out strings.Builder
	err := errNoTrim
	// On a busy machine, the clients may need the whole first second to connect.
	for length := time.Second; errors.Is(err, errNoTrim) && length <= 16*time.Second; length *= 4 {
		err = plan{dir: t.TempDir(), length: length, rate: 300, segmentBytes: 8 << 10}.run(t.Context(), &out)
	}
	if err != nil { // Memory is still growing after a second.
		require.EqualError(t, err, errNotFlat.Error(), out.String())
	}
	require.Contains(t, out.String(), "after: ")
}

func TestMemoryMayJumpButNotGrow(t *testing.T) {
	judge := func(mib func(line, sample int) float64) error {
		lines := make([][]float64, 30)
		for line := range lines {
			for sample := range samplesPerLine {
				lines[line] = append(lines[line], mib(line, sample))
			}
		}
		return judgeMemory(io.Discard, lines)
	}
	require.NoError(t, judge(func(line, _ int) float64 { return float64(20 * min(line, 5)) }), "growth at the start")
	require.NoError(t, judge(func(_, sample int) float64 { return float64(100 + sample/5*50) }), "single peaks")
	require.ErrorIs(t, judge(func(line, _ int) float64 { return float64(100 + line) }), errNotFlat)
	require.ErrorIs(t, judge(func(line, _ int) float64 { return float64(100 + line/29*11) }), errNotFlat)
}

func TestTailNoticesGapsRepeatsAndChanges(t *testing.T) {
	var f tail
	require.NoError(t, f.check(0, appendValue(nil, 7, 0)))
	second := appendValue(nil, 7, 1)
	require.ErrorContains(t, f.check(2, second), "got offset 2, want 1")
	require.ErrorContains(t, f.check(1, appendValue(nil, 7, 0)), "want record 1 of writer 7")
	require.ErrorContains(t, f.check(1, second[:recordSize-1]), "want record 1 of writer 7")
	require.ErrorContains(t, f.check(1, nil), "of no writer")
	require.NoError(t, f.check(1, second))
}
