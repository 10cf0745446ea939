package rounds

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
		require.NoError(t, Plan{Dir: t.TempDir(), Rounds: 3}.Run(&out, Table{unit, []string{"ours", "rival"}, []Row{row}}))
		require.Contains(t, out.String(), want)
	}
}

func TestPatternWithoutARowIsAnError(t *testing.T) {
	err := Plan{Rounds: 1, Rows: "other"}.Run(&strings.Builder{}, Table{Rows: []Row{{Name: "row"}}})
	require.ErrorContains(t, err, "no row matches")
}
