package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTruncationWaitsForASlowFollowerOnlyUntilItsDeadline(t *testing.T) {
	var d delayedTruncation
	require.EqualValues(t, 4, d.limit(10, 4))
	require.EqualValues(t, 6, d.limit(20, 6))
	d.deadline = time.Time{}
	require.EqualValues(t, 10, d.limit(20, 6), "only the first truncation is overdue")
}

func TestFollowerThatPassesOrCopiesGetsAnotherDelay(t *testing.T) {
	overdue := func() *delayedTruncation { return &delayedTruncation{pending: 10} }
	require.EqualValues(t, 12, overdue().limit(20, 12))

	d := overdue()
	d.extend()
	require.EqualValues(t, 4, d.limit(20, 4))
}
