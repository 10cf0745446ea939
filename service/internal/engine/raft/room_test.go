package raft

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
)

func TestCopyPausesUntilItsMessageFits(t *testing.T) {
	var c copyPause
	flagged := &raftpb.Message{Reject: new(true)}
	require.False(t, c.admit(flagged, 60, 60, 100))
	require.False(t, c.isPaused(), "it fits in another tick")

	require.False(t, c.admit(flagged, 101, 0, 100))
	require.True(t, c.admit(flagged, 0, 0, 100), "a heartbeat")
	require.True(t, c.staysSilent(100, copyRetryTicks-1))
	require.False(t, c.staysSilent(100, copyRetryTicks))
	require.False(t, c.staysSilent(101, copyRetryTicks-1))

	require.True(t, c.admit(new(raftpb.Message), 101, 0, 100), "it is no copy any more")
	require.False(t, c.isPaused())
}
