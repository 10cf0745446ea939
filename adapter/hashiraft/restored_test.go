package hashiraft

import (
	"errors"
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

func TestStoreFromABackupNeedsOneConsent(t *testing.T) {
	var lines strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&lines, nil)))
	o := wal.Options{FS: wal.NewMemFS()}
	for name, run := range map[string]func(dir string, accepts bool, use func(*Store)) error{
		"alone": func(dir string, accepts bool, use func(*Store)) error {
			s, err := Open(dir, nil, &Options{Log: o, AcceptRestored: accepts})
			if err != nil {
				return err
			}
			use(s)
			return s.Close()
		},
		"in a set": func(dir string, accepts bool, use func(*Store)) error {
			set, err := streams.Open(dir, &streams.Options{Log: o})
			require.NoError(t, err)
			defer set.Close()
			s, err := OpenStream(set, "group", nil, &StreamOptions{AcceptRestored: accepts})
			if err != nil {
				return err
			}
			use(s)
			return s.Close()
		},
	} {
		lines.Reset()
		copied := name + " copy"
		require.NoError(t, run(name, false, func(s *Store) {
			_, err := s.Log().Checkpoint(copied)
			require.NoError(t, err)
		}))
		for range 2 {
			require.ErrorIs(t, run(copied, false, nil), wal.ErrRestored, name)
		}
		for _, accepts := range []bool{true, false, true} {
			require.NoError(t, run(copied, accepts, func(*Store) {}), name)
		}
		require.Equal(t, 1, strings.Count(lines.String(), "join again as a new node"), name)
	}
}

// A start script may run the migration each time.
func TestImportLeavesTheMarkOfACopy(t *testing.T) {
	o := wal.Options{FS: wal.NewMemFS()}
	src := source(t, 1, 9)
	must(Import(t.Context(), "node", src, &ImportOptions{Log: o}))
	s := must(Open("node", nil, &Options{Log: o}))
	must(s.Log().Checkpoint("copy"))
	require.NoError(t, s.Close())

	require.ErrorIs(t, second(Import(t.Context(), "copy", src, &ImportOptions{Log: o})), wal.ErrRestored)
	require.ErrorIs(t, second(Open("copy", nil, &Options{Log: o})), wal.ErrRestored)
}

func TestGroupThatIsNewerThanTheBackupDoesNotStartBlank(t *testing.T) {
	for name, remedy := range map[string]func(*streams.Set) error{
		"delete": func(set *streams.Set) error { return must(set.Stream("older")).Delete() },
		"accept": func(set *streams.Set) error { return set.AcceptRestored(set.Streams()...) },
	} {
		t.Run(name, func(t *testing.T) {
			o := &streams.Options{Log: wal.Options{FS: wal.NewMemFS()}}
			set := must(streams.Open("node", o))
			require.NoError(t, must(OpenStream(set, "older", nil, nil)).Close())
			require.NoError(t, set.Checkpoint("backup"))
			require.NoError(t, set.Close())

			set = must(streams.Open("backup", o))
			defer set.Close()
			require.ErrorIs(t, second(OpenStream(set, "newer", nil, nil)), wal.ErrRestored)
			require.Len(t, set.Streams(), 1)
			require.NoError(t, remedy(set))
			require.NoError(t, must(OpenStream(set, "newer", nil, nil)).Close())
		})
	}
}
