package commit

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// withRider returns a Line whose queue has the records 1 and 2, and a rider that has not arrived. The test has the lead.
// The lock is free, and nothing else will take it: a goroutine that waits for a mutex would stop the bubble.
func withRider(t *testing.T) (l *Line, turn *lead, arrive func()) {
	l = open(t, memfs.NewMem(), false)
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	turn = l.take()
	l.mu.queue.ops = make([]tail.Op, 0, 8)
	l.push(&Entry{Data: []byte("waiter")}, nil, true)
	l.mu.riders.hasLeader = true
	l.push(&Entry{Data: []byte("rider")}, nil, true)
	return l, turn, l.ride().cond.Wait
}

func TestQueueIsNotUsedWhileARiderWritesToIt(t *testing.T) {
	locked := func(f func(*Line, *lead)) func(*Line, *lead) {
		return func(l *Line, turn *lead) {
			l.mu.Lock()
			defer l.mu.Unlock()
			f(l, turn)
		}
	}
	for name, use := range map[string]func(*Line, *lead){
		"turn":     locked(func(l *Line, turn *lead) { l.begin(turn, want{}) }),
		"find":     func(l *Line, _ *lead) { _, _, _ = l.Find(1, nil) },
		"position": locked(func(l *Line, _ *lead) { _, _ = l.position(2) }),
		"dismissal": locked(func(l *Line, _ *lead) {
			wakes := l.dismissRiders()
			wakes.wake()
		}),
		"growth": locked(func(l *Line, _ *lead) { l.push(&Entry{Data: make([]byte, 1000)}, nil, true) }),
		"loss": locked(func(l *Line, turn *lead) {
			turn.loss = &tail.Loss{From: 1, Err: tail.ErrNotReady, Outcome: tail.ErrNotReady}
			l.dropLost(turn, turn.State())
		}),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, turn, arrive := withRider(t)
				used := make(chan struct{}, 1)
				go func() {
					use(l, turn)
					used <- struct{}{}
				}()
				synctest.Wait()
				early := len(used)
				go arrive()
				synctest.Wait()
				<-used
				if turn.loss == nil {
					turn.loss = turn.Write()
				}
				l.settle(turn, want{seq: nothing})
				require.Zero(t, early, "it did not wait for the rider")
			})
		})
	}
}

func TestGateIsNotUsedAgainBeforeItHasOpened(t *testing.T) {
	var l Line
	first := l.ride()
	first.arrived.Unlock()
	l.release(&l.mu.riders, nil)
	second := l.ride()
	require.NotSame(t, first, second, "the late opening would wake a rider before its sync")

	second.arrived.Unlock()
	l.release(&l.mu.riders, nil).wake()
	require.Same(t, second, l.ride(), "an open gate is used again")
}

func TestLateRiderFindsItsOwnOutcome(t *testing.T) {
	var l Line
	turn := func(trouble *outcomes) *gate {
		g := l.ride()
		g.arrived.Unlock()
		l.release(&l.mu.riders, trouble).wake()
		return g
	}
	lost := errors.New("lost")
	before := turn(nil)
	failed := turn(&outcomes{first: 2, errs: []error{lost}})
	after := turn(nil)
	require.NoError(t, before.outcome(1))
	require.ErrorIs(t, failed.outcome(2), lost)
	require.NoError(t, after.outcome(3))
}

func TestRiderWaitsOnIfItsTurnEndsBeforeTheSync(t *testing.T) {
	for name, path := range map[string]func(*Line, []byte) (LSN, error){"short": (*Line).AppendRecord, "long": (*Line).appendAsEntry} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, turn, arrive := withRider(t)
				go arrive()
				go func() {
					synctest.Wait()
					l.mu.Lock()
					l.begin(turn, want{})
					l.mu.Unlock()
					turn.Work.Sync = false
					l.writeForOthers(turn)
				}()
				lsn, err := path(l, []byte("third"))
				require.NoError(t, err)
				require.Equal(t, lsn, l.chain.Durable.Load(), "the append has returned before its sync")
			})
		})
	}
}

func TestQueueIsNotTakenWhileACopierWritesToIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, turn := held(t, 0)
		l.mu.Lock()
		l.push(&Entry{}, nil, true)
		gate := l.addCopier()
		l.mu.Unlock()
		taken := make(chan struct{}, 1)
		go func() {
			turn.begin()
			taken <- struct{}{}
		}()
		synctest.Wait()
		early := len(taken)
		gate.arrived.Unlock()
		<-taken
		turn.end()
		require.Zero(t, early, "it did not wait for the caller")
	})
}
