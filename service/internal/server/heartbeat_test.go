package server

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestIdleTailsShareTheirHeartbeats(t *testing.T) {
	moments := map[time.Time]bool{}
	for tail := range 1000 {
		now := time.Unix(1e9, 0).Add(time.Duration(tail) * defaultHeartbeat / 1000)
		wait := untilHeartbeat(now, defaultHeartbeat)
		require.Greater(t, wait, 4*time.Second)
		require.LessOrEqual(t, wait, defaultHeartbeat)
		moments[now.Add(wait)] = true
	}
	require.Len(t, moments, 5)
}
