package wal

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal/internal/commit"
)

func TestAttendedLogLeavesTheWriteToTheCaller(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		owner.Attend(l.Log)
		l.async("asked for")
		pass(10 * commit.HandAfter)
		require.NotZero(t, l.Stats().QueuedBytes)
		require.NoError(t, l.Sync())

		l.async("forgotten")
		pass(3 * commit.MarkAfter)
		require.Equal(t, LSN(2), l.LastLSN(), "an append stays in the queue")
	})
}
