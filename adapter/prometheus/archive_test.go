package walprom_test

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	walprom "github.com/tidemark/tidemark/adapter/prometheus"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
)

// watchArchive archives l to dir, and adds the Archiver to the log "a". After its first upload, the
// Archiver waits for an hour or for Sync.
func watchArchive(t *testing.T, c *walprom.Collector, l *wal.Log, dir string) *archive.Archiver {
	t.Helper()
	a, err := archive.Start(l, archive.Dir(dir), &archive.Options{Interval: time.Hour, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(func() { _ = a.Close(context.Background()) }) // it may have stopped
	require.NoError(t, c.AddArchiver("a", a))
	return a
}

func TestArchiveIsCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, c := watch(t, wal.Options{})
		dir := filepath.Join(t.TempDir(), "archive")
		a := watchArchive(t, c, l, dir)
		synctest.Wait()
		require.NoError(t, fill(l, 5))
		require.NoError(t, a.Snapshot(t.Context(), 3, strings.NewReader("state")))

		require.NoError(t, os.RemoveAll(dir))
		require.NoError(t, os.WriteFile(dir, nil, 0o644))
		require.NoError(t, fill(l, 2))
		require.Error(t, a.Sync(t.Context()))
		time.Sleep(7 * time.Second)
		s := a.Status()
		require.Greater(t, s.Uploaded, uint64(500))
		require.Greater(t, s.Behind, int64(200))
		requireValues(t, c, map[string]float64{
			"archive_last_lsn": 5, "archive_snapshot_lsn": 3, "archive_lag_seconds": 7,
			"archive_behind_bytes": float64(s.Behind), "archive_uploaded_bytes_total": float64(s.Uploaded),
			"archive_failures_total": 1, "archive_gaps_total": 0, "archive_lost_objects": 0, "archive_stopped": 0,
		})
	})
}

func TestArchiversComeAndGo(t *testing.T) {
	o, dir := wal.Options{FS: wal.NewMemFS()}, t.TempDir()
	l, c := watch(t, o)
	a := watchArchive(t, c, l, dir)
	require.ErrorIs(t, c.AddArchiver("a", a), walprom.ErrDuplicate)
	require.EqualError(t, c.AddArchiver("b", a), `walprom: no log has the name "b": call Add or AddSet first`)
	require.EqualError(t, c.AddArchiver("a", nil), `walprom: the Archiver of log "a" is nil, want one from archive.Start`)

	require.NoError(t, a.Close(t.Context()))
	require.NoError(t, l.Close())
	l = open(t, o)
	require.NoError(t, c.Add("a", l))
	requireValues(t, c, map[string]float64{"archive_stopped": 1})
	watchArchive(t, c, l, dir)
	requireValues(t, c, map[string]float64{"archive_stopped": 0})

	require.True(t, c.Remove("a"))
	require.NoError(t, c.Add("a", l))
	require.NotContains(t, scrape(t, c), "archive_stopped")
}
