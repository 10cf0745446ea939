package raft

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// synctest fails the test if a goroutine is left.
func TestWritersAreReusedUntilTheyAreDismissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w writers
		stall := func(writes int) (resume func()) {
			var begun atomic.Int32
			disk := make(chan struct{})
			for range writes {
				w.run(func() {
					begun.Add(1)
					<-disk
				})
			}
			synctest.Wait()
			require.EqualValues(t, writes, begun.Load(), "no write waits for another")
			return func() {
				close(disk)
				synctest.Wait()
			}
		}
		resume := stall(2 * maxIdleWriters)
		resume()
		require.Len(t, w.idle, maxIdleWriters)

		resume = stall(10)
		require.Len(t, w.idle, maxIdleWriters-10)
		w.dismiss()
		resume()
		require.Empty(t, w.idle)

		resume = stall(1)
		resume()
		require.Len(t, w.idle, 1)
		w.dismiss()
	})
}

func TestTheGroupsOfALoopShareTheirWriters(t *testing.T) {
	withLeader(t, func(t *testing.T, l *leading) {
		l.writers.dismiss()
		for group := uint64(1); group <= 3; group++ {
			l.write(group, 10)
		}
		require.Len(t, l.writers.idle, 1)
	})
}
