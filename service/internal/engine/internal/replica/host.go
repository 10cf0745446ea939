// Package replica commits by raft. A [Replica] does that for a partition, and [Meta] for the meta log.
// A [Remote] stands for a partition of which this member has no whole replica. A [Host] has what they all share.
//
// A replica looks after its own copy: it catches up with its leader, and it stops if its files are
// damaged or its entries differ. It never decides which replicas run. It leaves a note in the [Backlog]
// or in [Damages], and the packages under member act on that.
package replica

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/peers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/reason"
)

// Host is what the raft groups of a member share. [NewHost] sets its exported fields, and they never
// change. Its methods are safe for concurrent use.
//
// The loop steps the groups, and never waits for a write. Callers propose, and wait. The order of locks
// is: the loop, a replica or Meta, the partition or the catalog, Peers, the Lifetime.
// No other lock is taken under those of the Backlog and of Damages.
type Host struct {
	Config
	*Lifetime
	Peers   *peers.Table
	Loop    *raft.Loop
	Backlog *Backlog
	Damages *Damages

	// Semaphores for the replicas that copy runs. A learner may pause for good, so no voter waits for one.
	copyingVoters   chan struct{}
	copyingLearners chan struct{}

	meta        atomic.Pointer[Meta] // from OpenMeta to CloseMeta
	anyDiverged atomic.Bool          // see AnyDiverged
}

// Config is what a [Host] needs.
type Config struct {
	Options   peers.Options
	Dir       *storage.Dir
	Catalog   *catalog.State
	Env       partition.Env // each replica adds its own Admit and Annex
	ChunkSize int           // bytes, in a copy of runs; 0 means defaultChunkSize
}

// NewHost returns a host without groups.
func NewHost(c Config) *Host {
	h := &Host{
		Config:          c,
		Damages:         newDamages(c.Dir),
		copyingVoters:   make(chan struct{}, maxRunCopies),
		copyingLearners: make(chan struct{}, maxRunCopies),
	}
	// The lifetime, the loop and the peers need each other. None of these functions runs before NewHost has returned.
	stopGroups := func() { h.Loop.Stop() }
	send := func(to uint64, messages []raft.Message) { h.Peers.Send(to, messages) }

	h.Lifetime = newLifetime(c.Dir, stopGroups)
	h.Backlog = newBacklog(h.Life)
	h.Loop = raft.NewLoop(send, h.Fail)
	h.Peers = peers.New(h.Life, c.Dir, c.Options, h.Loop.Receive)
	h.Loop.WatchLinks(h.Peers.Queued)
	return h
}

// Meta returns the meta log. It is nil before the server has joined, and while the groups restart for a takeover.
func (h *Host) Meta() *Meta { return h.meta.Load() }

// Coordinator returns the leader of the meta log.
func (h *Host) Coordinator() partition.Leader { return h.Leader(h.Meta().Leadership()) }

// Leader names the leader of a group.
func (h *Host) Leader(l raft.Leadership) partition.Leader { return describeLeader(h.Peers, l) }

func describeLeader(table *peers.Table, l raft.Leadership) partition.Leader {
	if l.Here {
		return partition.Leader{Peer: table.Self(), Epoch: l.Term, Here: true}
	}
	return partition.Leader{Peer: table.Peer(l.Leader), Epoch: l.Term}
}

// AnnouncedLeader returns the other member that says it leads a partition. It needs no replica on this member.
func (h *Host) AnnouncedLeader(s logs.Slot) raft.Leadership {
	return peers.Leaders{Table: h.Peers}.Of(s.Group(), s.Placement())
}

// Confirm returns the meta log once it has all commands that were committed before the call.
func (h *Host) Confirm(ctx context.Context) (*Meta, error) {
	meta := h.Meta()
	if h.Life.Err() != nil {
		return nil, storage.ErrStopping
	}
	if meta == nil {
		return nil, reason.New(reason.NotLeader, "this server waits to join a cluster: see tidemark members add")
	}
	err := meta.Group.Barrier(ctx)
	return meta, h.explainBarrier(storage.MetaName, h.Leader(meta.Leadership()), err)
}

// Barrier is Confirm, and also waits until callers find the logs that those commands have made.
func (h *Host) Barrier(ctx context.Context) error {
	if _, err := h.Confirm(ctx); err != nil {
		return err
	}
	return h.Backlog.AwaitPublished(ctx)
}

// explainBarrier adds a reason to the error of a failed barrier.
func (h *Host) explainBarrier(where string, leader partition.Leader, err error) error {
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
