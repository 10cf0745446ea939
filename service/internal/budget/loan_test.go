package budget_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/budget"
)

// bank lends up to 30 bytes. Each value of repaid ends one loan.
type bank struct {
	budget.Budget
	began  chan budget.Caller
	repaid chan struct{}
}

func withBank(t *testing.T, test func(*testing.T, *bank)) {
	synctest.Test(t, func(t *testing.T) {
		b := &bank{budget.Budget{Limit: 120}, make(chan budget.Caller, 10), make(chan struct{})}
		defer close(b.repaid)
		test(t, b)
	})
}

// borrow asks for one loan for each letter, which names its caller.
func (b *bank) borrow(ctx context.Context, callers string, size int) {
	for _, caller := range callers {
		booking := &budget.Booking{Budget: &b.Budget, Caller: budget.Caller(caller)}
		go booking.Borrow(ctx, size, func() {
			b.began <- booking.Caller
			<-b.repaid
		})
		synctest.Wait()
	}
}

// granted returns the callers of the loans since its last call.
func (b *bank) granted() (callers string) {
	synctest.Wait()
	for len(b.began) > 0 {
		callers += string(<-b.began)
	}
	return callers
}

func TestLoansTakeOnlyFreeBytesButOneAlwaysRuns(t *testing.T) {
	for booked, want := range map[int64]string{0: "abc", 100: "ab", 120: "a"} {
		withBank(t, func(t *testing.T, b *bank) {
			(&budget.Booking{Budget: &b.Budget}).Add(booked)
			b.borrow(t.Context(), "abcd", 10)
			require.Equal(t, want, b.granted())
		})
	}
}

func TestCallersBorrowInTurn(t *testing.T) {
	withBank(t, func(t *testing.T, b *bank) {
		b.borrow(t.Context(), "aaaabbc", 100)
		for range 6 {
			b.repaid <- struct{}{}
		}
		require.Equal(t, "aabcaba", b.granted())
	})
}

func TestASmallLoanWaitsForALargeOneUntilThatGivesUp(t *testing.T) {
	withBank(t, func(t *testing.T, b *bank) {
		ctx, giveUp := context.WithCancel(t.Context())
		b.borrow(t.Context(), "a", 1)
		b.borrow(ctx, "b", 30)
		b.borrow(t.Context(), "c", 1)
		require.Equal(t, "a", b.granted())
		giveUp()
		require.Equal(t, "c", b.granted())
	})
}
