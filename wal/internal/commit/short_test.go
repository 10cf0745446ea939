package commit

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/internal/tail"
)

// crowded returns a Line whose queue has one append with a waiter, and memory for more. The test has the lead.
func crowded(t *testing.T) (*Line, *hang) {
	l, turn := held(t, 0)
	l.mu.Lock()
	l.mu.queue.ops = make([]tail.Op, 0, 8)
	l.mu.Unlock()
	call(t, l, 1, begin)
	return l, turn
}

func TestShortPathRefusesAnotherLSN(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, turn := crowded(t)
		_, wrong := l.AppendAsync(ctx, Entry{First: 3})
		p, right := l.AppendAsync(ctx, Entry{First: 2, Parts: [][]byte{[]byte("in "), []byte("parts")}})
		copiers := l.mu.riders.copiers
		turn.end()
		require.ErrorIs(t, wrong, ErrConflict)
		require.NoError(t, right)
		require.Equal(t, Place{Seq: 2, First: 2, Last: 2}, p)
		require.Equal(t, 1, copiers, "the append has not taken the short path")
	})
}

func TestLossOnTheShortPathIsReportedIfNobodyWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, turn := crowded(t)
		_, err := l.AppendAsync(ctx, record("nobody waits"))
		require.NoError(t, err)
		turn.begin()
		turn.lead.loss = &tail.Loss{From: 1, Err: tail.ErrNotReady, Outcome: tail.ErrNotReady}
		l.settle(turn.lead, want{seq: nothing})
		turn.lead = nil
		require.ErrorIs(t, l.Sync(), tail.ErrNotReady, "nobody has learnt of the loss")
	})
}

func TestGateOfCopiersIsUsedAgain(t *testing.T) {
	var l Line
	first := l.addCopier()
	first.arrived.Unlock()
	l.awaitRiders()
	l.release(&l.mu.riders, nil).wake()
	require.Same(t, first, l.addCopier(), "each queue allocates a gate")
}
