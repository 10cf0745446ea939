package gather

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	now   = time.Unix(0, 0)
	later = now.Add(time.Millisecond)
)

func TestRoundWaitsUntilItsWritersAreBack(t *testing.T) {
	var w Wait
	require.Zero(t, w.Left(1, now))
	w.Expect(3, 2, later)
	w.Expect(4, 3, later.Add(time.Hour)) // one writer of the first round is back already
	require.Equal(t, time.Millisecond, w.Left(8, now))
	require.Zero(t, w.Left(9, now))
	require.Zero(t, w.Left(1, now), "the wait is over")
}

func TestLoneWriterNeverWaits(t *testing.T) {
	var w Wait
	for range 3 {
		w.Expect(1, 0, later)
		require.Zero(t, w.Left(1, now))
	}
}

// waits runs rounds of two writers, and returns the rounds in which the first one has waited.
func waits(w *Wait, rounds int, secondReturns bool) (waited []int) {
	for round := range rounds {
		w.Expect(2, 0, later)
		if w.Left(1, now) == 0 {
			continue
		}
		waited = append(waited, round)
		if secondReturns {
			w.Left(2, now)
		} else {
			w.Left(1, later)
		}
	}
	return waited
}

func TestPausesGrowWhileWaitsFailAndShrinkAfterwards(t *testing.T) {
	var w Wait
	require.Equal(t, []int{0, 2, 6, 14, 30}, waits(&w, 50, false))
	waits(&w, 100_000, false)
	require.GreaterOrEqual(t, len(waits(&w, maxPause+100, true)), 100)
	require.Equal(t, []int{0, 2, 6}, waits(&w, 10, false))
}
