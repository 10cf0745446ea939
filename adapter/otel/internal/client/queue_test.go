package client

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/otel/internal/store"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func afterPowerLoss(d *waltest.Disk) *waltest.Disk { return d.State().Oldest().Disk() }

func failAll(d *waltest.Disk, op waltest.Op, err error) {
	d.Fail(waltest.Fault{Match: func(c waltest.Call) bool { return c.Op == op }, Sticky: true, Err: err})
}

func TestItemCostsOneSyncAndTheRestIsDurableInASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := waltest.New(512)
		e := start(t, d, 0)
		for id := range 100 {
			require.NoError(t, e.put(id))
			require.Equal(t, []int{id}, e.drain())
		}
		require.InDelta(t, 105, e.counters.Syncs.Load(), 5)
		require.Equal(t, []int{99}, start(t, afterPowerLoss(d), 0).drain(), "the newest item")
		time.Sleep(time.Second)
		require.Empty(t, start(t, afterPowerLoss(d), 0).drain(), "a second later")
	})
}

func TestSyncAllAddsNoSyncToAQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, err := startWith(store.Options{FS: wal.NewMemFS(), SyncAll: true})
		require.NoError(t, err)
		for id := range 100 {
			require.NoError(t, e.put(id))
			e.drain()
		}
		require.NoError(t, e.Close())
		require.InDelta(t, 105, e.counters.Syncs.Load(), 5)
	})
}

func TestStartIsOneStep(t *testing.T) { synctest.Test(t, killEachStart) }

func killEachStart(t *testing.T) {
	d := backlog(t, 5)
	for calls := range 30 { // each start is killed later than the one before
		d.KillAt(calls)
		if e, err := startExporter(d, 0); err == nil {
			e.tick()
			e.requeue()
			e.take()
			e.take()
			_ = e.Close()
		}
		d = d.Kill()
		require.Equal(t, ids(0, 5), start(t, d.State().Newest().Disk(), 0).drain(), "after a kill in the start")
	}
}

func TestNewItemIsDurableIfTheStartDropsAnOldOne(t *testing.T) {
	d := backlog(t, 3)
	e, err := startExporter(d, 0)
	require.NoError(t, err)
	defer e.Close()
	for _, verb := range []store.Verb{store.Get, store.Delete} {
		require.NoError(t, e.Batch([]store.Op{op(verb, 0, nil), op(verb, 1, nil), op(verb, 2, nil)}))
	}
	require.NoError(t, e.put(2))
	e.state.dispatched = nil
	require.NoError(t, e.put(3))
	require.Equal(t, []int{2, 3}, start(t, afterPowerLoss(d), 0).drain(), "the accepted items")
}

func TestQueueStartsAndDrainsAboveItsLimit(t *testing.T) {
	e := start(t, backlog(t, 20), 5000)
	for range 1000 {
		require.ErrorIs(t, e.put(99), store.ErrLimit)
	}
	sent := e.send(18)
	require.NoError(t, e.put(20))
	require.ElementsMatch(t, ids(0, 21), append(sent, e.drain()...))
}

func TestDeletionsFreeAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := backlog(t, 200)
		e := start(t, d, 0)
		e.tick()
		synctest.Wait()
		d.SetLimit(d.Used())
		n := 200
		for e.put(n) == nil {
			n++
		}
		sent := e.send(150)
		e.tick()
		synctest.Wait()
		require.NoError(t, e.put(n))
		require.ErrorIs(t, e.problems()[0], wal.ErrNoSpace)
		require.Equal(t, []error{nil}, e.problems()[1:])
		require.ElementsMatch(t, ids(0, n+1), append(sent, start(t, afterPowerLoss(d), 0).drain()...))
	})
}

func TestStartOnAFullDiskKeepsTheItemsInFlight(t *testing.T) {
	d := backlog(t, 100)
	d.SetLimit(1)
	e := start(t, d, 0)
	require.Equal(t, ids(3, 100), e.send(97))
	e.tick()
	require.Subset(t, start(t, afterPowerLoss(d), 0).drain(), ids(0, 3), "the items in flight")
	require.Equal(t, ids(0, 3), e.drain())
	e.tick()
	after := start(t, afterPowerLoss(d), 0)
	require.Less(t, len(after.drain()), 20, "only the last segment may come again")
	require.Empty(t, after.problems())
}

func TestFailedLogIsOpenedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := backlog(t, 10)
		e := start(t, d, 0)
		require.NoError(t, e.put(10))
		failAll(d, waltest.Sync, syscall.EIO)
		require.ErrorIs(t, e.put(99), syscall.EIO)
		e.tick()
		require.ErrorIs(t, e.put(99), syscall.EIO)
		d.Heal()
		e.tick()
		require.NoError(t, e.put(11))
		require.Equal(t, []error{nil}, e.problems()[1:])
		require.Equal(t, ids(0, 12), start(t, afterPowerLoss(d), 0).drain())
	})
}

func TestShortReadErrorOnlyDelays(t *testing.T) {
	for call, cause := range map[waltest.Op]error{waltest.Read: syscall.EIO, waltest.Open: syscall.EMFILE} {
		synctest.Test(t, func(t *testing.T) {
			d := backlog(t, 60)
			e := start(t, d, 0)
			failAll(d, call, cause)
			healing := time.AfterFunc(5*time.Second, d.Heal)
			require.Equal(t, ids(0, 60), e.drain())
			require.False(t, healing.Stop(), "no call has failed")
		})
	}
}

func TestUnreadableItemsComeAfterTheNextStart(t *testing.T) {
	for _, n := range []int{40, 2 * maxUnlisted} {
		synctest.Test(t, func(t *testing.T) {
			d := backlog(t, n)
			e, err := startExporter(d, 0)
			require.NoError(t, err)
			e.tick()
			failAll(d, waltest.Read, syscall.EIO)
			e.requeue()
			sent := e.drain()
			require.ErrorContains(t, e.problems()[0], "restart the collector")
			d.Heal()
			require.NoError(t, e.put(n))
			sent = append(sent, e.drain()...)
			require.NoError(t, e.Close())
			require.ElementsMatch(t, ids(0, n+1), append(sent, start(t, d, 0).drain()...), "the items of both runs")
		})
	}
}

func TestReadErrorThatEndsBeforeTheDeletionLosesNothing(t *testing.T) {
	d := backlog(t, 40)
	e, err := startExporter(d, 0)
	require.NoError(t, err)
	e.queue.retryUntil = time.Now()
	failAll(d, waltest.Read, syscall.EIO)
	require.ErrorIs(t, e.Batch([]store.Op{op(store.Get, 20, nil)}), store.ErrRead)
	d.Heal()
	require.NoError(t, e.Batch([]store.Op{op(store.Delete, 20, nil)}))

	failAll(d, waltest.Read, syscall.EIO)
	e.queue.failed = nil
	_, err = e.step(store.Get, 10, nil)
	require.ErrorIs(t, err, store.ErrRead)
	d.Heal()
	e.finish(10)
	require.NoError(t, e.Close())
	require.Equal(t, ids(0, 40), start(t, d, 0).drain(), "after the next start")
}

func TestQueueWithoutMetadataKeepsItsBacklog(t *testing.T) {
	for _, n := range []int{5, 2 * maxUnlisted} {
		d := backlog(t, n)
		e := start(t, d, 0)
		require.NoError(t, e.Batch([]store.Op{{Verb: store.Delete, Key: metadataKey}}))
		require.NoError(t, e.Close())
		e = start(t, d, 0)
		require.NoError(t, e.put(n))
		require.Equal(t, ids(0, n+1), e.drain(), "the backlog")
	}
}

// With sending_queue::batch, thousands of items are in flight, and the metadata of each put lists them all.
func TestItemsInFlightDoNotMakeNewOnesLarger(t *testing.T) {
	for _, inFlight := range []int{maxUnlisted - 10, 3 * maxUnlisted} {
		d := backlog(t, inFlight+1)
		e := start(t, d, 0)
		e.take()
		sent := e.send(1)
		for range inFlight - 1 {
			e.take()
		}
		e.tick()
		before := e.counters.Written.Load()
		for id := range 50 {
			require.NoError(t, e.put(inFlight+1+id))
		}
		require.Less(t, e.counters.Written.Load()-before, int64(50*1700))
		require.ElementsMatch(t, ids(0, inFlight+51), append(sent, start(t, afterPowerLoss(d), 0).drain()...))
	}
}

func FuzzMetadata(f *testing.F) {
	f.Add(metadata{1, 9, []uint64{0}, []byte("\x0912345678\x30\x81\x01\x3d1234\x42\x01x")}.encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		m, _ := decodeMetadata(data)
		again, ok := decodeMetadata(m.encode())
		require.True(t, ok)
		require.Equal(t, m, again)
	})
}
