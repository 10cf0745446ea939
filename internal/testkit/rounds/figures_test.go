package rounds

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRatiosAreWithinRounds(t *testing.T) {
	first := Figures([]time.Duration{2 * time.Second, 8 * time.Second, 3 * time.Second}, time.Duration.Seconds)
	require.Equal(t, []float64{2, 2, 0.5}, Ratios(first, []float64{1, 4, 6}))
}

func TestMedianIsTheMiddle(t *testing.T) {
	for want, values := range map[float64][]float64{0: nil, 7: {7}, 2: {math.Inf(1), 1, 2}, 2.5: {9, 3, 1, 2}} {
		require.Equal(t, want, Median(values))
	}
}

func TestQuantileInterpolates(t *testing.T) {
	for q, want := range map[float64]float64{0: 1, 0.25: 2.5, 0.5: 4, 0.75: 4.5, 1: 5} {
		require.Equal(t, want, Quantile([]float64{4, 5, 1}, q))
		require.Equal(t, 7.0, Quantile([]float64{7}, q))
	}
}

func TestValuesStayInTheOrderOfTheirRounds(t *testing.T) {
	values := []float64{3, 1, 2}
	require.Equal(t, Median(values), Quantile(values, 0.5))
	require.Equal(t, []float64{3, 1, 2}, values)
}
