package journal

import (
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestFewDescriptorsCostNoSyncsOfFront(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const logs = 10
		r := newRig(t)
		r.options = Options{Sharing: Never, Descriptors: 4}
		r.start()
		defer r.stop()
		r.count(waltest.Sync, segment.FrontName)
		for n := range logs {
			r.fill(n, "a")
		}
		time.Sleep(maxPause)
		require.Equal(t, 2*logs, r.disk.Matched()) // one creates it, and one names the segment
	})
}

func TestNewLogSyncsOnlyItsOwnParents(t *testing.T) {
	r := always(t)
	r.fill(0, "a")
	r.disk.Fail(waltest.Fault{At: -1, Match: func(c waltest.Call) bool { return c.Op == waltest.SyncDir && c.Name == root }})
	require.NoError(t, r.disk.MkdirAll(logDir(1), 0o700))
	r.fill(1, "b")
	require.Zero(t, r.disk.Matched())
	r.losePower()
	r.start()
	r.requireRecords(r.openLog(1), "b")
}

func TestNewLogSyncsAParentThatWasReplaced(t *testing.T) {
	r := always(t)
	r.openLog(0)
	require.NoError(t, r.disk.RemoveAll(filepath.Dir(logDir(0))))
	require.NoError(t, r.disk.SyncDir(root))
	require.NoError(t, r.disk.MkdirAll(logDir(1), 0o700))
	r.fill(1, "b")
	r.losePower()
	_, err := r.disk.Stat(logDir(1))
	require.NoError(t, err, "the new parent is lost")
}

func TestSegmentsThatFailGiveTheirTurnBack(t *testing.T) {
	for _, op := range []waltest.Op{waltest.Create, waltest.Allocate} {
		synctest.Test(t, func(t *testing.T) {
			r := always(t)
			log := r.openLog(0)
			r.disk.Fail(waltest.Fault{Sticky: true, Err: syscall.ENOSPC, Match: func(c waltest.Call) bool { return c.Op == op }})
			_, err := log.Append([]byte("a"))
			require.ErrorIs(t, err, syscall.ENOSPC)
			r.disk.Heal()
			r.fill(1, "b")
			synctest.Wait()
			require.Empty(t, r.making)
		})
	}
}
