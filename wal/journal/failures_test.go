package journal

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/waltest"
)

func (r *rig) failInLog(n int, op waltest.Op) {
	r.disk.Fail(waltest.Fault{Match: func(c waltest.Call) bool { return c.Op == op && strings.Contains(c.Name, logDir(n)) }})
}

func TestJournalNamesTheLogOfAFailedCheckpointUntilItIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := always(t)
		r.fill(1, "a", "b")
		failing := r.fill(2, "a", "b")
		r.failInLog(2, waltest.Sync)
		require.Error(t, r.Checkpoint())
		require.NoError(t, failing.Err())
		require.NoError(t, r.LogErr(logDir(1)))
		require.ErrorIs(t, r.LogErr(logDir(2)), syscall.EIO)
		require.Len(t, r.FailedLogs(), 1)
		require.Error(t, r.LogErr(r.FailedLogs()[0]))

		_ = failing.Close() // it may report the failure
		require.Empty(t, r.FailedLogs())
	})
}

// With few descriptors, a checkpoint also syncs segments that have no records in the journal.
func TestJournalNamesAFailedLogThatHasNoRecordsInIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.options = Options{Sharing: Never, Descriptors: 3}
		r.start()
		defer r.stop()
		r.fill(1, "a")
		time.Sleep(500 * time.Millisecond) // the log marks its sync, and does not sync the mark
		r.failInLog(1, waltest.Sync)
		time.Sleep(time.Minute)
		require.ErrorIs(t, r.LogErr(logDir(1)), syscall.EIO)
	})
}

func TestSegmentThatCannotBeOpenedFailsItsLogUntilItCan(t *testing.T) {
	for cause, isFailure := range map[error]bool{syscall.EROFS: true, syscall.EMFILE: false} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			r.options = Options{Sharing: Always, Descriptors: 1}
			r.start()
			defer r.stop()
			for n := range 8 {
				r.fill(n, "a", "b", "c")
			}
			r.disk.Fail(waltest.Fault{Sticky: true, Err: cause, Match: func(c waltest.Call) bool { return c.Op == waltest.Open && strings.Contains(c.Name, "logs") }})
			require.ErrorIs(t, r.Checkpoint(), cause)
			require.Equal(t, isFailure, len(r.FailedLogs()) > 0, cause)
			r.disk.Fail(waltest.Fault{At: -1})
			require.NoError(t, r.Checkpoint())
			require.Empty(t, r.FailedLogs())
		})
	}
}
