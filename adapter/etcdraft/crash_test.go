package etcdraft_test

import (
	"bytes"
	"runtime/debug"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestAgreesWithMemoryStorage(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		for seed := range scale.Pick[uint64](t, 2, 10, 30, 2000) {
			sc := newScript(seed, 400)
			s, d := k.filled(t)
			for i, c := range sc.calls {
				require.NoError(t, c.do(s.Storage))
				if i%23 == 0 {
					require.NoError(t, s.Close())
					s = k.open(t, on(d))
				}
				if c.durable || i%23 == 0 {
					require.Equal(t, sc.states[i+1], stateOf(s.Storage), "seed %d, call %d", seed, i)
					require.LessOrEqual(t, len(snapshotFiles(d)), 1)
				}
			}
			require.NoError(t, s.Close())
		}
	})
}

// recovers checks that the storage on d has one of the allowed states, and no needless file. The
// storage must then keep that state, and a new entry, through further power losses.
func recovers(t *testing.T, k kind, d *waltest.Disk, allowed []string, where any) {
	s, err := k.try(on(d))
	require.NoError(t, err, "%v", where)
	defer s.Close()
	require.Contains(t, allowed, stateOf(s.Storage), "%v", where)
	snap := must(s.Snapshot())
	hasFile := len(snap.GetData()) > 0 || k == inLog && !raft.IsEmptySnap(snap)
	require.Len(t, snapshotFiles(d), map[bool]int{true: 1}[hasFile])
	for _, u := range []update{{}, {Entries: entries(must(s.LastIndex())+1, 1000)}} {
		require.NoError(t, s.Save(u))
		again, err := k.try(on(d.State().Oldest().Disk()))
		require.NoError(t, err, "%v", where)
		require.Equal(t, stateOf(s.Storage), stateOf(again.Storage), "%v", where)
		require.NoError(t, again.Close())
	}
}

func TestPowerLossAtEveryCall(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		type moment struct {
			*waltest.State
			allowed []string
		}
		calls, images := 0, 0
		for seed := uint64(0); images < scale.Pick(t, 50, 2000, 8000, 100_000); seed++ {
			sc, d, p := newScript(seed, scale.Pick(t, 20, 50, 50, 50)), waltest.New(512), new(progress)
			var moments []moment
			d.OnChange(func(waltest.Call) { moments = append(moments, moment{d.State(), sc.allowed(p)}) })
			require.NoError(t, sc.run(k, on(d), p))
			d.OnChange(nil)
			for i, m := range append(moments, moment{d.State(), sc.states[len(sc.calls):]}) {
				if (len(moments)-i)%scale.Pick(t, 7, 1, 1, 1) != 0 {
					continue
				}
				calls++
				for img := range m.Images(8, seed) {
					images++
					recovers(t, k, img.Disk(), m.allowed, img)
				}
			}
		}
		t.Logf("%d images at %d calls of the file system", images, calls)
	})
}

func TestTroubleAtEveryCall(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		fail := func(f waltest.Fault) func(*waltest.Disk, int) {
			return func(d *waltest.Disk, at int) {
				f.Match, f.At = waltest.Call.Changes, at
				d.Fail(f)
			}
		}
		for name, arrange := range map[string]func(*waltest.Disk, int){
			"kill":           (*waltest.Disk).KillAt,
			"I/O error":      fail(waltest.Fault{}),
			"late I/O error": fail(waltest.Fault{After: true}),
			"disk full once": fail(waltest.Fault{Err: syscall.ENOSPC}),
			"disk full":      fail(waltest.Fault{Err: syscall.ENOSPC, Sticky: true}),
		} {
			t.Run(name, func(t *testing.T) {
				stopped := 0
				for seed := range scale.Pick[uint64](t, 1, 1, 2, 100) {
					sc := newScript(seed, scale.Pick(t, 12, 40, 40, 40))
					for at, hit := 0, true; hit; at += scale.Pick(t, 7, 1, 1, 1) {
						d, p := waltest.New(512), new(progress)
						arrange(d, at)
						if sc.run(k, on(d), p) != nil {
							stopped++
						}
						hit = d.Killed() || d.Failed() > 0
						d = d.Kill()
						recovers(t, k, d.State().Draw(uint64(at)).Disk(), sc.allowed(p), at)
						recovers(t, k, d, sc.allowed(p), at)
					}
				}
				require.NotZero(t, stopped)
				t.Logf("%d runs stopped", stopped)
			})
		}
	})
}

