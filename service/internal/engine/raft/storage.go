package raft

import (
	"context"
	"errors"
	"fmt"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/wal"
)

// Storage returns the storage, to read it. Before Load, the caller may also change its entries.
// It is nil while the group is fileless.
func (g *Group) Storage() *etcdraft.Storage { return g.storage.files.Load() }

// Stored returns the durable entries and state, with or without files. Call it again after a write.
func (g *Group) Stored() etcd.Storage { return g.storage.durable() }

// Sync returns once all earlier writes and the commit index are durable.
func (g *Group) Sync() error { return g.storage.Sync() }

func loadState(s *store) (*pb.ReplicaState, error) {
	data, err := s.AppState()
	if err != nil {
		return nil, err
	}
	state := new(pb.ReplicaState)
	if err := proto.Unmarshal(data, state); err != nil {
		return nil, fmt.Errorf("%w: the meta has no state of a replica", wal.ErrCorrupt)
	}
	return state, nil
}

// State returns the state that is saved with the entries. The caller must not change it.
func (g *Group) State() *pb.ReplicaState {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.state
}

// Save changes the state, and returns once the state and the commit index are durable. After Load,
// hard must be nil, and change must not touch the configuration.
func (g *Group) Save(hard *raftpb.HardState, change func(*pb.ReplicaState)) error {
	pending, err := g.submit(etcdraft.Update{HardState: hard}, change)
	if err != nil {
		return err
	}
	if err := pending.Wait(context.Background()); err != nil {
		return err
	}
	return g.storage.Sync()
}

// submit queues an update, together with a change of the state if there is one.
func (g *Group) submit(u etcdraft.Update, change func(*pb.ReplicaState)) (pending, error) {
	if change != nil {
		g.mu.Lock()
		defer g.mu.Unlock() // after SaveAsync, so the storage gets the states in their order
		g.mu.state = proto.CloneOf(g.mu.state)
		change(g.mu.state)
		u.AppState, _ = proto.Marshal(g.mu.state) // fails only if the owner is not UTF-8
	}
	return g.storage.SaveAsync(u)
}

// Truncate drops the entries up to index, which must be applied. A member that lacks them gets
// state as a snapshot instead. state must be a protocol buffer: see [pb.SnapshotHistory]. The group must have files.
func (g *Group) Truncate(index uint64, state []byte) error {
	g.loop.stepMu.Lock() // after this, raft knows that the entry is applied
	conf := confState(g.members.conf)
	history := g.log.history.within(0, index)
	g.loop.stepMu.Unlock()
	err := g.Storage().CreateSnapshot(index, conf, withHistory(state, history))
	if err == nil || errors.Is(err, etcd.ErrSnapOutOfDate) {
		err = g.Storage().Compact(index)
	}
	if errors.Is(err, etcd.ErrCompacted) {
		return nil
	}
	return err
}
