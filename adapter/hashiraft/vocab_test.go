// Run a part of the tests with: go test -v -scale ci -run NAME
// Most run on a log and on a stream.
//
//	RandomSteps           Random steps leave the same state as in raft's InmemStore.
//	PowerLossAtEveryCall  The store keeps every acknowledged step, and all or nothing of any other.
//	ErrorAtEveryCall      The same holds after a full disk or an I/O error.
//	KilledNodes           Three processes get SIGKILL under load. Each keeps every acknowledged command.
//	Groups                Six groups on three nodes share their syncs, and survive power losses.
//	Snapshot              A follower goes on after an interrupted snapshot, or with conflicting entries.
//	                      Restore and RecoverCluster work.
//	Bad                   Each misuse gets an error that names it.
//
// "go test -run - -bench Raft" runs raft's own benchmarks. "go test -C migrate ./..." migrates from
// raft-boltdb and raft-wal and back, and runs raft-wal's verifier on the store.
//
// Raft's fuzzy cluster tests are not part of the suite. To run them on this store, turn pre-vote off,
// since their transport lacks it.

package hashiraft

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

var (
	keyTerm = []byte("CurrentTerm")
	keyVote = []byte("LastVoteCand")
)

// on returns the options for a store on disk, with many small segments.
func on(disk *waltest.Disk) Options {
	return Options{Log: wal.Options{FS: disk.FS(), SegmentSize: wal.MinSegmentSize}}
}

// kind is a kind of storage.
type kind string

const inLog, inStream kind = "log", "stream"

func onBoth(t *testing.T, test func(*testing.T, kind)) {
	for _, k := range []kind{inLog, inStream} {
		t.Run(string(k), func(t *testing.T) { test(t, k) })
	}
}

// closing is a store that closes its set too.
type closing struct {
	*Store
	set *streams.Set // nil for inLog
}

func (c closing) Close() error {
	if c.set == nil {
		return c.Store.Close()
	}
	return cmp.Or(c.Store.Close(), c.set.Close())
}

func (k kind) open(dir string, snapshots raft.SnapshotStore, o Options) (c closing, err error) {
	if k == inLog {
		c.Store, err = Open(dir, snapshots, &o)
	} else if c.set, err = streams.Open(dir, &streams.Options{Log: o.Log}); err == nil {
		if c.Store, err = OpenStream(c.set, "group", snapshots, &StreamOptions{MustExist: o.Log.MustExist}); err != nil {
			_ = c.set.Close()
		}
	}
	return c, err
}

type testStore struct {
	closing
	t    testing.TB
	kind kind
	disk *waltest.Disk
	opts Options

	snapshots raft.SnapshotStore // for the next open
}

// store returns a store on disk that is not open yet.
func (k kind) store(t testing.TB, disk *waltest.Disk) *testStore {
	return &testStore{t: t, kind: k, disk: disk, opts: on(disk)}
}

// create returns a store on a disk of its own, with the entries 1 to last of term 1.
func (k kind) create(t testing.TB, last uint64, change ...func(*Options)) *testStore {
	s := k.store(t, waltest.New(512))
	for _, f := range change {
		f(&s.opts)
	}
	s.open().add(1, last, 1)
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func (s *testStore) open() *testStore {
	s.t.Helper()
	s.opts.Log.FS = s.disk.FS()
	opened, err := s.kind.open("raft", s.snapshots, s.opts)
	require.NoError(s.t, err)
	s.closing = opened
	return s
}

func (s *testStore) reopen() *testStore {
	s.t.Helper()
	require.NoError(s.t, s.Close())
	return s.open()
}

func (s *testStore) losePower() *testStore {
	s.t.Helper()
	s.disk = s.disk.Kill().State().Oldest().Disk()
	_ = s.Close()
	return s.open()
}

func (s *testStore) add(first, last, term uint64) *testStore {
	s.t.Helper()
	require.NoError(s.t, s.StoreLogs(entries(first, last, term)))
	return s
}

func (s *testStore) delete(first, last uint64) *testStore {
	s.t.Helper()
	require.NoError(s.t, s.DeleteRange(first, last))
	return s
}

// has requires exactly these entries.
func (s *testStore) has(parts ...[]*raft.Log) *testStore {
	s.t.Helper()
	require.Equal(s.t, slices.Concat(parts...), all(s.t, s))
	return s
}

func entries(first, last, term uint64) (list []*raft.Log) {
	for index := first; index <= last; index++ {
		list = append(list, &raft.Log{
			Index: index, Term: term, Type: raft.LogType(index % 2),
			Data:       bytes.Repeat(fmt.Appendf(nil, "%d in %d.", index, term), int(1+index%30)),
			Extensions: fmt.Append(nil, index*term),
			AppendedAt: time.Unix(1_800_000_000+int64(term), int64(index%1e9)),
		})
	}
	return list
}

// all returns the entries of s, and requires that it finds none before or after them.
func all(t testing.TB, s raft.LogStore) (list []*raft.Log) {
	t.Helper()
	first, last := must(s.FirstIndex()), must(s.LastIndex())
	require.Equal(t, first == 0, last == 0, "first %d, last %d", first, last)
	for index := max(first, 1); index <= last; index++ {
		list = append(list, new(raft.Log))
		if err := s.GetLog(index, list[len(list)-1]); err != nil {
			t.Fatalf("entry %d: %v", index, err)
		}
	}
	for _, index := range []uint64{0, first - 1, last + 1} {
		if err := s.GetLog(index, new(raft.Log)); err != raft.ErrLogNotFound {
			t.Fatalf("entry %d, with %d to %d: got %v, want ErrLogNotFound itself", index, first, last, err)
		}
	}
	return list
}

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func second[T any](_ T, err error) error { return err }
