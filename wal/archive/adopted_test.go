package archive

import (
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/wal"
)

// withAdoptedLog runs test on a log whose snapshot of LSN 1 is in the archive. Record 4 has the first root of a machine.
func withAdoptedLog(t *testing.T, test func(*testing.T, *wal.Log, *Archiver, Store)) {
	store := Dir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		l, err := wal.Open(logDir, &wal.Options{FS: wal.NewMemFS(), SegmentSize: 16 << 10})
		require.NoError(t, err)
		defer l.Close()
		a, err := Start(l, store, &Options{Interval: time.Hour, Keep: time.Second, Logger: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		defer a.Close(t.Context())
		for range 2 {
			_, err = l.Append([]byte("old"))
			require.NoError(t, errors.Join(err, l.Rotate()))
		}
		require.NoError(t, a.Snapshot(t.Context(), 1, strings.NewReader("state")))
		_, err = l.Append([]byte("chunk"))
		require.NoError(t, err)
		var b wal.Batch
		b.SetMeta(machinefmt.Root{Kind: machinefmt.InLog, Covered: 2, First: 3, Last: 3}.Append(nil))
		b.Add(machinefmt.End())
		_, err = l.AppendBatch(&b)
		require.NoError(t, errors.Join(err, l.TruncateFront(3), a.Sync(t.Context())))
		test(t, l, a, store)
	})
}

func TestOnlyPointsBeforeAnAdoptionNeedTheSnapshot(t *testing.T) {
	withAdoptedLog(t, func(t *testing.T, _ *wal.Log, a *Archiver, store Store) {
		for lsn, want := range []string{0: "", 1: "state", 2: "state", 3: "state", 4: ""} {
			var state string
			o := RestoreOptions{FS: wal.NewMemFS(), LSN: wal.LSN(lsn), Snapshot: into(&state)}
			p, err := Restore(t.Context(), store, logDir, &o)
			require.NoError(t, err)
			require.Equal(t, want, state, "LSN %d", lsn)
			require.Equal(t, want == "", p.Machine)
		}
		require.Zero(t, a.Status().Snapshot)
		require.ErrorIs(t, a.Snapshot(t.Context(), 4, io.MultiReader()), wal.ErrOwned)
	})
}

func TestRestoreUndoesAnAdoption(t *testing.T) {
	withAdoptedLog(t, func(t *testing.T, _ *wal.Log, a *Archiver, store Store) {
		require.NoError(t, a.Close(t.Context()))
		fsys := wal.NewMemFS()
		_, err := Restore(t.Context(), store, logDir, &RestoreOptions{FS: fsys, LSN: 3})
		require.NoError(t, err)
		l, err := wal.Open(logDir, &wal.Options{FS: fsys, SegmentSize: 16 << 10})
		require.NoError(t, err)
		_, err = l.Append([]byte("old again"))
		require.NoError(t, err)
		a, err = Start(l, store, &a.opts)
		require.NoError(t, err)
		require.NoError(t, errors.Join(a.Close(t.Context()), l.Close()))
		require.EqualValues(t, 1, a.Status().Snapshot)
	})
}

func TestRetentionDropsTheEngineBeforeAMachine(t *testing.T) {
	withAdoptedLog(t, func(t *testing.T, l *wal.Log, a *Archiver, store Store) {
		time.Sleep(2 * time.Second)
		require.NoError(t, errors.Join(a.Prune(t.Context()), a.Sync(t.Context())))
		chunks, err := store.List(t.Context(), snapshotPrefix, "")
		require.NoError(t, err)
		require.Empty(t, chunks)
		_, err = Restore(t.Context(), store, logDir, &RestoreOptions{FS: wal.NewMemFS(), First: 2})
		require.ErrorIs(t, err, ErrNoPoint)
		require.NoError(t, a.Close(t.Context()))

		unmarked := a.writer.tip // as an older writer puts it
		unmarked.N++
		unmarked.Machine = 0
		require.NoError(t, a.writer.put(t.Context(), unmarked, withRoom(nil)))
		require.NoError(t, a.writer.commit(t.Context(), unmarked))
		for _, n := range []uint64{unmarked.N - 1, unmarked.N} {
			p, err := Rehearse(t.Context(), store, logDir, &RestoreOptions{FS: wal.NewMemFS(), Piece: n})
			require.NoError(t, err)
			require.Equal(t, l.FirstLSN(), p.First)
		}
	})
}
