package raft

import (
	"context"
	"slices"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// write holds the messages that wait for one save to become durable.
type write struct {
	etcdraft.Pending
	began     int              // a tick
	snapshot  *raftpb.Snapshot // to restore afterwards; may be nil
	seats     *pb.Seats        // durable afterwards
	responses []*raftpb.Message
}

// save begins to store a MsgStorageAppend. Its responses wait in g.writes.
func (g *Group) save(m *raftpb.Message) {
	u := etcdraft.Update{HardState: &raftpb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}}
	var change func(*pb.ReplicaState)
	if !etcd.IsEmptySnap(m.GetSnapshot()) {
		u.Snapshot, change = g.restart(m.GetSnapshot()), g.noteSeats
	}
	u.Entries = g.stamp(m.GetEntries())
	g.beginWrite(u, change, m.GetResponses())
}

// beginWrite submits an update. The responses wait until it is durable.
func (g *Group) beginWrite(u etcdraft.Update, change func(*pb.ReplicaState), responses []*raftpb.Message) {
	pending, err := g.submit(u, change)
	g.check(err)
	if n := len(g.writes); n == 0 || g.writes[n-1].Pending != pending {
		g.writes = append(g.writes, write{Pending: pending, began: g.ticks, snapshot: u.Snapshot})
	}
	w := &g.writes[len(g.writes)-1]
	w.seats, w.responses = g.seats, append(w.responses, responses...)
}

func (g *Group) finishWrites() {
	for len(g.writes) > 0 {
		w := g.writes[0]
		select {
		case <-w.Done():
		default:
			return
		}
		g.check(w.Wait(context.Background()))
		g.writes, g.durableSeats = slices.Delete(g.writes, 0, 1), w.seats
		if w.snapshot != nil {
			g.restore(w.snapshot)
		}
		g.deliver(w.responses)
	}
}
