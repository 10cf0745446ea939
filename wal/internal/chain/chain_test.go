package chain

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/recovery"
)

// TestBoundsAreOfOneMoment: the log never has more than ten records, whether it is truncated at the
// front or reset to other LSNs.
func TestBoundsAreOfOneMoment(t *testing.T) {
	c := New(nil, "log")
	c.First.Store(1)
	var stop atomic.Bool
	var all sync.WaitGroup
	all.Go(func() {
		for n := LSN(1); !stop.Load(); n += 10 {
			c.Last.Store(n + 9)
			c.First.Store(n + 10)
			if n > 100_000 {
				n = 1
				c.Rewinds.Change([]Rewind{{Next: n + 10, All: true}}, func() {
					c.First.Store(n + 10)
					c.Last.Store(n + 9)
				})
			}
		}
	})
	most, torn := LSN(0), 0 // torn counts pairs of loads that were of two moments
	for looks := 0; torn < 60 && looks < 60_000_000; looks++ {
		first, last := c.Bounds()
		most = max(most, last+1-first)
		if first, last = c.First.Load(), c.Last.Load(); last+1 > first+10 {
			torn++
		}
	}
	stop.Store(true)
	all.Wait()
	require.LessOrEqual(t, most, LSN(10))
}

// TestBoundsFitTogetherWhileAReadOnlyLogGoesOn: the first LSN is never newer than the last one.
// Between two looks, the writer appends ten records and drops ten.
func TestBoundsFitTogetherWhileAReadOnlyLogGoesOn(t *testing.T) {
	c := New(nil, "log")
	c.Show(nil, &recovery.Plan{Front: frontfile.Front{First: 1}, Next: 10}, nil)
	var stop atomic.Bool
	var all sync.WaitGroup
	all.Go(func() {
		for n := LSN(11); !stop.Load(); n += 10 {
			c.Show(nil, &recovery.Plan{Front: frontfile.Front{First: n}, Next: n + 10}, nil)
		}
	})
	wrong := 0
	for range 2_000_000 {
		if first, last := c.Bounds(); first > last {
			wrong++
		}
	}
	stop.Store(true)
	all.Wait()
	require.Zero(t, wrong)
}
