package etcdraft_test

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestFormatStaysTheSame(t *testing.T) {
	s, d := filled(t, update{
		Snapshot: snapshot(3, 2), Entries: entries(4, 5, 6, 6), HardState: hard(7, 1, 4), AppState: []byte("app"),
	})
	const members = "\x04\x08\x01\x08\x05"
	require.Equal(t, "etcdraft/1\n\x07\x01\x04\x03\x02\x06\x06\x05\x03\x00\x00"+members+"app", string(s.Log().Meta()))
	require.Equal(t, "\x10\x05\x18\x04\x22\x04data", string(must(s.Log().Read(4, nil))))
	require.Equal(t, "etcdraft snapshot/1\n\x0a\x0a"+members+"\x10\x03\x18\x02state at 3\x62\x3e\xe5\xc1",
		string(must(d.ReadFile(dir+"/snapshot-00000000000000000003"))))
}

func TestDamagedSnapshotIsCorrupt(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s, d := k.filled(t, update{Snapshot: snapshot(3, 1)})
		damaged := [][]byte{must(d.ReadFile(snapshotFiles(d)[0]))} // sound, but of another index
		require.NoError(t, s.Save(update{Snapshot: snapshot(5, 1)}))
		path := snapshotFiles(d)[0]
		good := must(d.ReadFile(path))
		for i := range good {
			flipped := bytes.Clone(good)
			flipped[i] ^= 1
			damaged = append(damaged, flipped, good[:i])
		}
		for _, content := range damaged {
			must(0, files.Replace(d, path, 0o600, func(w io.Writer) error { return errOf(w.Write(content)) }))
			require.ErrorIs(t, errOf(s.Snapshot()), wal.ErrCorrupt)
		}

		require.NoError(t, d.Rename(path, path+files.TempSuffix))
		require.ErrorIs(t, errOf(s.Snapshot()), wal.ErrCorrupt)
		require.NoError(t, s.Close())
		_, err := k.try(on(d))
		require.ErrorIs(t, err, wal.ErrCorrupt)
		require.NotErrorIs(t, err, fs.ErrNotExist)
		require.Len(t, snapshotFiles(d), 1)
	})
}

func TestUnreadableSnapshotIsTemporarilyUnavailable(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		var lines bytes.Buffer
		d := waltest.New(512)
		o := on(d)
		o.Log.Logger = slog.New(slog.NewTextHandler(&lines, nil))
		s := k.open(t, o)
		require.NoError(t, s.Save(update{Snapshot: snapshot(3, 1)}))
		path := snapshotFiles(d)[0]
		d.Fail(waltest.Fault{Err: syscall.EMFILE, Match: func(c waltest.Call) bool { return c.Name == path }})
		sameError(t, raft.ErrSnapshotTemporarilyUnavailable, errOf(s.Snapshot()))
		require.NoError(t, errOf(s.Snapshot()))
		require.NoError(t, s.Close())
		require.Contains(t, lines.String(), syscall.EMFILE.Error())
	})
}

func TestOwnSnapshotFailsOrLosesToThatOfTheLeader(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		synctest.Test(t, func(t *testing.T) {
			d := waltest.New(512)
			o, results, created := on(d), make(chan error), make(chan error)
			o.Files = gated{d, results}
			s := k.open(t, o)
			require.NoError(t, s.Save(update{Entries: entries(1, 1), HardState: hard(1, 0, 1)}))
			create := func() { created <- s.CreateSnapshot(1, voters(7), []byte("own")) }
			go create()
			results <- syscall.ENOSPC
			require.ErrorIs(t, <-created, syscall.ENOSPC)
			require.Empty(t, snapshotFiles(d))

			go create()
			synctest.Wait()
			require.NoError(t, s.Save(update{Entries: entries(2, 1)}))
			must(s.SaveAsync(update{Snapshot: snapshot(5, 1)}))
			close(results)
			sameError(t, raft.ErrSnapOutOfDate, <-created)
			want, _ := k.filled(t, update{Snapshot: snapshot(5, 1), HardState: hard(1, 0, 5)})
			require.Equal(t, dump(want), dump(s))
			require.Len(t, snapshotFiles(d), 1)
		})
	})
}

func TestHoldKeepsRecordsButNoEntries(t *testing.T) {
	list := entries(1, 1, 2, 3)
	list[0].Type = pb.EntryConfChange.Enum()
	s, d := filled(t, update{Entries: list, HardState: hard(3, 0, 3), ConfState: voters(4)})
	must(s.Log().Hold("reader", 1))
	require.NoError(t, errors.Join(s.CreateSnapshot(3, nil, nil), s.Compact(2), s.Close()))
	s = open(t, on(d))
	require.Equal(t, []uint64{4}, must(s.Snapshot()).Metadata.ConfState.Voters)
	require.EqualValues(t, 1, s.Log().FirstLSN())
	sameError(t, raft.ErrCompacted, errOf(s.Entries(2, 3, 0)))
	require.NoError(t, s.Compact(3))
	require.EqualValues(t, 4, s.Log().FirstLSN())
}

// Raft panics on any other error than its own, and on ErrUnavailable for a committed entry.
func TestReadsAndMaintenanceBesideSavesAndClose(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		for range scale.Pick(t, 3, 10, 50, 1000) {
			s, d := k.filled(t, update{Snapshot: snapshot(1, 1)})
			var group sync.WaitGroup
			for _, call := range []func(commit uint64) error{
				func(i uint64) error { return errOf(s.Entries(i-min(i, 3), i+1, noLimit)) },
				func(i uint64) error { return errOf(s.Term(i)) },
				func(uint64) error { return errOf(s.Snapshot()) },
				func(i uint64) error {
					if err := s.CreateSnapshot(i, voters(1), []byte("own")); err != nil {
						return err
					}
					return s.Compact(i - min(i, i%5))
				},
			} {
				group.Go(func() {
					var err error
					for err == nil || err == raft.ErrCompacted || err == raft.ErrSnapOutOfDate {
						last, _ := s.LastIndex()
						err = call(max(last, 3) - 2)
						runtime.Gosched()
					}
					if !errors.Is(err, wal.ErrClosed) {
						t.Error(err)
					}
				})
			}
			for i := uint64(2); i < 100; i++ {
				u := update{Entries: entries(i, i, i, i), HardState: hard(i, 0, i)}
				if i%10 == 0 {
					u.Snapshot = snapshot(i, i)
				}
				require.NoError(t, s.Save(u))
			}
			require.NoError(t, s.Close())
			group.Wait()
			require.Len(t, snapshotFiles(d), 1)
			require.Contains(t, dump(k.open(t, on(d))), "commit 99")
		}
	})
}
