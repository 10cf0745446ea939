package hashiraft

import (
	"cmp"
	"fmt"
	"io/fs"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

func openSet(t *testing.T, disk *waltest.Disk) *streams.Set {
	set := must(streams.Open("raft", &streams.Options{Log: on(disk).Log}))
	t.Cleanup(func() { _ = set.Close() })
	return set
}

// beside opens another store in the set of s.
func (s *testStore) beside(name string) *testStore {
	s.t.Helper()
	opened, err := OpenStream(s.set, name, nil, nil)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = opened.Close() })
	return &testStore{closing: closing{Store: opened}, t: s.t}
}

func TestClosedStoreLeavesTheOthersAlone(t *testing.T) {
	s := inStream.create(t, 9)
	require.NoError(t, s.beside("b").add(5, 8, 2).delete(7, 8).Close())
	require.NoError(t, s.beside("b").has(entries(5, 6, 2)).SetUint64(keyTerm, 2))
	s.add(10, 10, 1).losePower().has(entries(1, 10, 1))
	require.Zero(t, must(s.GetUint64(keyTerm)))
	require.EqualValues(t, 2, must(s.beside("b").has(entries(5, 6, 2)).GetUint64(keyTerm)))
	require.Equal(t, s.set.Log().Segments(), s.Log().Segments())
	require.ErrorIs(t, second(s.Log().Hold("reader", 1)), wal.ErrOwned)
}

func TestStreamHasOneStoreAtATime(t *testing.T) {
	s := inStream.create(t, 0)
	old := s.beside("b")
	require.NoError(t, old.Close())
	s.beside("b")
	require.NoError(t, old.Close())
	for range 2 {
		require.ErrorIs(t, second(OpenStream(s.set, "b", nil, nil)), wal.ErrLocked, "a second store")
	}
	inStream.create(t, 0).beside("b")
}

func TestDeletedGroupLeavesNothing(t *testing.T) {
	s := inStream.create(t, 9)
	old := s.beside("b").add(1, 5, 1)
	require.NoError(t, old.SetUint64(keyTerm, 3))
	require.NoError(t, must(s.set.Stream("b")).Delete())
	for i, err := range []error{
		second(old.GetUint64(keyTerm)), old.Set(keyVote, nil), old.GetLog(1, new(raft.Log)), old.StoreLogs(entries(6, 6, 1)), old.DeleteRange(1, 5),
	} {
		require.ErrorIs(t, err, streams.ErrDeleted, "call %d on a deleted stream", i)
	}
	require.NoError(t, old.Close())
	s.losePower().has(entries(1, 9, 1))
	require.ErrorIs(t, second(OpenStream(s.set, "b", nil, &StreamOptions{MustExist: true})), fs.ErrNotExist)
	require.Zero(t, must(s.beside("b").has().GetUint64(keyTerm)))
}

func TestIdleGroupDoesNotHoldTheSet(t *testing.T) {
	s := inStream.create(t, 9)
	require.NoError(t, s.SetUint64(keyTerm, 3))
	busy := s.beside("busy")
	for last := uint64(100); last <= 1000; last += 100 {
		busy.add(last-99, last, 1).delete(0, last-1)
	}
	require.NoError(t, s.set.Reclaim(t.Context()))
	require.NotZero(t, s.set.Stats().MovedRecords)
	require.EqualValues(t, 3, must(s.losePower().has(entries(1, 9, 1)).GetUint64(keyTerm)))
}

func TestBadSetsAreRefused(t *testing.T) {
	disk := waltest.New(512)
	require.NoError(t, openSet(t, disk).Close())
	for name, o := range map[string]streams.Options{
		"AcceptLoss": {AcceptLoss: true}, "ReadOnly": {Log: wal.Options{ReadOnly: true}},
		"Sync": {Log: wal.Options{Sync: wal.SyncInterval}}, "Recovery": {Log: wal.Options{Recovery: wal.PointInTime}},
	} {
		o.Log.FS = disk.FS()
		set := must(streams.Open("raft", &o))
		require.ErrorContains(t, second(OpenStream(set, "a", nil, nil)), "."+name, "a set that can lose a vote")
		require.NoError(t, set.Close())
	}
	set := openSet(t, disk)
	require.NoError(t, set.Close())
	require.ErrorIs(t, second(OpenStream(set, "a", nil, nil)), wal.ErrClosed)
	require.ErrorContains(t, second(OpenStream(nil, "a", nil, nil)), "the set is nil")

	opts := on(disk)
	err := second(Open("raft", nil, &opts))
	require.ErrorIs(t, err, ErrForeign)
	require.ErrorContains(t, err, "use streams.Open and OpenStream")
	require.Empty(t, openSet(t, disk).Streams())
}

