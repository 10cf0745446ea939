package migrate

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	raftwal "github.com/hashicorp/raft-wal"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/hashiraft"
)

var keyTerm = []byte("CurrentTerm")

// snapshot stores a snapshot of a group with the one voter "a".
func snapshot(t *testing.T, home string, index, term uint64) raft.SnapshotStore {
	snapshots := must(raft.NewFileSnapshotStore(home, 9, io.Discard))
	_, transport := raft.NewInmemTransport("a")
	members := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}}}
	require.NoError(t, must(snapshots.Create(1, index, term, members, 1, transport)).Close())
	return snapshots
}

func TestNodeWithTwoStoresMovesOnlyWhole(t *testing.T) {
	for name, create := range rivals {
		for _, hasSnapshot := range []bool{false, true} {
			home, dir := t.TempDir(), t.TempDir()
			if hasSnapshot {
				snapshot(t, home, 400, 4)
			}
			place := home
			if name == "raft-wal" {
				place = filepath.Join(home, "wal")
				require.NoError(t, os.Mkdir(place, 0o700))
			}
			logs, logsPath := create(place)
			stablePath := filepath.Join(home, "stable.dat")
			stable := must(raftboltdb.NewBoltStore(stablePath))
			require.NoError(t, errors.Join(logs.StoreLog(entry(401)), stable.SetUint64(keyTerm, 4), logs.Close(), stable.Close()))

			for _, half := range []string{logsPath, stablePath} {
				_, err := From(t.Context(), half, dir, nil)
				require.ErrorContains(t, err, "call hashiraft.Import with both in one struct", half)
			}

			logs, _ = create(place)
			stable = must(raftboltdb.NewBoltStore(stablePath))
			must(hashiraft.Import(t.Context(), dir, struct {
				raft.LogStore
				raft.StableStore
			}{logs, stable}, nil))
			require.NoError(t, errors.Join(logs.Close(), stable.Close()))
			s := ours(t, dir)
			require.Equal(t, []uint64{401, 4}, []uint64{must(s.LastIndex()), must(s.GetUint64(keyTerm))})
		}
	}
}

func TestFollowerWithoutEntriesNeedsTheTermOfItsNewestSnapshot(t *testing.T) {
	for term, isWhole := range map[uint64]bool{9: false, 10: true} {
		home := t.TempDir()
		snapshot(t, home, 50, 9)
		snapshot(t, home, 60, 10)
		unfinished := must(snapshot(t, home, 40, 2).Create(1, 70, 11, raft.Configuration{}, 1, nil))
		require.NoError(t, errors.Join(os.WriteFile(filepath.Join(home, "peers.info"), []byte("no store"), 0o600),
			os.WriteFile(filepath.Join(home, "empty"), nil, 0o600)))
		old, path := rivals["raft-boltdb"](home)
		require.NoError(t, errors.Join(old.SetUint64(keyTerm, term), old.Close()))

		_, err := From(t.Context(), path, filepath.Join(home, "log"), nil)
		require.Equal(t, isWhole, err == nil, err)
		require.NoError(t, unfinished.Cancel())
	}
}

func TestFromRefusesRaftWALBesideAStoreOfOurs(t *testing.T) {
	dir := t.TempDir()
	s := must(hashiraft.Open(dir, nil, nil))
	fill(t, s)
	require.NoError(t, errors.Join(s.Close(), must(raftwal.Open(dir)).Close()))
	_, err := From(t.Context(), dir, t.TempDir(), &hashiraft.ImportOptions{AcceptNoEntries: true})
	require.ErrorContains(t, err, "Move wal-meta.db and *.wal")

	aside := t.TempDir()
	for _, path := range append(must(filepath.Glob(filepath.Join(dir, "*.wal"))), filepath.Join(dir, "wal-meta.db")) {
		require.NoError(t, os.Rename(path, filepath.Join(aside, filepath.Base(path))))
	}
	requireFilled(t, ours(t, dir))
	must(From(t.Context(), aside, t.TempDir(), nil))
}
