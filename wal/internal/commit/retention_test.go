package commit

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/internal/chain"
)

// atRest is the front of a log that begins with record 5, and has no pending Reset.
var atRest = front{visible: 5, accepted: 5}

// resetting is the front of that log while a Reset to next is pending at position 101.
func resetting(next LSN) front { return front{visible: 5, accepted: next, reset: 101} }

func mustHold(t *testing.T, r *retention, lsn LSN, f front) *HoldInfo {
	t.Helper()
	h, err := r.hold("test", lsn, f)
	require.NoError(t, err)
	return h
}

func refusesHold(t *testing.T, r *retention, lsn LSN, f front) {
	t.Helper()
	_, err := r.hold("test", lsn, f)
	require.ErrorIs(t, err, chain.ErrTruncated)
}

func TestLowestHoldLimitsATruncation(t *testing.T) {
	var r retention
	mustHold(t, &r, 30, atRest)
	low := mustHold(t, &r, 10, atRest)
	require.Equal(t, LSN(10), r.list()[0].LSN)
	require.Equal(t, LSN(10), r.announce(50, 100).first)
	r.move(low, 20)
	r.move(low, 15)
	require.Equal(t, LSN(20), r.announce(50, 100).first)
	r.release(low)
	require.Equal(t, LSN(30), r.announce(50, 100).first)
}

func TestTruncationRefusesLaterHoldsUntilItReturns(t *testing.T) {
	var r retention
	f := r.announce(50, 100)
	require.Equal(t, LSN(50), r.firstPlanned(atRest))
	refusesHold(t, &r, 49, atRest)
	mustHold(t, &r, 50, atRest)
	r.end(f) // it has failed
	require.False(t, r.truncates())
	mustHold(t, &r, 5, atRest)
	refusesHold(t, &r, 4, atRest)
}

func TestHoldBesideAResetLimitsAnEarlierTruncation(t *testing.T) {
	var r retention
	f := r.announce(50, 100)
	require.Equal(t, LSN(1), r.firstPlanned(resetting(1)))
	mustHold(t, &r, 10, resetting(1))
	r.begin(f)
	require.Equal(t, LSN(10), f.first)
}

func TestHoldIsSafeWhetherAResetSucceedsOrFails(t *testing.T) {
	var r retention
	refusesHold(t, &r, 4, resetting(1))
	refusesHold(t, &r, 69, resetting(70))
	r.begin(r.announce(50, 100))
	refusesHold(t, &r, 49, resetting(1))
}
