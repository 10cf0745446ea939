package replica

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/service/internal/engine/internal/peers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/reason"
)

// Lifetime owns the goroutines of a member, and ends the member. It has three states:
//
//	running   Go starts goroutines
//	stopped   after Stop: Life has ended, and Err is nil
//	failed    after Fail: Life has ended, Err has the cause, and Down is closed once the groups have stopped
//
// Only a running member changes its state. So Err is the first cause, and never an error that the end
// itself has caused. Life ends under the lock that Go takes, so Wait misses no goroutine.
type Lifetime struct {
	Life context.Context // ends when the member fails or stops

	dir        *storage.Dir
	stopGroups func()
	endLife    context.CancelFunc // only under mu
	down       chan struct{}
	goroutines sync.WaitGroup

	mu struct {
		sync.Mutex
		failure error
	}
}

func newLifetime(dir *storage.Dir, stopGroups func()) *Lifetime {
	life, endLife := context.WithCancel(context.Background())
	return &Lifetime{Life: life, dir: dir, stopGroups: stopGroups, endLife: endLife, down: make(chan struct{})}
}

// Go runs work on a goroutine that Wait waits for. It reports whether it has started one.
func (l *Lifetime) Go(work func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.Life.Err() != nil {
		return false
	}
	l.goroutines.Go(work)
	return true
}

// GoIfIdle is Go, unless the last work for that flag still runs.
func (l *Lifetime) GoIfIdle(running *atomic.Bool, work func()) {
	wasRunning := running.Swap(true)
	if wasRunning {
		return
	}
	l.Go(func() {
		defer running.Store(false)
		work()
	})
}

// Await calls done once a tick, until it returns true.
func (l *Lifetime) Await(ctx context.Context, done func() bool) error {
	for !done() {
		select {
		case <-time.After(peers.TickEvery):
		case <-l.Life.Done():
			return storage.ErrStopping
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Sleep waits for d. It returns storage.ErrStopping if Life ends first.
func (l *Lifetime) Sleep(d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-l.Life.Done():
		return storage.ErrStopping
	}
}

// Stop stops the groups, and with them all waits for other members.
func (l *Lifetime) Stop() {
	l.mu.Lock()
	l.endLife()
	l.mu.Unlock()
	l.stopGroups()
}

// Wait waits for all goroutines, after Stop.
func (l *Lifetime) Wait() { l.goroutines.Wait() }

// Fail stops the member for good. It does not wait, since the loop calls it too.
func (l *Lifetime) Fail(cause error) {
	cause = withReason(cause)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.Life.Err() != nil {
		return
	}
	l.mu.failure = l.dir.AdviseMember(cause)
	l.dir.Logger.Error("this member stops", "error", l.mu.failure)
	l.endLife()
	l.goroutines.Go(func() {
		defer close(l.down)
		l.stopGroups()
		if reason.Of(cause) != reason.Corrupt {
			return
		}
		// The next Open might not see the damage, or might mistake it for a torn write.
		if err := l.dir.MarkDamaged(cause); err != nil {
			l.dir.Logger.Error("the damage is not on record; do not start this directory again", "error", err)
		}
	})
}

// Err returns why the member has failed, or nil.
func (l *Lifetime) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.failure
}

// Down is closed once the member has failed.
func (l *Lifetime) Down() <-chan struct{} { return l.down }

// withReason gives the cause of a member's failure its reason.
func withReason(cause error) error {
	if errors.Is(cause, raft.ErrForgotten) {
		return reason.New(reason.Corrupt, "%w", cause)
	}
	if reason.Of(cause) != reason.None {
		return cause
	}
	r := reason.Of(storage.Translate("", cause))
	if r == reason.UnknownOutcome {
		r = reason.Failed
	}
	return reason.New(r, "%w", cause)
}
