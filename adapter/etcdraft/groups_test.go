package etcdraft_test

import (
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

type batch = map[*etcdraft.Storage]update

// many is open groups.
type many struct{ *etcdraft.Groups }

func openMany(t testing.TB, dir string, o *etcdraft.Options) many {
	t.Helper()
	g, err := etcdraft.OpenGroups(dir, o)
	require.NoError(t, err)
	t.Cleanup(func() { _ = g.Close() })
	return many{g}
}

// created returns new groups with those names, and their disk.
func created(t testing.TB, names ...string) (many, *waltest.Disk) {
	t.Helper()
	d := waltest.New(512)
	g := openMany(t, dir, on(d))
	require.NoError(t, g.Create(names...))
	return g, d
}

func (g many) of(name string) *etcdraft.Storage { return must(g.Storage(name)) }

func (g many) states() map[string]string {
	states := map[string]string{}
	for _, name := range g.Names() {
		states[name] = stateOf(g.of(name))
	}
	return states
}

// durableStates returns what a power loss would leave in dir now.
func durableStates(t testing.TB, dir string, d *waltest.Disk) map[string]string {
	t.Helper()
	return openMany(t, dir, accepting(d.State().Oldest().Disk())).states()
}

func sized(index uint64, size int) update {
	list := entries(index, 1)
	list[0].Data = make([]byte, size)
	return update{Entries: list}
}

func TestNameOfAGroupIsNoPath(t *testing.T) {
	root, names := t.TempDir(), []string{"\x00", "../up", "A", "a", "a/b", strings.Repeat("n", 255)}
	g := openMany(t, root+"/groups", nil)
	require.NoError(t, g.Create(names...))
	for _, name := range names {
		require.NoError(t, g.of(name).Save(etcdraft.NewGroup(voters(1), []byte(name))))
	}
	require.NoError(t, g.Close())
	g = openMany(t, root+"/groups", nil)
	require.Equal(t, names, g.Names())
	for _, name := range names {
		require.Equal(t, name, string(must(g.of(name).Snapshot()).GetData()))
	}
	require.Len(t, must(os.ReadDir(root)), 1)
	// By this name walctl knows that a backup would lack the file.
	for _, file := range must(fs.Glob(os.DirFS(root), "groups/snapshot*")) {
		require.Regexp(t, `^groups/snapshot-0{19}1-\d{1,20}$`, file)
		names = names[1:]
	}
	require.Empty(t, names)
}

func TestDeletedGroupLeavesNothing(t *testing.T) {
	g, d := created(t, "a", "b")
	empty, old := stateOf(g.of("a")), g.of("a")
	u := update{HardState: hard(2, 1, 3), Snapshot: snapshot(3, 1), Entries: entries(4, 2), AppState: []byte("app")}
	require.NoError(t, g.Save(batch{old: u, g.of("b"): u}))
	before := g.states()
	var moments []*waltest.State
	d.OnChange(func(waltest.Call) { moments = append(moments, d.State()) })
	require.NoError(t, g.Delete("a"))
	d.OnChange(nil)
	require.Len(t, snapshotFiles(d), 1)
	require.ErrorIs(t, old.Save(update{}), wal.ErrClosed)
	require.ErrorIs(t, errOf(g.Storage("a")), fs.ErrNotExist)
	require.NoError(t, g.Create("a"))
	require.Equal(t, map[string]string{"a": empty, "b": before["b"]}, durableStates(t, dir, d))

	for _, m := range moments {
		for img := range m.Images(8, 1) {
			d := img.Disk()
			got := openMany(t, dir, on(d)).states()
			require.Contains(t, []map[string]string{before, {"b": before["b"]}}, got)
			require.Len(t, snapshotFiles(d), len(got), "an orphan stays")
		}
	}
}

func TestSnapshotWithoutDataTakesNoFile(t *testing.T) {
	g, d := created(t, "a")
	s := g.of("a")
	require.NoError(t, s.Save(update{Snapshot: snapshot(1, 1), Entries: entries(2, 1, 1), HardState: hard(1, 0, 3)}))
	require.NoError(t, s.CreateSnapshot(2, voters(4), nil))
	require.Empty(t, snapshotFiles(d))
	require.NoError(t, s.CreateSnapshot(3, voters(make([]uint64, 200)...), nil))
	require.Len(t, snapshotFiles(d), 1, "so many members would burden each write")
	require.Equal(t, g.states(), durableStates(t, dir, d))
}

func TestMissingSnapshotCostsOneGroup(t *testing.T) {
	g, d := created(t, "a", "b")
	require.NoError(t, g.of("a").Save(update{Snapshot: snapshot(3, 1)}))
	require.NoError(t, g.Close())
	require.NoError(t, d.Remove(snapshotFiles(d)[0]))
	g = openMany(t, dir, on(d))
	require.ErrorIs(t, errOf(g.Storage("a")), wal.ErrCorrupt)
	require.NoError(t, g.of("b").Save(sized(1, 1)))
	require.ErrorIs(t, g.Checkpoint("copy"), wal.ErrCorrupt)
	require.Len(t, must(d.ReadDir(".")), 1)
	require.NoError(t, g.Delete("a"))
	require.NoError(t, g.Checkpoint("copy"))
}

func TestFullDiskLetsGroupsVoteAndLeave(t *testing.T) {
	d := waltest.New(512)
	d.SetLimit(512 << 10)
	g := openMany(t, dir, on(d))
	require.NoError(t, g.Create("a", "b", "c"))
	a, b := g.of("a"), g.of("b")
	var last uint64
	for ; g.Save(batch{a: sized(last+1, 3000), b: sized(last+1, 10)}) == nil; last++ {
	}
	for _, s := range []*etcdraft.Storage{a, b} {
		require.Equal(t, last, must(s.LastIndex()), "a lost batch is visible")
		require.ErrorIs(t, s.Save(update{}), wal.ErrNoSpace)
	}
	require.ErrorIs(t, b.Close(), wal.ErrNoSpace)
	vote := update{HardState: hard(5, 2, 0)}
	require.NoError(t, g.Save(batch{g.of("b"): vote, g.of("c"): vote}))
	require.Contains(t, durableStates(t, dir, d)["b"], "term 5, vote 2")
	require.NoError(t, g.Delete("a"))
	require.NoError(t, g.Set().Reclaim(t.Context()))
	require.NoError(t, g.of("b").Save(sized(last+1, 3000)))
	require.NoError(t, g.Close())
}

// slowReads is a disk on which each read of a snapshot first calls before.
type slowReads struct {
	*waltest.Disk
	before func()
}

func (d slowReads) ReadFile(name string) ([]byte, error) {
	d.before()
	return d.Disk.ReadFile(name)
}

func TestCheckpointOfGroupsHasTheSnapshotsOfOneMoment(t *testing.T) {
	d := waltest.New(512)
	o, disk := on(d), &slowReads{d, func() {}}
	o.Files = disk
	g := openMany(t, dir, o)
	require.NoError(t, g.Create("a", "b", "bare", "empty"))
	u := update{HardState: hard(1, 0, 4), Snapshot: snapshot(3, 1), Entries: entries(4, 1)}
	require.NoError(t, g.Save(batch{g.of("a"): u, g.of("b"): u, g.of("bare"): etcdraft.NewGroup(voters(1), nil)}))
	require.ErrorContains(t, g.Set().Checkpoint("part"), "call Groups.Checkpoint")
	want := g.states()
	disk.before = sync.OnceFunc(func() {
		require.NoError(t, g.of("a").Save(update{Snapshot: snapshot(9, 1)}))
		require.NoError(t, g.of("b").CreateSnapshot(4, nil, []byte("newer")))
	})
	var moments []*waltest.State
	d.OnChange(func(waltest.Call) { moments = append(moments, d.State()) })
	require.NoError(t, g.Checkpoint("copy/"), "the copy lacks a file")
	d.OnChange(nil)
	require.Equal(t, want, durableStates(t, "copy", d))
	require.Len(t, snapshotFiles(d), 2)
	require.ErrorIs(t, g.Checkpoint("copy"), fs.ErrExist)
	for _, m := range moments {
		if d := m.Newest().Disk(); errOf(d.Stat("copy")) == nil {
			require.Equal(t, want, openMany(t, "copy", accepting(d)).states())
		}
	}
}

func TestCloseOfGroupsSavesTheirCommitIndexes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, d := created(t, "a", "b")
		commit := update{HardState: hard(1, 0, 1)}
		first := update{HardState: hard(1, 0, 0), Entries: entries(1, 1)}
		require.NoError(t, g.Save(batch{g.of("a"): first, g.of("b"): first}))
		rest()
		d.Trace()
		require.NoError(t, g.Save(batch{g.of("a"): commit, g.of("b"): commit}))
		require.Empty(t, d.Trace())
		want := g.states()
		require.NoError(t, g.Close())
		require.Equal(t, want, durableStates(t, dir, d))
		for i, err := range []error{g.Create("c"), g.Delete("a"), errOf(g.Storage("a")), g.Save(nil), g.Checkpoint("copy")} {
			require.ErrorIs(t, err, wal.ErrClosed, "call %d", i)
		}
	})
}

