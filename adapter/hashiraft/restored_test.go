package hashiraft

import (
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/streams"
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

func TestStoreFromABackupWarnsOnce(t *testing.T) {
	var lines strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&lines, nil)))
	o := wal.Options{FS: wal.NewMemFS()}
	for name, open := range map[string]func(dir string) (*wal.Log, io.Closer){
		"alone": func(dir string) (*wal.Log, io.Closer) {
			s, err := Open(dir, nil, &Options{Log: o})
			require.NoError(t, err)
			return s.Log(), s
		},
		"in a set": func(dir string) (*wal.Log, io.Closer) {
			set, err := streams.Open(dir, &streams.Options{Log: o})
			require.NoError(t, err)
			s, err := OpenStream(set, "group", nil, nil)
			require.NoError(t, err)
			require.NoError(t, s.Close())
			return set.Log(), set
		},
	} {
		lines.Reset()
		log, node := open(name)
		_, err := log.Checkpoint(name + " copy")
		require.NoError(t, errors.Join(err, node.Close()))
		for range 2 {
			_, node = open(name + " copy")
			require.NoError(t, node.Close())
		}
		require.Equal(t, 1, strings.Count(lines.String(), "join again as a new node"), "%s: the start from a backup is silent", name)
	}
}
