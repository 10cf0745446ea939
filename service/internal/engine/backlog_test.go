package engine

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/wal/waltest"
)

// These tests are about the time at which a single server syncs an append. They use the clock of a bubble.

func (r *rig) begins(n int) Ticket {
	ticket, err := r.nth(n).Append(batchAt(1, 1), Conditions{})
	require.NoError(r.t, err)
	return ticket
}

func TestLaterRequestsGatherWhileAnEarlierOneIsAnswered(t *testing.T) {
	withWide(t, 3, func(t *testing.T, r *rig) {
		r.takesFirst(0)
		first, second := r.begins(1), r.begins(2)
		require.NoError(t, first.Wait(ctx))
		later := r.begins(0)
		require.NoError(t, second.Wait(ctx))
		time.Sleep(5 * time.Millisecond)
		require.NotZero(t, r.log().WAL().Stats().QueuedBytes, "the later request is written on its own")
		require.NoError(t, later.Wait(ctx))
	})
}

func TestAppendWithoutACallerIsCommittedBesideAStalledCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stalls atomic.Bool
		d, resume := waltest.New(512), make(chan struct{})
		defer close(resume)
		logs := vfs.Wrap(d.FS(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
			if stalls.Load() && c.Op == vfs.Sync && isSyncOfA(waltest.Call{Op: waltest.Sync, Name: c.Name}) {
				<-resume
			}
			return do(int(c.Size))
		})
		r := start(t, Options{Dir: "data", Disk: &Disk{Files: d, Logs: logs}}, &pb.LogConfig{Partitions: 2})
		r.takesFirst(0)
		alone := r.begins(1)
		time.Sleep(11 * time.Millisecond)
		require.True(t, alone.Done(), "an idle server has put it off")

		stalls.Store(true)
		go r.begins(0).Wait(ctx)
		synctest.Wait()
		beside := r.begins(1)
		time.Sleep(11 * time.Millisecond)
		require.False(t, beside.Done(), "the next request could have shared its sync")
		time.Sleep(40 * time.Millisecond)
		require.True(t, beside.Done(), "it waits for a stalled caller")
	})
}