func TestBadCallsOfGroups(t *testing.T) {
	g, d := created(t, "a")
	require.ErrorIs(t, g.Create("b", "a"), fs.ErrExist)
	require.ErrorContains(t, g.Create(""), "want 1 to 255")
	require.ErrorIs(t, g.Delete("b"), fs.ErrNotExist)
	require.ErrorIs(t, errOf(g.of("a").Checkpoint("copy")), etcdraft.ErrInvalid)
	require.ErrorIs(t, errOf(etcdraft.OpenGroups(dir, on(d))), wal.ErrLocked)
	require.NoError(t, g.Close())
	require.ErrorIs(t, errOf(etcdraft.Open(dir, on(d))), etcdraft.ErrForeign)
	require.ErrorContains(t, errOf(etcdraft.Open(dir, on(d))), "use OpenGroups")

	o := on(d)
	o.Log.Sync = wal.SyncNone
	require.ErrorContains(t, errOf(etcdraft.OpenGroups(dir, o)), "Options.Log.Sync")
	o.Adopt = func(*wal.Log) (etcdraft.Adoption, error) { return etcdraft.Adoption{}, nil }
	require.ErrorContains(t, errOf(etcdraft.OpenGroups(dir, o)), "Options.Adopt")
}

func TestBadDirectoryForGroups(t *testing.T) {
	s, d := filled(t, sized(1, 1))
	single := string(s.Log().Meta())
	require.NoError(t, s.Close())
	require.ErrorIs(t, errOf(etcdraft.OpenGroups(dir, on(d))), etcdraft.ErrForeign)
	for meta, want := range map[string]error{
		"": etcdraft.ErrForeign, single: etcdraft.ErrForeign, "etcdraft/g2\n": wal.ErrVersion,
		"etcdraft/g1\n1234": wal.ErrCorrupt, "etcdraft/g1\n12345678\xff": wal.ErrCorrupt,
	} {
		o := on(waltest.New(512))
		set := must(streams.Open(dir, &streams.Options{Log: o.Log}))
		require.NoError(t, must(set.Create("theirs", 1)).SetMeta([]byte(meta)))
		require.NoError(t, set.Close())
		_, err := etcdraft.OpenGroups(dir, o)
		require.ErrorIs(t, err, want, "%q", meta)
		require.ErrorContains(t, err, "theirs")
	}
}

