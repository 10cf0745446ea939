package raft

import (
	"context"
	"slices"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// write is one save of the storage, with all that waits until it is durable.
type write struct {
	pending
	beganAt   int              // a tick
	snapshot  *raftpb.Snapshot // to restore afterwards; may be nil
	conf      *pb.Seats        // durable afterwards
	responses []*raftpb.Message
}

// writeQueue has the writes of a group that the loop has not seen finished, oldest first.
//
// Writes leave it only in that order, and only then are their responses delivered. So no acknowledgement
// or vote leaves this member before all that was submitted earlier is durable.
type writeQueue []write

// add notes a submitted update. The storage may have merged it into the newest write.
func (q *writeQueue) add(w write) {
	if len(*q) > 0 && q.newest().pending == w.pending {
		q.newest().conf = w.conf
		return
	}
	*q = append(*q, w)
}

func (q *writeQueue) newest() *write { return &(*q)[len(*q)-1] }

// hold keeps messages until all present writes are durable. There must be one.
func (q *writeQueue) hold(messages ...*raftpb.Message) {
	w := q.newest()
	w.responses = append(w.responses, messages...)
}

// age returns the age of the oldest write, in ticks. A paused process has no ticks, so a pause
// does not look like a slow disk.
func (q *writeQueue) age(now int) int {
	if len(*q) == 0 {
		return 0
	}
	return now - (*q)[0].beganAt
}

func (q *writeQueue) limitAge(ticks, now int) {
	for i := range *q {
		w := &(*q)[i]
		w.beganAt = max(w.beganAt, now-ticks)
	}
}

// beginAppend begins to store a MsgStorageAppend.
func (g *Group) beginAppend(m *raftpb.Message) {
	u := etcdraft.Update{HardState: &raftpb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}}
	var change func(*pb.ReplicaState)
	if !etcd.IsEmptySnap(m.GetSnapshot()) {
		u.Snapshot = g.beginRestore(m.GetSnapshot())
		change = g.putConf
	}
	u.Entries = g.log.append(m.GetEntries())
	g.beginWrite(u, change, m.GetResponses())
}

// beginWrite submits an update. The responses wait until it is durable.
func (g *Group) beginWrite(u etcdraft.Update, change func(*pb.ReplicaState), responses []*raftpb.Message) {
	pending, err := g.submit(u, change)
	abortOn(err, g.Name)
	g.writes.add(write{pending: pending, beganAt: g.clock.now, snapshot: u.Snapshot, conf: g.members.conf})
	g.writes.hold(responses...)
}

// finishWrites acts on the writes that have ended. It waits for none.
func (g *Group) finishWrites() {
	for len(g.writes) > 0 {
		w := g.writes[0]
		select {
		case <-w.Done():
		default:
			return
		}
		err := w.Wait(context.Background())
		abortOn(err, g.Name)
		g.writes = slices.Delete(g.writes, 0, 1)
		g.members.durableConf = w.conf
		if w.snapshot != nil {
			g.finishRestore(w.snapshot)
		}
		g.deliver(w.responses)
	}
}
