package raft

import (
	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// snapshotTicks is the time until a leader sends a snapshot again, for each MiB of it.
const snapshotTicks = 20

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
	err := g.runStep(func() {
		if g.admit(o.message) { // the log may have changed since the offer
			g.node.Step(o.message)
		}
	})
	if err != nil {
		return err
	}
	if err := g.storage.Sync(); err != nil {
		return err
	}
	return g.runStep(func() {}) // this step finds the write finished, and restores the machine
}

// snapshotToSend returns the stored snapshot together with the present configuration, and starts its timeout.
func (g *Group) snapshotToSend() (*raftpb.Snapshot, error) {
	snapshot, err := g.Stored().Snapshot()
	if err != nil {
		return nil, err
	}
	g.snapshotDeadline = g.clock.now + snapshotTicks*(1+len(snapshot.GetData())>>20)
	snapshot.Metadata.ConfState = confState(g.members.conf)
	snapshot.Data, err = proto.Marshal(&pb.GroupSnapshot{Seats: g.members.conf, State: snapshot.Data})
	return snapshot, err
}

func (g *Group) resendSnapshotsIfDue() {
	if g.snapshotDeadline == 0 || g.clock.now < g.snapshotDeadline {
		return
	}
	g.snapshotDeadline = 0
	for _, id := range replicasIn(g.members.conf) {
		g.node.ReportSnapshot(id, etcd.SnapshotFailure) // raft ignores it unless one is under way
	}
}

// unpack returns the content of a snapshot that a leader has sent.
func (g *Group) unpack(snapshot *raftpb.Snapshot) *pb.GroupSnapshot {
	content := new(pb.GroupSnapshot)
	err := proto.Unmarshal(snapshot.GetData(), content)
	abortOn(err, g.Name)
	return content
}

// offerSnapshot asks the machine whether raft may step a MsgSnap now.
func (g *Group) offerSnapshot(m *raftpb.Message) (accepted bool) {
	index := m.GetSnapshot().GetMetadata().GetIndex()
	if index <= g.log.applied.index {
		return true // it has nothing new, so raft only answers it
	}
	state := g.unpack(m.GetSnapshot()).State
	return g.machine.Accept(Offer{From: m.GetFrom(), Index: index, State: state, group: g, message: m})
}

// beginRestore makes the log continue after a snapshot of the leader. It returns the snapshot in its
// stored form. The machine gets the snapshot once that is durable. Until then, readers read the old log.
func (g *Group) beginRestore(snapshot *raftpb.Snapshot) *raftpb.Snapshot {
	content := g.unpack(snapshot)
	metadata := snapshot.GetMetadata()
	header, err := g.machine.Locate(content.State)
	abortOn(err, g.Name)
	g.members.conf = content.Seats
	g.log.restartAt(position{metadata.GetIndex(), metadata.GetTerm(), header}, historyIn(content.State))
	g.Logger.Info("starting again from a snapshot of the leader", "index", g.log.last)
	return &raftpb.Snapshot{Metadata: metadata, Data: content.State}
}

func (g *Group) finishRestore(snapshot *raftpb.Snapshot) {
	g.log.machineIndex = snapshot.GetMetadata().GetIndex()
	err := g.machine.Restore(g.log.machineIndex, snapshot.GetData())
	abortOn(err, g.Name)
}
