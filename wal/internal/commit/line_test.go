package commit

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// TestLeadPassesOverAWaiterThatMayLeave ends the wait of the oldest waiter, and hands the lead on
// before that waiter could leave the list. The next one gets it at once, and not when the flusher
// looks at what is due.
func TestLeadPassesOverAWaiterThatMayLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, memfs.NewMem(), false)
		l.mu.Lock()
		lead := l.take() // somebody's sync is in progress
		l.mu.Unlock()
		leaves, cancel := context.WithCancel(ctx)
		first, err := l.AppendAsync(context.Background(), record("its waiter leaves"))
		require.NoError(t, err)
		left, later := make(chan error), make(chan error)
		go func() { left <- l.Wait(leaves, first.Seq) }()
		synctest.Wait()
		go func() {
			_, err := l.Append(record("later"))
			later <- err
		}()
		synctest.Wait()

		began := time.Now()
		l.mu.Lock() // nobody can leave the list
		cancel()
		l.mu.freeLead = lead
		l.passLead()
		l.mu.Unlock()
		if err := <-left; err != nil { // nil: the next leader was quicker than the context
			require.ErrorIs(t, err, context.Canceled)
		}
		require.NoError(t, <-later)
		require.Zero(t, time.Since(began), "the lead was lost")
		require.NoError(t, l.Wait(ctx, first.Seq), "the append was taken back")
		require.Equal(t, LSN(2), l.chain.Durable.Load())
	})
}

// lateLocker lets no goroutine lock that was woken before the gate is open.
type lateLocker struct {
	sync.Locker
	gate chan struct{}
}

func (l lateLocker) Lock() {
	<-l.gate
	l.Locker.Lock()
}

// A small append comes while a large batch has been woken and does not run yet. The batch then
// leaves the backlog and orders nothing, and no leader follows it.
func TestLargeBatchThatIsRefusedLetsTheNextOneThrough(t *testing.T) {
	for _, relaxed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := open(t, memfs.NewMem(), relaxed)
			late := lateLocker{&l.mu, make(chan struct{})}
			l.room.L = late
			hung, goOn := make(chan struct{}), make(chan struct{})
			go func() {
				_ = l.lead(func(*tail.Tail) error { close(hung); <-goOn; return nil })
			}()
			<-hung
			_, err := l.AppendAsync(context.Background(), record("in the queue"))
			require.NoError(t, err)
			refused, passed := make(chan error, 1), make(chan error, 1)
			go func() {
				large := segment.AppendDraft(nil, segment.TypeRecord, true, make([]byte, QueueSize))
				_, err := l.Append(Entry{Batch: &Batch{Drafts: large, Records: 1}, First: 999})
				refused <- err
			}()
			synctest.Wait()
			close(goOn)
			pass(time.Second) // the queue is empty
			go func() {
				_, err := l.Append(record("small"))
				passed <- err
			}()
			synctest.Wait()
			require.Empty(t, passed)
			close(late.gate)
			require.ErrorIs(t, <-refused, ErrConflict)
			synctest.Wait()
			require.Len(t, passed, 1, "the small append waits for nobody")
		})
	}
}

// TestLoneWaiterWithAContextIsOneCommitter has the flusher lead for a caller that may leave. The
// two are one committer, and nobody waits for a second one.
func TestLoneWaiterWithAContextIsOneCommitter(t *testing.T) {
	l := open(t, memfs.NewMem(), false)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for range 10 {
		p, err := l.AppendAsync(context.Background(), record("alone"))
		require.NoError(t, err)
		require.NoError(t, l.Wait(ctx, p.Seq))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	require.EqualValues(t, 1, l.mu.gather.left)
}
