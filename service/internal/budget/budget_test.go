package budget_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/reason"
)

const mib = 1 << 20

// answer returns a booking with one record of that size, or the error.
func answer(ctx context.Context, b *budget.Budget, caller budget.Caller, size int64) (*budget.Booking, error) {
	booking := &budget.Booking{Budget: b, Caller: caller}
	return booking, booking.Fill(ctx, func(room *budget.Room) { room.Take(size) })
}

func TestACallerIsItsPrincipalOrElseItsAddress(t *testing.T) {
	require.Equal(t, budget.CallerOf("user:ann", "127.0.0.1:1"), budget.CallerOf("user:ann", "127.0.0.2:2"))
	require.NotEqual(t, budget.CallerOf("user:ann", "127.0.0.1:1"), budget.CallerOf("user:bob", "127.0.0.1:1"))
	require.Equal(t, budget.CallerOf(auth.Anonymous, "[::1]:1"), budget.CallerOf(auth.Anonymous, "[::1]:2"))
	require.NotEqual(t, budget.CallerOf(auth.Anonymous, "127.0.0.1:1"), budget.CallerOf(auth.Anonymous, "127.0.0.2:1"))
}

func TestEachStalledCallerLeavesRoomForTheNext(t *testing.T) {
	b := &budget.Budget{Limit: 128 * mib}
	for _, caller := range []budget.Caller{"a", "b", "c"} {
		free := b.Limit - b.Used()
		var err error
		for err == nil {
			_, err = answer(t.Context(), b, caller, mib)
		}
		require.Equal(t, reason.Overloaded, reason.Of(err))
		require.InDelta(t, free/3, b.Limit-b.Used(), 4*mib, "a caller must leave a third")

		small, err := answer(t.Context(), b, caller, 1000)
		require.NoError(t, err)
		require.EqualValues(t, 1000, small.Size())
	}
}

func TestEachAnswerGetsItsTurnAndAllBytesComeBack(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			b := &budget.Budget{Limit: 64 * mib, Patience: time.Hour}
			var calls sync.WaitGroup
			for range 200 {
				caller, size := budget.Caller(fmt.Sprint(random.IntN(4))), 1+random.Int64N(1<<random.IntN(24))
				holds, gives := time.Duration(random.IntN(1000))*time.Millisecond, time.Duration(1<<random.IntN(22))*time.Millisecond
				calls.Go(func() {
					ctx, cancel := context.WithTimeout(t.Context(), gives)
					defer cancel()
					booking, err := answer(ctx, b, caller, size)
					defer booking.Release()
					if err != nil {
						assert.Less(t, gives, 200*time.Second, "seed %d: %v", seed, err)
						assert.Zero(t, booking.Size(), "seed %d", seed)
						return
					}
					assert.Equal(t, size, booking.Size(), "seed %d", seed)
					assert.LessOrEqual(t, b.Used(), b.Limit, "seed %d", seed)
					time.Sleep(holds)
				})
			}
			calls.Wait()
			require.Zero(t, b.Used(), "seed %d", seed)
		})
	}
}

func TestARateHoldsForMessagesOfAnySizeAndOnlyForItsCaller(t *testing.T) {
	for _, size := range []int{100, 1000, 5000} {
		synctest.Test(t, func(t *testing.T) {
			r, began := budget.NewRate("appends", 1000), time.Now()
			for range 20_000 / size {
				require.NoError(t, r.Take(t.Context(), "a", size, budget.Forever))
				r.Charge(budget.Caller(time.Now().String()), 1) // the sweep must keep the debt of a
				require.Zero(t, r.Debt("b"))
			}
			require.InDelta(t, 19, (time.Since(began) + r.Debt("a")).Seconds(), 0.01)

			debt := r.Debt("a")
			err := r.Take(t.Context(), "a", size, debt/2)
			require.EqualValues(t, debt.Milliseconds(), reason.InfoOf(err).GetRetryAfterMs())
			require.Equal(t, debt, r.Debt("a"), "a refused message costs nothing")
		})
	}
}