// withSnapshots returns so many groups, each with a snapshot file.
func withSnapshots(t testing.TB, o *etcdraft.Options, dir string, n int) *etcdraft.Groups {
	g := must(etcdraft.OpenGroups(dir, o))
	for i := range n {
		require.NoError(t, g.Create(fmt.Sprint(i)))
		require.NoError(t, must(g.Storage(fmt.Sprint(i))).Save(update{Snapshot: snapshot(5, 1), HardState: hard(1, 1, 5)}))
	}
	return g
}

func TestDeleteOfAGroupListsNoDirectory(t *testing.T) {
	disk := waltest.New(512)
	g := withSnapshots(t, on(disk), dir, 2)
	defer g.Close()
	disk.Fail(waltest.Fault{At: -1, Match: func(c waltest.Call) bool { return c.Op == waltest.List }})
	require.NoError(t, g.Delete("0"))
	require.Zero(t, disk.Matched())
	require.Len(t, snapshotFiles(disk), 1)
}

func BenchmarkDeleteOfAllGroups(b *testing.B) {
	for _, n := range []int{100, 1000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				g := withSnapshots(b, nil, b.TempDir(), n)
				b.StartTimer()
				for _, name := range g.Names() {
					require.NoError(b, g.Delete(name))
				}
				require.NoError(b, g.Close())
			}
		})
	}
}
