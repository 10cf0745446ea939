package budget_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/share"
)

func TestOnlyALastingCrowdIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &budget.Budget{Limit: 100}
		crowdAfter := func(d time.Duration) share.Ledger {
			time.Sleep(d)
			_, held := b.Crowd()
			return held
		}
		ann := budget.Booking{Budget: b, Caller: "ann"}
		bob := budget.Booking{Budget: b, Caller: "bob"}
		ann.Add(79)
		require.Empty(t, crowdAfter(time.Hour))
		for range 3 {
			bob.Add(1)
			require.Empty(t, crowdAfter(900*time.Millisecond), "peaks do not add up")
			bob.Release()
		}

		bob.Add(1)
		time.Sleep(900 * time.Millisecond)
		bob.Add(1)
		require.Equal(t, share.Ledger{"ann": 79, "bob": 2}, crowdAfter(200*time.Millisecond))
		ann.Release()
		require.Empty(t, crowdAfter(0))
	})
}
