package kafka

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestADeadlineServesManyRequestsAndGivesEachItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d deadline
		for _, patience := range []time.Duration{time.Minute, time.Hour, time.Second} {
			require.True(t, d.renew(patience), "another patience keeps the deadline")
			moves := 0
			for range 100 {
				time.Sleep(patience / 1000)
				moved := d.renew(patience)
				if moved {
					moves++
				}
				require.GreaterOrEqual(t, time.Until(d.at), patience, "an earlier request shortens the time")
				require.LessOrEqual(t, time.Until(d.at), patience+patience/100)
			}
			require.LessOrEqual(t, moves, 10)
		}
		d.renew(math.MaxInt64)
		require.True(t, d.at.After(time.Now()), "the slack overflows")
	})
}
