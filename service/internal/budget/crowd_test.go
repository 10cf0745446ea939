package budget_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/share"
)

func TestABudgetKnowsItsCrowdAndItsRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &budget.Budget{Limit: 100}
		isNoticeLater := func() bool {
			time.Sleep(2 * share.LongestPeak)
			return share.IsNotice(b.Refusals.Judge(int(b.Used()), 100, "crowded"))
		}
		ann := budget.Booking{Budget: b, Caller: "ann"}
		bob := budget.Booking{Budget: b, Caller: "bob"}
		ann.Add(79)
		bob.Add(2)
		total, held := b.Crowd()
		require.EqualValues(t, 81, total)
		require.Equal(t, share.Ledger{"ann": 79, "bob": 2}, held)

		bob.Add(10)
		require.Error(t, ann.Fill(t.Context(), func(*budget.Room) {}))
		require.True(t, isNoticeLater(), "a shorter answer is no refusal")
		require.Error(t, bob.Grow(50, budget.Half))
		require.False(t, isNoticeLater())
	})
}
