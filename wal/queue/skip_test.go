package queue_test

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/waltest"
)

// backUp returns a disk that has a backup of the queue in its place.
func (r *rig) backUp() *waltest.State {
	r.t.Helper()
	_, err := r.Checkpoint("backup")
	require.NoError(r.t, err)
	disk := r.disk.State().Newest().Disk()
	require.NoError(r.t, errors.Join(r.disk.RemoveAll("backup"), disk.RemoveAll("queue"), disk.Rename("backup", "queue"), disk.SyncDir(".")))
	return disk.State()
}

func (r *rig) restore(backup *waltest.State) {
	r.t.Helper()
	r.Close()
	r.disk = backup.Newest().Disk()
	r.open()
}

// putOne returns the ID of a new item.
func (r *rig) putOne() queue.ID {
	r.t.Helper()
	id, err := r.Put(r.t.Context(), dataOf(r.Log().LastLSN()+1, 10))
	require.NoError(r.t, err)
	return id
}

func setClock() { time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))) }

func TestTheIDsRiseWithEachRestoreOfOneBackup(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.put(2, 10)
		backup := r.backUp()
		last := r.putOne()
		require.NoError(t, r.Close())
		setClock()
		for range 3 {
			r.restore(backup)
			id := r.putOne()
			require.Greater(t, id, last)
			require.Less(t, id, queue.ID(1<<53))
			r.restart()
			last = r.putOne()
			require.Equal(t, id+1, last, "a restart skips nothing")
			pass(time.Millisecond)
		}
	})
}

func TestNoIDComesTwiceWithoutAClock(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.put(2, 10)
		backup := r.backUp()
		seen := ids{r.putOne()}
		for range 3 {
			r.restore(backup)
			id := r.putOne()
			require.NotContains(t, seen, id)
			seen = append(seen, id)
		}
	})
}

func TestAllCallsTakeTheIDsAfterASkip(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.put(2, 10)
		r.restore(r.backUp())
		require.Equal(t, ids{1, 2}, ids{r.stats().First, r.stats().Last})
		id := r.putOne()
		r.put(2, 10)
		s := r.stats()
		require.Equal(t, ids{1, id + 2}, ids{s.First, s.Last})
		require.EqualValues(t, 5, s.Items)

		c := r.consumer("a")
		require.Equal(t, ids{1, 2, id, id + 1}, ids{r.next("a").ID, r.next("a").ID, r.next("a").ID, r.next("a").ID})
		require.ErrorIs(t, c.Ack(id+2), queue.ErrNotDelivered)
		require.NoError(t, errors.Join(c.Ack(3, 4), c.Nack(3, 0)))
		require.EqualValues(t, 5, c.Lag(), "the ID of a lost item names no other")
		require.NoError(t, errors.Join(c.Ack(id), c.Nack(id+1, 0), c.DropBefore(4)))
		require.Equal(t, id+1, r.next("a").ID)
		require.Equal(t, id+1, r.stats().Consumers[0].First)

		last, err := r.Checkpoint("again")
		require.NoError(t, err)
		require.Equal(t, id+2, last)
		seen, err := queue.Inspect("queue", &wal.Options{FS: r.disk.FS()})
		require.NoError(t, err)
		require.Equal(t, ids{id + 1, id + 2}, ids{seen.First, seen.Last})
		require.ErrorIs(t, c.DropBefore(id+4), wal.ErrNotFound)
		require.NoError(t, c.DropBefore(id+3))
		require.Zero(t, c.Lag())

		r.restore(r.backUp())
		s = r.stats()
		require.Equal(t, ids{s.First, s.Last + 1}, ids{r.putOne(), s.First}, "an empty queue names the next ID")
	})
}

func TestARepeatedItemKeepsItsIDInACopyOfACopy(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		var want, got ids
		for range 4 {
			want = append(want, r.putOne())
			r.restore(r.backUp())
		}
		for range want {
			got = append(got, r.next("a").ID)
		}
		require.Equal(t, want, got)
	})
}

func TestNoCrashInTheFirstOpenOfACopyForgetsToSkip(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.opts.Log.Logger = slog.New(slog.DiscardHandler)
		r.put(2, 10)
		backup := r.backUp()
		require.NoError(t, r.Close())
		r.disk = backup.Newest().Disk()
		var states []*waltest.State
		r.disk.OnChange(func(waltest.Call) { states = append(states, r.disk.State()) })
		r.open()
		synctest.Wait()
		r.disk.OnChange(nil)
		for _, state := range states {
			for _, disk := range []*waltest.Disk{state.Oldest().Disk(), state.Newest().Disk()} {
				r.Close()
				r.disk = disk
				r.open()
				require.Greater(t, r.putOne(), queue.ID(1<<32))
			}
		}
	})
}

func TestNoPutWritesBeforeTheSkipIsInTheLog(t *testing.T) {
	run(t, smallBudget, func(t *testing.T, r *rig) {
		r.loseEnd(2)
		r.disk.SetLimit(1)
		r.open()
		require.ErrorIs(t, r.tryPut(1, 10), wal.ErrNoSpace)
		r.disk.SetLimit(0)
		id := r.putOne()
		require.Greater(t, id, queue.ID(1<<32))
		require.NoError(t, r.disk.Remove("queue/LEDGER"))
		r.crash()
		require.Equal(t, id, r.stats().Last)
	})
}
