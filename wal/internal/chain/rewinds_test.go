package chain

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// back notes that the log was taken back in one change, so that the next records get the given
// LSNs.
func (r *Rewinds) back(next ...LSN) {
	var list []Rewind
	for _, lsn := range next {
		list = append(list, Rewind{Next: lsn})
	}
	r.Change(list, func() {})
}

// TestRewindsAreForgottenOnTheSafeSide takes the log back more often than is remembered. A reader
// that was last used before all of that gets an error. One that saw the last rewind gets none.
func TestRewindsAreForgottenOnTheSafeSide(t *testing.T) {
	var r Rewinds
	start := r.Now()
	for n := range 3 * maxRewinds {
		r.back(LSN(100 + n))
	}
	require.LessOrEqual(t, len(r.low), maxRewinds)
	require.ErrorIs(t, r.Since(start, 101, true), ErrRewound)
	require.NoError(t, r.Since(start, 100, true))
	require.NoError(t, r.Since(r.Now(), 1<<30, true))
	last := LSN(100 + 3*maxRewinds - 1)
	require.ErrorIs(t, r.Since(r.Now()-2, last+1, true), ErrRewound)
	require.NoError(t, r.Since(r.Now()-2, last, true))
}

// TestReaderGetsNoErrorForARewindFarAboveIt, however many there were since it was last used.
func TestReaderGetsNoErrorForARewindFarAboveIt(t *testing.T) {
	var r Rewinds
	r.back(2)
	r.back(3)
	idle := r.Now()
	for n := range 3 * maxRewinds {
		r.back(LSN(100+2*n), LSN(101+2*n))
	}
	require.LessOrEqual(t, len(r.low), maxRewinds)
	require.NoError(t, r.Since(idle, 50, true))
}
