package raft

import (
	"math"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// Offer is a snapshot of the leader that raft has not seen yet.
type Offer struct {
	From, Index uint64
	State       []byte

	group   *Group
	message *raftpb.Message
}

// Install passes the snapshot to raft. Once Install returns nil, the snapshot is durable and
// restored, or raft has ignored it. The loop must not call Install.
func (o Offer) Install() error {
	g := o.group
	err := g.takeTurn(func() {
		if g.admits(o.message) { // the log may have changed since the offer
			g.node.Step(o.message)
		}
	})
	if err != nil {
		return err
	}
	if err := g.storage.Sync(); err != nil {
		return err
	}
	return g.takeTurn(func() {})
}

// takeTurn calls work as the loop would, and then advances the group.
func (g *Group) takeTurn(work func()) error {
	err := ErrStopped
	g.loop.run(func() {
		if g.running {
			g.loop.rouse(g)
			g.try(func() {
				work()
				g.advance()
				err = nil
			})
		}
	})
	return err
}

// accept reports whether raft may step a MsgSnap now. If the snapshot has nothing new, raft only
// answers it.
func (g *Group) accept(m *raftpb.Message) bool {
	index := m.GetSnapshot().GetMetadata().GetIndex()
	return index <= g.applied.index || g.machine.Accept(Offer{m.GetFrom(), index, g.unpack(m.GetSnapshot()).State, g, m})
}

// restart makes the log continue after a snapshot of the leader. It returns the snapshot in its
// stored form. The machine gets the snapshot once that is durable. Until then, readers read the old
// log.
func (g *Group) restart(snapshot *raftpb.Snapshot) *raftpb.Snapshot {
	content, metadata := g.unpack(snapshot), snapshot.GetMetadata()
	at, err := g.machine.Locate(content.State)
	g.check(err)
	g.seats, g.applied = content.Seats, position{metadata.GetIndex(), metadata.GetTerm(), at}
	g.last, g.recent, g.history = metadata.GetIndex(), nil, historyIn(content.State)
	g.Logger.Info("starting again from a snapshot of the leader", "index", g.last)
	return &raftpb.Snapshot{Metadata: metadata, Data: content.State}
}

func (g *Group) restore(snapshot *raftpb.Snapshot) {
	g.shown = snapshot.GetMetadata().GetIndex()
	g.check(g.machine.Restore(g.shown, snapshot.GetData()))
}

func (g *Group) unpack(snapshot *raftpb.Snapshot) *pb.GroupSnapshot {
	content := new(pb.GroupSnapshot)
	g.check(proto.Unmarshal(snapshot.GetData(), content))
	return content
}

// Needed returns the lowest index that a live follower may lack. Only a leader knows that: on any
// other member the result is math.MaxUint64.
func (g *Group) Needed() uint64 {
	g.loop.turn.Lock()
	defer g.loop.turn.Unlock()
	needed := uint64(math.MaxUint64)
	if g.running && g.node.BasicStatus().RaftState == etcd.StateLeader {
		g.node.WithProgress(func(id uint64, _ etcd.ProgressType, p tracker.Progress) {
			if id != g.Self && g.isLive(id) {
				needed = min(needed, p.Match+1)
			}
		})
	}
	return needed
}
