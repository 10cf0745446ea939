package commit

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/internal/tail"
)

// lose makes s lose the appends from one position to another. Callers wait for the awaited ones.
func lose(s *losses, from, last uint64, awaited ...uint64) *tail.Loss {
	ops := make([]tail.Op, last)
	for i := range ops {
		ops[i].Seq = uint64(i + 1)
	}
	for _, seq := range awaited {
		ops[seq-1].Waits = true
	}
	loss := &tail.Loss{From: from, Err: errors.New("cause"), Outcome: errors.New("outcome")}
	s.add(loss, last, ops[:from], ops[from:])
	return loss
}

func TestLossTakesItsAppendsAndNoOthers(t *testing.T) {
	var s losses
	first, second := lose(&s, 3, 4), lose(&s, 6, 6)
	for seq, want := range []error{1: nil, 2: nil, 3: first.Outcome, 4: first.Outcome, 5: nil, 6: second.Outcome, 7: nil} {
		if seq > 0 {
			require.True(t, want == s.outcome(uint64(seq)), "position %d", seq)
		}
	}
	require.EqualValues(t, 2, s.count.Load())
}

func TestLossOfAwaitedAppendsNeedsNoReport(t *testing.T) {
	var s losses
	lose(&s, 3, 4, 3, 4)
	require.NoError(t, s.refusal)
	require.NoError(t, s.reportAll(0))
}

func TestWaitEndsTheRefusalAndSyncReportsTheRestOnce(t *testing.T) {
	var s losses
	loss := lose(&s, 7, 8)
	require.ErrorIs(t, s.refusal, loss.Err)
	s.reported(7)
	require.NoError(t, s.refusal)
	require.ErrorIs(t, s.reportAll(s.unawaited), loss.Outcome)
	require.NoError(t, s.reportAll(s.unawaited))
}

func TestWaitForAnOlderLossLeavesTheRefusal(t *testing.T) {
	var s losses
	lose(&s, 1, 1, 1)
	loss := lose(&s, 2, 2)
	s.reported(1)
	require.ErrorIs(t, s.refusal, loss.Err)
	require.ErrorIs(t, s.reportAll(s.unawaited), loss.Outcome)
	require.NoError(t, s.refusal)
}

func TestSyncReportsALossOfItsOwnTimeEvenAfterAWait(t *testing.T) {
	var s losses
	before := s.unawaited
	loss := lose(&s, 1, 1)
	s.reported(1)
	require.NoError(t, s.reportAll(s.unawaited), "a later Sync")
	require.ErrorIs(t, s.reportAll(before), loss.Outcome)
}

func TestForgottenLossIsAnUnknownOutcome(t *testing.T) {
	var s losses
	for n := range uint64(MaxLosses + 1) {
		lose(&s, 2*n+2, 2*n+2)
	}
	require.ErrorIs(t, s.outcome(2), tail.ErrUnknownOutcome)
	require.NoError(t, s.outcome(3))
	require.EqualError(t, s.outcome(4), "outcome")
}

func TestSyncReportsTheLossesThatDidNotFitIntoMemory(t *testing.T) {
	var s losses
	loss := lose(&s, 1, maxUnreported+1)
	require.Len(t, s.unreported, maxUnreported)
	for seq := range uint64(maxUnreported) {
		s.reported(seq + 1)
	}
	require.ErrorIs(t, s.reportAll(s.unawaited), loss.Outcome)
	require.NoError(t, s.reportAll(s.unawaited))
}
