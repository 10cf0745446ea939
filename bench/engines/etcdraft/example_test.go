package main

// This file has the recipes of docs/adapters/etcdraft.md that need etcd's packages.

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/server/v3/etcdserver/api/snap"
	etcdwal "go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal/files"
)

var logger = zap.NewNop()

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// readEtcd reads a stopped node as its program would at a start. The result is the manual's way in.
func readEtcd(walDir, snapDir string) etcdraft.Update {
	marks, err := etcdwal.ValidSnapshotEntries(logger, walDir)
	check(err)
	snapshot, err := snap.New(logger, snapDir).LoadNewestAvailable(marks)
	if !errors.Is(err, snap.ErrNoSnapshot) {
		check(err)
	}
	at := snapshot.GetMetadata()
	old, err := etcdwal.OpenForRead(logger, walDir, &walpb.Snapshot{Index: new(at.GetIndex()), Term: new(at.GetTerm())})
	check(err)
	defer old.Close()
	metadata, hard, entries, err := old.ReadAll()
	check(err)
	update := etcdraft.Update{HardState: hard, Entries: entries, Snapshot: snapshot, AppState: metadata}
	return update
}

// goBack is the manual's way back. walDir and snapDir are new, and have the same parent.
func goBack(storage *etcdraft.Storage, walDir, snapDir string) {
	hard, _, err := storage.InitialState()
	check(err)
	metadata, err := storage.AppState()
	check(err)
	snapshot, err := storage.Snapshot()
	check(err)
	last, err := storage.LastIndex()
	check(err)
	at := snapshot.GetMetadata()
	entries, err := storage.Entries(at.GetIndex()+1, last+1, math.MaxUint64)
	check(err)

	check(os.Mkdir(snapDir, 0o750))
	check(snap.New(logger, snapDir).SaveSnap(snapshot))
	check(files.OS().SyncDir(snapDir))
	back, err := etcdwal.Create(logger, walDir, metadata)
	check(err)
	check(back.SaveSnapshot(&walpb.Snapshot{Index: at.Index, Term: at.Term, ConfState: at.ConfState}))
	check(back.Save(hard, entries))
	check(back.Close())
}

// nodeState returns a snapshot at the index snapshot, unless that is 0, and the later entries up to last.
func nodeState(snapshot, last uint64) etcdraft.Update {
	u := etcdraft.Update{
		HardState: &pb.HardState{Term: new(uint64(9)), Vote: new(uint64(2)), Commit: new((snapshot + last) / 2)},
		AppState:  []byte("node 1"),
	}
	if snapshot > 0 {
		members := pb.EnsureConfState(&pb.ConfState{Voters: []uint64{1, 2}, Learners: []uint64{3}})
		u.Snapshot = &pb.Snapshot{Data: []byte("state"), Metadata: &pb.SnapshotMetadata{Index: &snapshot, Term: new(1 + snapshot/10), ConfState: members}}
	}
	for index := snapshot + 1; index <= last; index++ {
		u.Entries = append(u.Entries, &pb.Entry{Index: &index, Term: new(1 + index/10), Data: fmt.Append(nil, "entry ", index)})
	}
	return u
}

func requireSame(t *testing.T, want, got etcdraft.Update) {
	t.Helper()
	require.True(t, proto.Equal(want.HardState, got.HardState), "%v", got.HardState)
	require.True(t, proto.Equal(want.Snapshot, got.Snapshot), "%v", got.Snapshot)
	require.True(t, proto.Equal(&pb.Message{Entries: want.Entries}, &pb.Message{Entries: got.Entries}), "%v", got.Entries)
	require.Equal(t, want.AppState, got.AppState)
}

// killedAndMovedBack saves u in a new storage, and calls then. It goes back from the files that a kill would leave.
func killedAndMovedBack(t *testing.T, u etcdraft.Update, then func(*etcdraft.Storage)) (walDir, snapDir string) {
	home := t.TempDir()
	running, killed := filepath.Join(home, "running"), filepath.Join(home, "killed")
	synctest.Test(t, func(*testing.T) {
		storage, err := etcdraft.Open(running, nil)
		check(err)
		check(storage.Save(u))
		then(storage)
		synctest.Wait() // no file changes during the copy
		check(errors.Join(os.CopyFS(killed, os.DirFS(running)), storage.Close()))
	})
	storage, err := etcdraft.Open(killed, nil)
	check(err)
	walDir, snapDir = filepath.Join(home, "wal"), filepath.Join(home, "snap")
	goBack(storage, walDir, snapDir)
	check(storage.Close())
	return walDir, snapDir
}

func TestNodeMovesBackAndInAndBackAgain(t *testing.T) {
	for name, c := range map[string]struct{ snapshot, last uint64 }{
		"only a vote": {0, 0}, "no snapshot": {0, 30}, "entries after a snapshot": {15, 30}, "only a snapshot": {30, 30},
	} {
		t.Run(name, func(t *testing.T) {
			want := nodeState(c.snapshot, c.last)
			walDir, snapDir := killedAndMovedBack(t, want, func(*etcdraft.Storage) {})
			requireSame(t, want, readEtcd(walDir, snapDir))

			at := want.Snapshot.GetMetadata()
			log, err := etcdwal.Open(logger, walDir, &walpb.Snapshot{Index: new(at.GetIndex()), Term: new(at.GetTerm())})
			require.NoError(t, err)
			_, _, _, err = log.ReadAll()
			require.NoError(t, err)
			want = nodeState(c.snapshot, c.last+1)
			require.NoError(t, errors.Join(log.Save(want.HardState, want.Entries[len(want.Entries)-1:]), log.Close()))

			walDir, snapDir = killedAndMovedBack(t, readEtcd(walDir, snapDir), func(*etcdraft.Storage) {})
			requireSame(t, want, readEtcd(walDir, snapDir))
		})
	}
}

func TestWayBackLeavesOutTheEntriesThatTheSnapshotCovers(t *testing.T) {
	want, before := nodeState(15, 30), nodeState(0, 30)
	before.HardState = want.HardState
	walDir, snapDir := killedAndMovedBack(t, before, func(s *etcdraft.Storage) {
		check(s.CreateSnapshot(15, want.Snapshot.Metadata.ConfState, want.Snapshot.Data))
		check(s.Compact(10))
	})
	requireSame(t, want, readEtcd(walDir, snapDir))
}
