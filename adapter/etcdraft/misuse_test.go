package etcdraft_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestBadCallsAreNamedAndChangeNothing(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s, _ := k.filled(t, update{HardState: hard(2, 1, 2), Entries: entries(1, 1, 2, 2)})
		before := stateOf(s.Storage)
		huge := entries(4, 2, 2)
		huge[1].Data = make([]byte, wal.DefaultMaxRecordSize)
		for kind, cases := range map[error]map[string]error{
			etcdraft.ErrInvalid: {
				"gap: entry 5 follows":                 s.Save(update{Entries: entries(5, 2)}),
				"gap: entry 11 follows":                s.Save(update{Snapshot: snapshot(9, 2), Entries: entries(11, 2)}),
				"wrong order: entry 3 follows entry 4": s.Save(update{Entries: append(entries(4, 2), entries(3, 2)...)}),
				"Entries[0] is nil":                    s.Save(update{Entries: []*pb.Entry{nil}}),
				"entry 2 replaces a committed one":     s.Save(update{Entries: entries(2, 3)}),
				"wrong order: term 1 follows term 2":   s.Save(update{HardState: hard(1, 1, 2)}),
				"commit index 1 follows 2":             s.Save(update{HardState: hard(2, 1, 1)}),
				"vote in term 2 changes from 1 to 3":   s.Save(update{HardState: hard(2, 3, 2)}),
				"5 is above the last entry, 4":         s.Save(update{HardState: hard(3, 0, 5), Entries: entries(4, 3)}),
				"less than 2^63":                       s.Save(update{Snapshot: snapshot(1<<63, 2)}),
				"save the HardState first":             s.CreateSnapshot(3, nil, nil),
				"call CreateSnapshot first":            s.Compact(1),
				"wrong order: Entries from 3 to 2":     errOf(s.Entries(3, 2, 0)),
				"want a MsgStorageAppend":              etcdraft.NewAppender(s.Storage).Append(nil),
			},
			wal.ErrTooLarge: {
				"MaxRecordSize": s.Save(update{Entries: huge}),
				"AppState":      s.Save(update{AppState: make([]byte, etcdraft.MaxAppState+1)}),
				"ConfState":     s.Save(update{ConfState: voters(make([]uint64, 2000)...)}),
			},
		} {
			for text, err := range cases {
				require.ErrorIs(t, err, kind, text)
				require.ErrorContains(t, err, text)
				require.Regexp(t, "^etcdraft: ", err.Error())
			}
		}
		sameError(t, raft.ErrSnapOutOfDate, s.Save(update{Snapshot: snapshot(2, 2)}))
		require.Equal(t, before, stateOf(s.Storage))
		require.NoError(t, s.Save(update{Entries: entries(4, 2)}))
	})
}

func TestBadCallsAfterClose(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		s, _ := k.filled(t, update{Entries: entries(1, 1)})
		require.NoError(t, s.Close())
		require.NoError(t, s.Close())
		_, _, initial := s.InitialState()
		for i, err := range []error{
			initial, s.Save(update{}), errOf(s.SaveAsync(update{})), s.Sync(), s.Compact(1),
			s.CreateSnapshot(1, nil, nil), errOf(s.FirstIndex()), errOf(s.LastIndex()), errOf(s.Term(1)),
			errOf(s.Entries(1, 2, 0)), errOf(s.Snapshot()), errOf(s.AppState()),
		} {
			require.ErrorIs(t, err, wal.ErrClosed, "call %d", i)
		}
	})
}

func TestBadOptionsAreNamed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new")
	for name, o := range map[string]wal.Options{
		"ReadOnly": {ReadOnly: true}, "Sync": {Sync: wal.SyncNone}, "Recovery": {Recovery: wal.PointInTime},
		"PassDamage": {PassDamage: true},
		"ReuseLSNs":  {ReuseLSNs: true}, "CoveredLSN": {CoveredLSN: 1}, "FirstLSN": {FirstLSN: 2},
		"FS": {FS: wal.NewMemFS()},
	} {
		require.ErrorContains(t, errOf(etcdraft.Open(path, &etcdraft.Options{Log: o})), "Options.Log."+name)
	}
	mustExist := &etcdraft.Options{Log: wal.Options{MustExist: true}}
	require.ErrorIs(t, errOf(etcdraft.Open(path, mustExist)), fs.ErrNotExist)
	require.ErrorContains(t, errOf(etcdraft.Open("", nil)), "empty")
	require.NoDirExists(t, path)

	s := must(etcdraft.Open(path, nil))
	require.ErrorIs(t, errOf(etcdraft.Open(path, nil)), wal.ErrLocked)
	require.NoError(t, s.Close())
}

func TestBadDirectoryWithAnotherLog(t *testing.T) {
	for meta, want := range map[string]error{
		"": etcdraft.ErrForeign, "hashiraft/1": etcdraft.ErrForeign, "etcdraft/2": wal.ErrVersion,
	} {
		o := on(waltest.New(512))
		log := must(wal.Open(dir, &o.Log))
		var b wal.Batch
		b.SetMeta([]byte(meta))
		b.Add([]byte("theirs"))
		must(log.AppendBatch(&b))
		require.NoError(t, log.Close())

		_, err := etcdraft.Open(dir, o)
		require.ErrorIs(t, err, want)
		require.ErrorContains(t, err, strings.TrimSuffix(meta, "/1"))
		log = must(wal.Open(dir, &wal.Options{FS: o.Log.FS, ReadOnly: true}))
		require.Equal(t, meta+"theirs", string(log.Meta())+string(must(log.Read(1, nil))))
		require.NoError(t, log.Close())
	}
}

func TestBadDirectoryWithFilesOfEtcd(t *testing.T) {
	for _, name := range []string{"0-0.wal", "2-9.snap", "member"} {
		path := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(path, name), nil, 0o600))
		_, err := etcdraft.Open(path, nil)
		require.ErrorIs(t, err, etcdraft.ErrForeign)
		require.ErrorContains(t, err, name)
		require.Len(t, must(os.ReadDir(path)), 1)
	}
}

func TestBadChangeOfTheLogIsRefusedOrFoundAtOpen(t *testing.T) {
	for name, change := range map[string]func(*wal.Log) error{
		"front":  func(l *wal.Log) error { return l.TruncateFront(2) },
		"back":   func(l *wal.Log) error { return l.TruncateBack(1) },
		"append": func(l *wal.Log) error { return errOf(l.Append(nil)) },
		"meta": func(l *wal.Log) error {
			var b wal.Batch
			b.SetMeta(l.Meta()[:len(l.Meta())-1])
			return errOf(l.AppendBatch(&b))
		},
	} {
		s, d := filled(t, update{Entries: entries(1, 1, 1)})
		require.ErrorIs(t, change(s.Log()), wal.ErrOwned, name)
		require.NoError(t, s.Close())
		o := wal.Options{FS: d.FS()}
		require.ErrorIs(t, errOf(wal.Open(dir, &o)), wal.ErrOwned)

		owner.Grant(&o, owner.Tool)
		log := must(wal.Open(dir, &o))
		require.NoError(t, change(log))
		require.NoError(t, log.Close())
		require.ErrorIs(t, errOf(etcdraft.Open(dir, on(d))), wal.ErrCorrupt, name)
	}
}