func TestPowerLossLeavesTheStartOfAnUpdateThatExceedsABatch(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		d := waltest.New(512)
		o := on(d)
		o.Log.MaxRecordSize = 8 << 10
		s := k.open(t, o)
		require.NoError(t, s.Save(update{HardState: hard(1, 0, 1), Entries: entries(1, 1, 1, 1, 1)}))
		before := stateOf(s.Storage)
		large := entries(2, slices.Repeat([]uint64{2}, 8)...)
		for _, e := range large {
			e.Data = make([]byte, 4000)
		}
		var states []*waltest.State
		d.OnChange(func(waltest.Call) { states = append(states, d.State()) })
		app := make([]byte, etcdraft.MaxAppState)
		require.NoError(t, s.Save(update{HardState: hard(2, 3, 8), Entries: large, AppState: app}))
		d.OnChange(nil)

		var ends []uint64
		for _, state := range append(states, d.State()) {
			s := k.open(t, on(state.Oldest().Disk()))
			if stateOf(s.Storage) == before {
				continue
			}
			last := must(s.LastIndex())
			st, _, _ := s.InitialState()
			require.Equal(t, hard(2, 3, min(last, 8)).String(), st.String())
			require.Equal(t, describe(large[:last-1]), describe(must(s.Entries(2, last+1, noLimit))))
			require.Equal(t, last == 9, len(must(s.AppState())) > 0)
			ends = append(ends, last)
		}
		require.Equal(t, []uint64{3, 5, 7, 9}, slices.Compact(ends))
	})
}

func TestCompactFreesAFullDisk(t *testing.T) {
	s, d := filled(t)
	grow := func() error {
		list := entries(must(s.LastIndex())+1, 1)
		list[0].Data = make([]byte, 1000)
		return s.Save(update{HardState: hard(1, 0, list[0].GetIndex()), Entries: list})
	}
	for range 100 {
		require.NoError(t, grow())
	}
	require.NoError(t, s.CreateSnapshot(100, voters(1), nil))
	require.NoError(t, s.Close())
	d.SetLimit(d.Used())
	s = open(t, on(d))
	require.ErrorIs(t, grow(), syscall.ENOSPC)
	require.Error(t, s.Close())

	s = open(t, on(d))
	require.NoError(t, s.Compact(100))
	require.NoError(t, grow())
}

func TestSyncsOfASaveWithKeepReady(t *testing.T) {
	for _, c := range []struct {
		update
		syncs int
	}{
		{update{HardState: hard(2, 0, 1), Entries: entries(4, 2)}, 1},
		{update{HardState: hard(2, 0, 1), Entries: entries(2, 2)}, 1},
		{update{HardState: hard(2, 0, 9), Entries: entries(10, 2), Snapshot: snapshot(9, 2)}, 1 + 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := waltest.New(512)
			o := on(d)
			o.Log.KeepReady = true
			s, waited := open(t, o), 0
			require.NoError(t, s.Save(update{Entries: entries(1, 1, 1, 1)}))
			time.Sleep(time.Second)
			d.OnChange(func(c waltest.Call) { // a lone caller makes its syncs on its own goroutine
				if (c.Op == waltest.Sync || c.Op == waltest.SyncDir) && bytes.Contains(debug.Stack(), []byte(").Save(")) {
					waited++
				}
			})
			require.NoError(t, s.Save(c.update))
			require.Equal(t, c.syncs, waited)
		})
	}
}
