package etcdraft_test

import (
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// snapshotting starts a CreateSnapshot at index 1, and returns once that waits.
func snapshotting(s *etcdraft.Storage, data []byte) <-chan error {
	result := make(chan error, 1)
	go func() { result <- s.CreateSnapshot(1, voters(1), data) }()
	synctest.Wait()
	return result
}

// A snapshot frees space. It must not share the fate of later entries, which may find none.
func TestQueuedSnapshotKeepsABatchOfItsOwn(t *testing.T) {
	for name, c := range map[string]struct {
		next update
		err  error // of the first batch
	}{
		"new entries":      {sized(3, 1), nil},
		"replaced entries": {update{HardState: hard(2, 0, 1), Entries: entries(2, 2)}, nil},
		"a vote":           {update{HardState: hard(2, 1, 1)}, nil},
		"a lost batch":     {sized(3, 1), syscall.EIO},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := waltest.New(512)
			o, files, batches := on(d), make(chan error), make(chan struct{}, 9)
			o.Files = gated{d, files}
			o.Notify = func() { batches <- struct{}{} }
			g := openMany(t, dir, o)
			require.NoError(t, g.Create("a", "b"))
			a := g.of("a")
			require.NoError(t, a.Save(update{HardState: hard(1, 0, 1), Entries: entries(1, 1)}))
			<-batches

			result := snapshotting(a, []byte("state"))
			must(g.SaveAsync(batch{a: sized(2, 1), g.of("b"): {Snapshot: snapshot(2, 2)}}))
			synctest.Wait()
			files <- nil // a queues its snapshot after that batch
			synctest.Wait()
			p := must(g.SaveAsync(batch{a: c.next}))
			synctest.Wait()
			require.Empty(t, result, name)

			files <- c.err
			require.ErrorIs(t, <-result, c.err, "%s: the outcome of the snapshot", name)
			require.ErrorIs(t, p.Wait(t.Context()), c.err, name)
			synctest.Wait()
			require.Len(t, batches, 3, name)
			if c.err == nil {
				after := openMany(t, dir, on(d.State().Oldest().Disk())).of("a")
				require.Equal(t, "state", string(must(after.Snapshot()).GetData()), name)
				require.Equal(t, dumpLog(a), dumpLog(after), name)
			}
		})
	}
}

func TestBatchWaitsForASnapshotUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, d := created(t, "a", "b")
		a := g.of("a")
		require.NoError(t, a.Save(update{HardState: hard(1, 0, 1), Entries: entries(1, 1)}))
		rest()
		resume := stall(t, d)
		result := snapshotting(a, nil)
		p := must(g.SaveAsync(batch{a: sized(2, 1), g.of("b"): sized(1, 1)}))
		synctest.Wait()
		_, err := must(g.Set().Stream("b")).AppendAt(9, nil) // the conflict shows the LSNs that the set has given out
		resume()
		var conflict *wal.ConflictError
		require.ErrorAs(t, err, &conflict)
		require.EqualValues(t, 1, conflict.Next, "the batch has not waited")
		require.NoError(t, <-result)
		require.NoError(t, p.Wait(t.Context()))
		require.Equal(t, g.states(), durableStates(t, dir, d))
	})
}

func TestLaterEntriesDoNotJoinQueuedUpkeep(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		synctest.Test(t, func(t *testing.T) {
			d := waltest.New(512)
			o, files, begin := on(d), make(chan error), make(chan struct{})
			o.Files = gated{d, files}
			o.Go = func(write func()) {
				go func() {
					<-begin
					write()
				}()
			}
			s := k.open(t, o)
			require.NoError(t, s.Save(update{HardState: hard(1, 0, 1), Entries: entries(1, 1, 1)}))
			result := snapshotting(s.Storage, []byte("state"))
			must(s.SaveAsync(update{HardState: hard(2, 1, 1)}))
			files <- nil // the snapshot is queued after that vote
			synctest.Wait()
			p := must(s.SaveAsync(fillUp(d)))
			close(begin)
			require.NoError(t, <-result, "the snapshot has failed with later entries")
			require.ErrorIs(t, p.Wait(t.Context()), wal.ErrNoSpace)
		})
	})
}
