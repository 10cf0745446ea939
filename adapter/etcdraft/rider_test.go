package etcdraft_test

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// lingering has two groups with two entries each. A CreateSnapshot of a and a Compact of b wait for a batch.
type lingering struct {
	many
	disk    *waltest.Disk
	a, b    *etcdraft.Storage
	results []<-chan error
}

func withLingering(t *testing.T, retry func(error, int) bool, test func(*testing.T, lingering)) {
	synctest.Test(t, func(t *testing.T) {
		d := waltest.New(512)
		o := on(d)
		o.Retry = retry
		g := openMany(t, dir, o)
		require.NoError(t, g.Create("a", "b", "c"))
		a, b := g.of("a"), g.of("b")
		u := update{HardState: hard(1, 0, 1), Entries: entries(1, 1, 1)}
		require.NoError(t, b.Save(u))
		rest()
		resume := stall(t, d)
		first := snapshotting(b, nil)
		must(g.SaveAsync(batch{a: u})) // it comes during upkeep
		resume()
		require.NoError(t, <-first)
		rest()

		compacted := make(chan error, 1)
		go func() { compacted <- b.Compact(1) }()
		l := lingering{g, d, a, b, []<-chan error{compacted, snapshotting(a, []byte("state"))}}
		for _, result := range l.results {
			require.Empty(t, result, "the upkeep does not linger")
		}
		test(t, l)
	})
}

func (l lingering) requireDurable(t *testing.T) {
	for _, result := range l.results {
		require.NoError(t, <-result, "the upkeep has failed")
	}
	after := openMany(t, dir, on(l.disk.State().Oldest().Disk()))
	require.EqualValues(t, 2, must(after.of("b").FirstIndex()), "the upkeep is not durable")
	require.NotZero(t, must(after.of("a").Snapshot()).GetMetadata().GetIndex(), "the upkeep is not durable")
	require.Equal(t, dumpLog(l.a), dumpLog(after.of("a")))
	require.Equal(t, dumpLog(l.b), dumpLog(after.of("b")))
}

func TestUpkeepSharesTheSyncOfABatch(t *testing.T) {
	for _, name := range []string{"a", "b"} {
		for _, u := range []update{sized(3, 1), {HardState: hard(2, 0, 1), Entries: entries(2, 2)}} {
			withLingering(t, nil, func(t *testing.T, l lingering) {
				syncs, resume := l.a.Log().Stats().Syncs, stall(t, l.disk)
				p := must(l.SaveAsync(batch{l.of(name): u}))
				rest()
				require.Len(t, must(l.b.Entries(1, 3, 1<<20)), 2, "readers see a rider before its sync")
				require.Empty(t, l.results[0])
				resume()
				require.NoError(t, p.Wait(t.Context()))
				require.Equal(t, syncs+1, l.a.Log().Stats().Syncs)
				l.requireDurable(t)
			})
		}
	}
}

func TestUpkeepLingersOnceIfNoBatchComes(t *testing.T) {
	withLingering(t, nil, func(t *testing.T, l lingering) {
		l.requireDurable(t)
		for index := uint64(3); index < 9; index++ { // a loop that compacts between its batches
			require.NoError(t, l.Save(batch{l.a: {HardState: hard(1, 0, index), Entries: entries(index, 1)}}))
			start := time.Now()
			require.NoError(t, l.a.CreateSnapshot(index, nil, nil))
			require.True(t, index < 5 || time.Since(start) == 0) // at first the log waits for more committers
		}
	})
}

func TestOtherSavesFollowLingeringUpkeep(t *testing.T) {
	for _, u := range []update{{HardState: hard(1, 0, 2)}, {HardState: hard(2, 1, 1)}, {Snapshot: snapshot(5, 1)}, sized(3, 1)} {
		for _, single := range []bool{false, true} {
			withLingering(t, nil, func(t *testing.T, l lingering) {
				if single {
					require.NoError(t, l.a.Save(u))
				} else {
					require.NoError(t, l.Save(batch{l.a: u}))
				}
				synctest.Wait()
				require.Len(t, l.results[1], 1, "a save has overtaken the upkeep")
				l.requireDurable(t)
			})
		}
	}
}

// fillUp leaves less than the space of KeepFree, and returns entry 3, which needs more.
func fillUp(d *waltest.Disk) update {
	d.SetLimit(d.Used() + 48<<10)
	return sized(3, 200<<10)
}

func TestRidersSucceedOnAFullDisk(t *testing.T) {
	withLingering(t, nil, func(t *testing.T, l lingering) {
		require.ErrorIs(t, l.Save(batch{l.a: fillUp(l.disk)}), wal.ErrNoSpace)
		l.requireDurable(t)
		require.NoError(t, l.b.Sync(), "the batch did not have this group")
	})
}

func TestRidersDoNotWaitForSpace(t *testing.T) {
	retry := func(_ error, attempts int) bool {
		time.Sleep(time.Hour)
		return attempts == 1
	}
	withLingering(t, retry, func(t *testing.T, l lingering) {
		must(l.SaveAsync(batch{l.a: fillUp(l.disk)}))
		later := must(l.SaveAsync(batch{l.a: sized(4, 1)}))
		l.requireDurable(t)
		rest()
		l.disk.SetLimit(0)
		require.NoError(t, later.Wait(t.Context()))
		require.EqualValues(t, 4, must(l.a.LastIndex()))
		require.Equal(t, l.states(), durableStates(t, dir, l.disk))
	})
}

func TestOutcomeOfABatchWithRidersStaysUnknown(t *testing.T) {
	withLingering(t, nil, func(t *testing.T, l lingering) {
		l.disk.Fail(waltest.Fault{Err: syscall.EIO, Match: func(c waltest.Call) bool { return c.Op == waltest.Sync }})
		require.ErrorIs(t, l.Save(batch{l.of("c"): sized(1, 1)}), wal.ErrUnknownOutcome, "a crash may show the batch")
		for _, result := range l.results {
			require.ErrorIs(t, <-result, wal.ErrUnknownOutcome, "a crash may show the rider")
		}
		require.Len(t, snapshotFiles(l.disk), 1)
	})
}

func TestPowerLossKeepsABatchWithRidersWhole(t *testing.T) {
	withLingering(t, nil, func(t *testing.T, l lingering) {
		var moments []*waltest.State
		l.disk.OnChange(func(waltest.Call) { moments = append(moments, l.disk.State()) })
		before := durableStates(t, dir, l.disk)
		require.NoError(t, l.Save(batch{l.a: sized(3, 2000), l.of("c"): sized(1, 2000)}))
		synctest.Wait()
		l.disk.OnChange(nil)
		for _, m := range moments {
			for img := range m.Images(8, 0) {
				require.Contains(t, []map[string]string{before, l.states()}, openMany(t, dir, on(img.Disk())).states())
			}
		}
	})
}
