package produce

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/engine"
)

func TestTheWindowIsNarrowOnlyWhileLoneAppendsQueue(t *testing.T) {
	var p pacer
	now := time.Unix(1, 0)
	after := func(periods int, took ...time.Duration) int {
		for range periods {
			for _, d := range took {
				now = now.Add(adjustEvery / time.Duration(len(took)))
				p.observe(d, now)
			}
		}
		return p.limit(now)
	}
	const roundTrip = 300 * time.Millisecond
	require.Zero(t, after(10, roundTrip))
	require.Zero(t, after(10, time.Minute, roundTrip), "only one partition is slow")
	require.Equal(t, minWindow, after(10, time.Second))
	require.Zero(t, p.limit(now.Add(2*windowLife)), "the lone appends have ended")
	require.Zero(t, after(40, roundTrip))
}

type countedTicket struct {
	engine.Ticket
	waits *int
}

func (c countedTicket) Wait(context.Context) error {
	*c.waits++
	return nil
}

func TestAConnectionWaitsForTheBatchesBeyondItsWindow(t *testing.T) {
	for limit, want := range map[int]int{0: 0, 4: 7, 11: 0} {
		var batches inFlight
		waits := 0
		for range 10 {
			batches.add(t.Context(), countedTicket{waits: &waits}, limit)
		}
		require.Equal(t, want, waits, "with the limit %d", limit)
	}
}
