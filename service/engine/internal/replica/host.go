// Package replica commits by raft. A [Replica] does that for a partition, and [Meta] for the meta
// log. Their [Host] has the raft loop, and ends the member after a failure. The package also
// brings a replica that is behind up to date, and finds and stops one that differs or is damaged.
// A [Remote] stands for a partition of which this member has no whole replica.
package replica

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/service/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/engine/internal/partition"
	"github.com/tidemark/tidemark/service/engine/internal/peers"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/engine/raft"
	"github.com/tidemark/tidemark/service/reason"
)

// Host is what the raft groups of a member share. Its methods are safe for concurrent use.
//
// The loop steps the groups, and never waits for a write. Callers propose, and wait. The order of locks
// is: the loop, a replica or Meta, the partition or the catalog, Peers or the Auditor, mu.
type Host struct {
	Options peers.Options
	Dir     *storage.Dir
	Catalog *catalog.State
	Peers   *peers.Table
	Loop    *raft.Loop
	Life    context.Context      // ends when the member fails or closes
	Meta    atomic.Pointer[Meta] // nil before the server has joined, and during a takeover

	// The member sets these before it opens a group.
	Env       partition.Env
	ChunkSize int                             // bytes, in a copy of runs; 0 means chunkSize
	OnCatalog func(version uint64)            // is called for each new version, and must not wait
	OnDamage  func()                          // is called when a replica has stopped for damage, and must not wait
	OnBarrier func(ctx context.Context) error // returns once the logs of that version are published

	Damages    Damages
	hasStopped atomic.Bool // some partition has diverged since the start

	end     context.CancelFunc
	down    chan struct{}
	working sync.WaitGroup

	// Semaphores for the replicas that copy runs. A learner may pause for good, so no voter waits for one.
	copyingVoters, copyingLearners chan struct{}

	mu      sync.Mutex // is held while Life ends, and guards failure
	failure error
}

func NewHost(dir *storage.Dir, state *catalog.State, o peers.Options) *Host {
	h := &Host{Options: o, Dir: dir, Catalog: state, down: make(chan struct{})}
	h.copyingVoters, h.copyingLearners = make(chan struct{}, maxCopies), make(chan struct{}, maxCopies)
	h.Life, h.end = context.WithCancel(context.Background())
	h.Loop = raft.NewLoop(func(to uint64, messages []raft.Message) { h.Peers.Send(to, messages) }, h.Fail)
	h.Loop.WatchLinks(func(member uint64) int { return h.Peers.Queued(member) })
	h.Peers = peers.New(h.Life, dir, o, h.Loop.Receive)
	return h
}

// Go runs work on a goroutine that Wait waits for. It reports whether it has started one.
func (h *Host) Go(work func()) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.Life.Err() != nil {
		return false
	}
	h.working.Go(work)
	return true
}

// Once is Go, unless the last work for that flag still runs.
func (h *Host) Once(running *atomic.Bool, work func()) {
	if !running.Swap(true) {
		h.Go(func() {
			defer running.Store(false)
			work()
		})
	}
}

// Wait waits for all goroutines, after Stop.
func (h *Host) Wait() { h.working.Wait() }

// Down is closed once the member has failed.
func (h *Host) Down() <-chan struct{} { return h.down }

// Leader names the leader of a group.
func (h *Host) Leader(l raft.Leadership) partition.Leader {
	if l.Here {
		return partition.Leader{Peer: h.Peers.Self(), Epoch: l.Term, Here: true}
	}
	return partition.Leader{Peer: h.Peers.Peer(l.Leader), Epoch: l.Term}
}

// Fail stops the member for good. It does not wait, since the loop calls it too.
func (h *Host) Fail(cause error) {
	if errors.Is(cause, raft.ErrForgotten) {
		cause = reason.New(reason.Corrupt, "%w", cause)
	} else if r := reason.Of(storage.Translate("", cause)); reason.Of(cause) == reason.None {
		if r == reason.UnknownOutcome {
			r = reason.Failed
		}
		cause = reason.New(r, "%w", cause)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.Life.Err() != nil {
		return
	}
	h.failure = h.Dir.AdviseMember(cause)
	h.Dir.Logger.Error("this member stops", "error", h.failure)
	h.end()
	h.working.Go(func() {
		defer close(h.down)
		h.Loop.Stop()
		if reason.Of(cause) != reason.Corrupt {
			return
		}
		// The next Open might not see the damage, or might mistake it for a torn write.
		if err := h.Dir.MarkDamaged(cause); err != nil {
			h.Dir.Logger.Error("the damage is not on record; do not start this directory again", "error", err)
		}
	})
}

// Err returns why the member has failed, or nil.
func (h *Host) Err() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.failure
}

// Stop stops the groups, and with them all waits for other members.
func (h *Host) Stop() {
	h.mu.Lock()
	h.end()
	h.mu.Unlock()
	h.Loop.Stop()
}

// Await calls done once a tick, until it returns true.
func (h *Host) Await(ctx context.Context, done func() bool) error {
	for !done() {
		select {
		case <-time.After(peers.TickEvery):
		case <-h.Life.Done():
			return storage.ErrStopping
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Confirm returns the meta log once it has all commands that were committed before the call.
func (h *Host) Confirm(ctx context.Context) (*Meta, error) {
	l := h.Meta.Load()
	if h.Life.Err() != nil {
		return nil, storage.ErrStopping
	} else if l == nil {
		return nil, reason.New(reason.NotLeader, "this server waits to join a cluster: see tidemark members add")
	}
	err := l.Group.Barrier(ctx)
	return l, h.unanswered(storage.MetaName, h.Leader(l.Leadership()), err)
}

// unanswered adds a reason to the error of a failed barrier.
func (h *Host) unanswered(where string, leader partition.Leader, err error) error {
	switch {
	case errors.Is(err, raft.ErrStopped) && h.Life.Err() != nil:
		return storage.ErrStopping
	case !errors.Is(err, raft.ErrStopped) && !errors.Is(err, raft.ErrNoMajority):
		return err
	case leader.Peer != nil && !leader.Here:
		return leader.Err(where)
	}
	return reason.New(reason.NotLeader, "%s has no leader that a majority confirms", where)
}

// Barrier is Confirm, and also waits until the logs are published.
func (h *Host) Barrier(ctx context.Context) error {
	if _, err := h.Confirm(ctx); err != nil {
		return err
	}
	return h.OnBarrier(ctx)
}

// Coordinator returns the leader of the meta log.
func (h *Host) Coordinator() partition.Leader { return h.Leader(h.Meta.Load().Leadership()) }
