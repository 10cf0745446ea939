package caller

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/reason"
)

func TestAFloodOfRefusalsLeavesLinesForOthers(t *testing.T) {
	var r refusals
	var now time.Time
	flood := func(caller rune, why reason.Reason) (lines int) {
		for i := range 2 * linesOfCaller {
			if r.admit(budget.Caller(caller), reason.New(why, "%d", i), now) {
				lines++
			}
		}
		return lines
	}
	for caller := range rune(linesOfAll / linesOfCaller) {
		require.Equal(t, linesOfCaller, flood(caller, reason.Denied))
	}
	require.Zero(t, flood('z', reason.Denied))
	require.Equal(t, linesOfCaller, flood(0, reason.Corrupt))
	now = now.Add(time.Minute)
	require.Equal(t, linesOfCaller, flood(0, reason.Denied))
}
