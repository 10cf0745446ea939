package compare

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRatiosAreOfOneRoundAndFollowTheUnit(t *testing.T) {
	for unit, want := range map[string]string{
		"µs":      "| row | 20 | 40 (4.00, 2.50 to 4.50) |",
		"saves/s": "| row | 20 | 40 (0.25, 0.23 to 0.62) |",
	} {
		left := map[string][]float64{"ours": {10, 20, 30}, "rival": {40, 100, 30}}
		row := Row{"row", func(target, _ string, _ time.Duration) (result float64, _ error) {
			result, left[target] = left[target][0], left[target][1:]
			return result, nil
		}}
		var out strings.Builder
		require.NoError(t, Plan{Dir: t.TempDir(), Rounds: 3}.Run(&out, Table{Unit: unit, Targets: []string{"ours", "rival"}, Rows: []Row{row}}))
		require.Contains(t, out.String(), want)
	}
}

func TestPatternWithoutARowIsAnError(t *testing.T) {
	err := Plan{Rounds: 1, Rows: "other"}.Run(&strings.Builder{}, Table{Rows: []Row{{Name: "row"}}})
	require.ErrorContains(t, err, "no row matches")
}

func TestGoalComparesWithTheBestRivalOfEachRound(t *testing.T) {
	results := [][]float64{{60, 60, 60}, {30, 10, 10}, {10, 30, 10}}
	for goal, want := range map[float64]string{
		0:   "",
		2:   "row: 2.00 times the best rival, goal at least 2: met\n",
		2.5: "row: 2.00 times the best rival, goal at least 2.5: missed\n",
	} {
		require.Equal(t, want, Table{Unit: "saves/s", Goal: goal}.goal(Row{Name: "row"}, results))
	}
}
