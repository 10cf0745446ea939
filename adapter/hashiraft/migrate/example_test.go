package migrate

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	walmigrate "github.com/hashicorp/raft-wal/migrate"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/hashiraft"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// goBack is the manual's way back to raft-boltdb, for the stopped node in dir.
func goBack(ctx context.Context, dir string, snapshots raft.SnapshotStore, keys, uint64Keys [][]byte) {
	path := filepath.Join(dir, "raft.db")
	store, err := hashiraft.Open(path, snapshots, &hashiraft.Options{Log: wal.Options{MustExist: true}})
	check(err)
	draft := path + ".new"
	check(os.RemoveAll(draft)) // an existing file would keep its entries
	back, err := raftboltdb.NewBoltStore(draft)
	check(err)

	last, err := store.LastIndex()
	check(err)
	if last > 0 { // CopyLogs fails if there are no entries
		check(walmigrate.CopyLogs(ctx, back, store, 1<<20, nil))
	}
	check(walmigrate.CopyStable(ctx, back, store, keys, uint64Keys, nil))
	check(errors.Join(back.Close(), store.Close()))

	check(os.Rename(path, path+".tidemark"))
	check(os.Rename(draft, path))
	check(files.OS().SyncDir(dir))
}

// wentBack returns the store of raft-boltdb of a node that was killed on hashiraft. An interrupted
// attempt is in the way.
func wentBack(t *testing.T, run func(*hashiraft.Store)) (store, raft.SnapshotStore) {
	dir := t.TempDir()
	stale := must(raftboltdb.NewBoltStore(filepath.Join(dir, "raft.db.new")))
	require.NoError(t, errors.Join(stale.StoreLog(entry(1)), stale.Close()))
	synctest.Test(t, func(t *testing.T) {
		running := t.TempDir()
		run(ours(t, running))
		synctest.Wait() // no file changes during the copy
		require.NoError(t, os.CopyFS(filepath.Join(dir, "raft.db"), os.DirFS(running)))
	})
	snapshots := snapshot(t, dir, 699, 6)

	goBack(t.Context(), dir, snapshots, [][]byte{[]byte("name")}, [][]byte{[]byte("count")})
	back, _ := rivals["raft-boltdb"](dir)
	t.Cleanup(func() { require.NoError(t, back.Close()) })
	return back, snapshots
}

func TestWayBackKeepsEntriesAndKeys(t *testing.T) {
	back, _ := wentBack(t, func(s *hashiraft.Store) { fill(t, s) })
	requireFilled(t, back)
	require.NoError(t, back.StoreLog(entry(700)))
}

func TestWayBackWorksForAFollowerWithoutEntries(t *testing.T) {
	back, snapshots := wentBack(t, func(s *hashiraft.Store) {
		fill(t, s)
		require.NoError(t, s.DeleteRange(150, 699))
	})
	require.Zero(t, must(back.LastIndex()))
	require.Equal(t, "x", string(must(back.Get([]byte("name")))))

	config := raft.DefaultConfig()
	config.LocalID = "not a voter" // so its term stays
	config.LogLevel = "off"
	config.NoSnapshotRestoreOnStart = true
	_, transport := raft.NewInmemTransport("b")
	node := must(raft.NewRaft(config, new(raft.MockFSM), back, back, snapshots, transport))
	require.NoError(t, node.Shutdown().Error())
	require.Equal(t, []uint64{9, 699}, []uint64{node.CurrentTerm(), node.LastIndex()})
	require.NoError(t, back.StoreLog(entry(700)))
}
