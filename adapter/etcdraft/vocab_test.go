// Run a part of the tests with: go test -v ./... -scale ci -run NAME
// Without -scale ci they are smaller. Most run on a storage from Open and on one of Groups.
//
//	Contract, Agrees  The storage answers as MemoryStorage does, in raft's cases and in random calls.
//	Interactions      Raft's interaction scripts pass, although the storages are reopened between commands.
//	PowerLoss         A power loss at any call of the file system loses no acknowledged update.
//	Trouble           Nor does a kill, an I/O error or a full disk, with a power loss after it.
//	Simulation        Three or five fixed members use Submit or Append. They meet slow disks, partitions,
//	                  power losses, snapshots, and lost, late and duplicated messages. Replicas never
//	                  differ, and no committed entry is lost. -scale long runs 10,000 seeds.
//	FullDisk          A snapshot and Compact free a disk that entries have filled.
//	SIGKILL           Kills of examples/kv lose no acknowledged write. No read is stale, and the logs agree.
//	Joins             A node that joins a group from NewGroup learns all members.
//	Bad               Each misuse gets an error that names it.
//	Footprint         On Linux, idle groups keep their limits, and Open reads little of a long log.
//
// In the root of the repository, this command breaks one rule at a time, and checks that a test fails:
//
//	go run ./fuzz/mutants -patches adapter/etcdraft/testdata/mutants

package etcdraft_test

import (
	"fmt"
	"hash/crc32"
	"math"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

const (
	dir     = "node"
	noLimit = math.MaxUint64
)

type update = etcdraft.Update

func on(d *waltest.Disk) *etcdraft.Options {
	return &etcdraft.Options{Files: d, Log: wal.Options{FS: d.FS(), SegmentSize: 16 << 10}}
}

func open(t testing.TB, o *etcdraft.Options) *etcdraft.Storage {
	t.Helper()
	return inLog.open(t, o).Storage
}

// filled returns a new storage after the updates, and its disk.
func filled(t testing.TB, updates ...update) (*etcdraft.Storage, *waltest.Disk) {
	t.Helper()
	s, d := inLog.filled(t, updates...)
	return s.Storage, d
}

// kind is a kind of storage.
type kind string

const inLog, inSet kind = "log", "set"

func onBoth(t *testing.T, test func(*testing.T, kind)) {
	for _, k := range []kind{inLog, inSet} {
		t.Run(string(k), func(t *testing.T) { test(t, k) })
	}
}

// opened is a storage of either kind. Its Close unlocks the directory.
type opened struct {
	*etcdraft.Storage
	groups *etcdraft.Groups // nil for inLog
}

func (s opened) Close() error {
	if s.groups == nil {
		return s.Storage.Close()
	}
	return s.groups.Close()
}

func (s opened) meta() etcdraft.Meta {
	if s.groups == nil {
		return must(etcdraft.DecodeMeta(s.Log().Meta()))
	}
	return must(etcdraft.DecodeMeta(s.stream().Meta()))
}

func (s opened) firstRecord() uint64 {
	if s.groups == nil {
		return uint64(s.Log().FirstLSN())
	}
	return uint64(s.stream().FirstLSN())
}

func (s opened) stream() *streams.Stream { return s.groups.Set().Streams()[0] }

func (k kind) try(o *etcdraft.Options) (s opened, err error) {
	if k == inLog {
		s.Storage, err = etcdraft.Open(dir, o)
		return s, err
	}
	if s.groups, err = etcdraft.OpenGroups(dir, o); err != nil {
		return s, err
	}
	if len(s.groups.Names()) == 0 {
		err = s.groups.Create("group")
	}
	if err == nil {
		s.Storage, err = s.groups.Storage("group")
	}
	if err != nil {
		_ = s.Close()
	}
	return s, err
}

func (k kind) open(t testing.TB, o *etcdraft.Options) opened {
	t.Helper()
	s, err := k.try(o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func (k kind) filled(t testing.TB, updates ...update) (opened, *waltest.Disk) {
	t.Helper()
	d := waltest.New(512)
	s := k.open(t, on(d))
	for _, u := range updates {
		require.NoError(t, s.Save(u))
	}
	return s, d
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func errOf[T any](_ T, err error) error { return err }

func hard(term, vote, commit uint64) *pb.HardState {
	return &pb.HardState{Term: &term, Vote: &vote, Commit: &commit}
}

func voters(ids ...uint64) *pb.ConfState { return &pb.ConfState{Voters: ids} }

// entries returns an entry for each of the terms.
func entries(from uint64, terms ...uint64) (list []*pb.Entry) {
	for i, term := range terms {
		list = append(list, &pb.Entry{Index: new(from + uint64(i)), Term: &term, Data: []byte("data")})
	}
	return list
}

func snapshot(index, term uint64) *pb.Snapshot {
	return &pb.Snapshot{
		Metadata: &pb.SnapshotMetadata{Index: &index, Term: &term, ConfState: voters(1, index+2)},
		Data:     fmt.Appendf(nil, "state at %d", index),
	}
}

// dump returns all that raft can learn from s.
func dump(s raft.Storage) string {
	st, members, err := s.InitialState()
	must(0, err)
	snap := must(s.Snapshot())
	return fmt.Sprintf("term %d, vote %d, commit %d\n%s\nsnapshot %s %q\n%s",
		st.GetTerm(), st.GetVote(), st.GetCommit(), raft.DescribeConfState(members),
		raft.DescribeSnapshot(snap), snap.GetData(), dumpLog(s))
}

func dumpLog(s raft.Storage) string {
	var b strings.Builder
	first, last := must(s.FirstIndex()), must(s.LastIndex())
	for i := first - 1; i <= last; i++ {
		fmt.Fprintf(&b, "%d/%d ", i, must(s.Term(i)))
	}
	if first <= last {
		b.WriteString(describe(must(s.Entries(first, last+1, noLimit))))
	}
	return b.String()
}

func describe(list []*pb.Entry) string {
	var b strings.Builder
	for _, e := range list {
		fmt.Fprintf(&b, "\n%d/%d type %d %x", *e.Index, *e.Term, e.GetType(), crc32.ChecksumIEEE(e.Data))
	}
	return b.String()
}

func snapshotFiles(d *waltest.Disk) (paths []string) {
	for _, file := range must(d.ReadDir(dir)) {
		if strings.HasPrefix(file.Name(), "snapshot") {
			paths = append(paths, dir+"/"+file.Name())
		}
	}
	return paths
}

// stall makes the next sync of d hang until resume is called.
func stall(t testing.TB, d *waltest.Disk) (resume func()) {
	gate := make(chan struct{})
	d.OnChange(func(c waltest.Call) {
		if c.Op == waltest.Sync {
			<-gate
		}
	})
	resume = sync.OnceFunc(func() { close(gate) })
	t.Cleanup(resume)
	return resume
}
