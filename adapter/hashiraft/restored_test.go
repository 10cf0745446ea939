package hashiraft

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
)

func TestStoreOpensARestoredLogOnlyWithAcceptRestored(t *testing.T) {
	o, snapshots, store := &Options{Log: wal.Options{FS: wal.NewMemFS()}}, raft.NewInmemSnapshotStore(), archive.Dir(t.TempDir())
	s, err := Open("node", snapshots, o)
	require.NoError(t, err)
	a, err := archive.Start(s.Log(), store, &archive.Options{Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	require.NoError(t, errors.Join(a.Close(t.Context()), s.Close()))
	_, err = archive.Restore(t.Context(), store, "restored", &archive.RestoreOptions{FS: o.Log.FS})
	require.NoError(t, err)

	_, err = Open("restored", snapshots, o)
	require.ErrorIs(t, err, wal.ErrRestored)
	o.AcceptRestored = true
	s, err = Open("restored", snapshots, o)
	require.NoError(t, err)
	require.NoError(t, s.Close())
}
