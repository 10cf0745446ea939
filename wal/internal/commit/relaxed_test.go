package commit

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// slowSyncs is a disk on which each sync of a segment waits for the test.
type slowSyncs struct {
	hangs atomic.Bool
	next  chan struct{}
}

// relaxed returns a Line that syncs only on demand. It has one durable record, and all the credit for watches.
func relaxed(t *testing.T) (*Line, *slowSyncs) {
	disk := &slowSyncs{next: make(chan struct{})}
	l := open(t, vfs.Wrap(memfs.NewMem(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if c.Op == vfs.Sync && strings.HasSuffix(c.Name, segment.Ext) && disk.hangs.Load() {
			<-disk.next
		}
		return do(int(c.Size))
	}), true)
	t.Cleanup(func() { close(disk.next) })
	l.mu.Lock()
	l.SyncAfter = 0
	l.mu.watches.credit = watchCredit
	l.mu.Unlock()
	require.NoError(t, begin(ctx, l))
	pass(2 * RestAfter)
	return l, disk
}

// finishOne lets the running sync end.
func (d *slowSyncs) finishOne() {
	d.next <- struct{}{}
	synctest.Wait()
}

// write returns once the operating system has one more record.
func write(t *testing.T, l *Line) {
	_, err := l.Append(record("written"))
	require.NoError(t, err)
}

// loseOne appends a record that the log cannot write, and whose loss syncs nothing. A lack of descriptors has that effect.
func loseOne(t *testing.T, l *Line) {
	turn, err := l.acquire(ctx, func(*lead) error { return nil })
	require.NoError(t, err)
	p, err := l.AppendAsync(ctx, record("lost"))
	require.NoError(t, err)
	h := hang{line: l, lead: turn}
	h.begin()
	turn.loss = &tail.Loss{From: p.Seq, Err: tail.ErrNotReady, Outcome: tail.ErrNotReady}
	l.settle(turn, want{seq: nothing})
	require.ErrorIs(t, l.Wait(ctx, p.Seq), tail.ErrNotReady)
}

func TestRiderWaitsForTheEndOfASyncThatRunsWithoutTheLead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, disk := relaxed(t)
		disk.hangs.Store(true)
		first := call(t, l, 1, begin)
		callers := call(t, l, 2*watchCrowd, begin)
		disk.finishOne()
		requireServed(t, first)
		pass(10 * gatherTick)
		write(t, l)
		riders, _ := census(l)
		require.Equal(t, watchCrowd+1, riders, "riders were released before the end of their sync")
		disk.finishOne()
		requireServed(t, callers)
	})
}

// The queue is empty and the lead is free during that sync, as in a log that is idle.
func TestContextFreesItsRiderDuringALongSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, disk := relaxed(t)
		disk.hangs.Store(true)
		callers := call(t, l, 2*watchCrowd, begin)
		write(t, l)
		pass(2 * RestAfter)
		callers[len(callers)-1].requireLeaves(t)

		disk.hangs.Store(false)
		disk.finishOne()
		pass(2 * RestAfter)
		_, watches := census(l)
		require.Zero(t, watches, "the log does not rest after the sync")
	})
}

func TestRidersReturnAfterASyncThatAnotherCallHasBegun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, disk := relaxed(t)
		disk.hangs.Store(true)
		call(t, l, 1, begin)
		callers := call(t, l, 2*watchCrowd, begin)
		call(t, l, 1, func(_ context.Context, l *Line) error { return l.Flush() })
		disk.finishOne()
		write(t, l) // the sync of Flush runs, and does not cover this one
		disk.finishOne()
		requireServed(t, callers)
	})
}

func TestCloseReleasesTheRidersOfAppendsBeforeALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, disk := relaxed(t)
		disk.hangs.Store(true)
		call(t, l, 1, begin)
		p, err := l.Append(record("written"))
		require.NoError(t, err)
		loseOne(t, l)
		callers := call(t, l, 3, func(_ context.Context, l *Line) error { return l.Wait(ctx, p.Seq) })
		closed := call(t, l, 1, func(_ context.Context, l *Line) error { return l.Close() })
		disk.hangs.Store(false)
		disk.finishOne()
		requireServed(t, append(closed, callers...))
	})
}

func TestSyncCoversTheAppendsBeforeALostOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := relaxed(t)
		write(t, l)
		loseOne(t, l)
		require.NoError(t, l.Sync())
		require.EqualValues(t, 2, l.chain.Durable.Load(), "Sync has returned without a sync")
	})
}

func TestGatheringEndsWhenItsCommittersHaveLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := relaxed(t)
		l.mu.Lock()
		l.mu.gather.expected = 8
		l.mu.Unlock()
		call(t, l, 1, begin)[0].requireLeaves(t)
		pass(time.Second)
		l.mu.Lock()
		defer l.mu.Unlock()
		require.False(t, l.mu.gather.ticking, "an idle log wakes each millisecond")
	})
}