func TestBadStreamsAreRefusedAndStayAsTheyAre(t *testing.T) {
	set, snapshots := openSet(t, waltest.New(512)), raft.NewInmemSnapshotStore()
	must(snapshots.Create(1, 5, 1, raft.Configuration{}, 0, nil))
	require.ErrorIs(t, second(OpenStream(set, "a", snapshots, nil)), fs.ErrNotExist)
	require.ErrorContains(t, second(OpenStream(set, "", nil, nil)), "a name of 0 bytes")
	require.Empty(t, set.Streams())

	st := must(set.Create("a", 1))
	require.ErrorIs(t, second(OpenStream(set, "a", nil, &StreamOptions{MustExist: true})), fs.ErrNotExist)
	must(st.Append([]byte("theirs")))
	for meta, want := range map[string]error{"": ErrForeign, "etcdraft/1\n": ErrForeign, "hashiraft/2\n": wal.ErrVersion} {
		require.NoError(t, st.SetMeta([]byte(meta)))
		require.ErrorIs(t, second(OpenStream(set, "a", nil, nil)), want)
		require.Equal(t, meta+"theirs", string(st.Meta())+string(must(st.Read(1, nil))))
	}
}

// group is a raft group with a member on each node.
type group struct {
	name      string
	snapshots [3]raft.InmemSnapshotStore
	words     string // of the acknowledged commands
}

// run starts the members, commits n commands, and requires the whole history on each member. The
// members are left running.
func (g *group) run(t *testing.T, sets []*streams.Set, n int) (stop func()) {
	var members []*raft.Raft
	var stores []*Store
	var transports []*raft.InmemTransport
	histories := make([]history, len(nodes))
	for i, id := range nodes {
		_, transport := raft.NewInmemTransport(raft.ServerAddress(id))
		for _, other := range transports {
			transport.Connect(other.LocalAddr(), other)
			other.Connect(transport.LocalAddr(), transport)
		}
		s, c := must(OpenStream(sets[i], g.name, &g.snapshots[i], &StreamOptions{MustExist: g.words != ""})), configOf(id)
		if c.TrailingLogs = 5; g.words == "" {
			assert.NoError(t, raft.BootstrapCluster(c, s, s, &g.snapshots[i], transport, membersOf(nodes...)))
		}
		members = append(members, must(raft.NewRaft(c, &histories[i], s, s, &g.snapshots[i], transport)))
		stores, transports = append(stores, s), append(transports, transport)
	}
	time.Sleep(10 * time.Second) // for an election, on the clock of the bubble
	for _, r := range members {
		for i := 0; i < n && r.State() == raft.Leader; i++ {
			f := r.Apply([]byte(g.name), 0)
			if assert.NoError(t, f.Error()) && i == n/2 {
				assert.NoError(t, r.Snapshot().Error())
			}
			g.words += fmt.Sprintf("%d=%s ", f.Index(), g.name)
		}
	}
	time.Sleep(time.Second)
	for i := range histories {
		assert.Equal(t, cmp.Or(g.words, "a leader"), histories[i].String(), "node %d", i)
	}
	return func() {
		for i, r := range members {
			assert.NoError(t, r.Shutdown().Error())
			_ = stores[i].Close() // its disk is gone
		}
	}
}

func TestGroupsShareSyncsAndSurvivePowerLosses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const commands = 20
		groups := make([]group, 6)
		disks := []*waltest.Disk{waltest.New(512), waltest.New(512), waltest.New(512)}
		for range 3 {
			var sets []*streams.Set
			for _, disk := range disks {
				disk.SetSyncTime(time.Millisecond)
				sets = append(sets, openSet(t, disk))
			}
			var running sync.WaitGroup
			stops := make([]func(), len(groups))
			for i := range groups {
				groups[i].name = fmt.Sprint("group", i)
				running.Go(func() { stops[i] = groups[i].run(t, sets, commands) })
			}
			time.Sleep(9 * time.Second) // in the bubble: after the elections, which share few syncs, and before the commands
			var before []uint64
			for _, set := range sets {
				before = append(before, set.Log().Stats().Syncs)
			}
			running.Wait()
			for i, disk := range disks {
				assert.Less(t, sets[i].Log().Stats().Syncs-before[i], uint64(len(groups)*commands))
				disks[i] = disk.Kill().State().Oldest().Disk()
			}
			for _, stop := range stops {
				stop()
			}
		}
	})
}
