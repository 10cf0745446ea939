package main

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
)

const (
	queueLength = 1024    // of messages, and of requests
	messageSize = 1 << 20 // bytes at which a message takes no more entries
)

var (
	errNoLeader  = errors.New("there is no leader")
	errNewLeader = errors.New("the leader has changed")
)

// request is a write or a read that waits for raft.
type request struct {
	ctx     context.Context
	id      string     // unique among all nodes and starts
	command []byte     // of a write
	index   uint64     // of a read: the store must have applied this entry; 0: not known yet
	done    chan error // has room for the one result
}

func newRequest(ctx context.Context) *request {
	return &request{ctx: ctx, id: rand.Text(), done: make(chan error, 1)}
}

type status struct{ ID, Leader, Term, Applied uint64 }

// node is one member of the group.
type node struct {
	// For all goroutines.
	config
	store         *store
	writes, reads chan *request
	inbox         chan *pb.Message
	reports       chan report
	status        atomic.Pointer[status]

	// For the goroutine of run.
	raft             *raft.RawNode
	appender         *etcdraft.Appender
	peers            map[uint64]*peer
	writing, reading waiting
}

// waiting has requests by their ids.
type waiting map[string]*request

func (w waiting) finish(id string, err error) {
	if r := w[id]; r != nil {
		r.done <- err
		delete(w, id)
	}
}

func (w waiting) failAll(err error) {
	for id := range w {
		w.finish(id, err)
	}
}

// expire forgets the requests that nobody waits for. Raft may drop a request without a word.
func (w waiting) expire() {
	maps.DeleteFunc(w, func(_ string, r *request) bool { return r.ctx.Err() != nil })
}

func newNode(storage *etcdraft.Storage, c config) (*node, error) {
	store, err := loadStore(storage, c.snapshotEvery)
	if err != nil {
		return nil, err
	}
	n := &node{
		config: c, store: store, appender: etcdraft.NewAppender(storage),
		writes: make(chan *request, queueLength), reads: make(chan *request, queueLength),
		inbox: make(chan *pb.Message, queueLength), reports: make(chan report),
		peers: map[uint64]*peer{}, writing: waiting{}, reading: waiting{},
	}
	n.status.Store(&status{ID: c.id})
	n.raft, err = raft.NewRawNode(&raft.Config{
		ID: c.id, Storage: storage, Applied: store.applied, AsyncStorageWrites: true,
		HeartbeatTick: 1, ElectionTick: 10, PreVote: true, CheckQuorum: true,
		MaxSizePerMsg: messageSize, MaxInflightMsgs: 256, MaxInflightBytes: 16 * messageSize,
		MaxUncommittedEntriesSize: 64 * messageSize,
	})
	return n, err
}

// run is the raft loop. It never waits for a sync or for the network.
func (n *node) run(ctx context.Context) (err error) {
	for i, address := range n.members {
		if id := uint64(i + 1); id != n.id {
			n.peers[id] = startPeer(ctx, id, address, n.reports)
		}
	}
	ticks := time.Tick(n.tick)
	for err == nil {
		// While the disk is busy, new writes wait in their queue, and then share one proposal. A
		// proposal for each write would cost about eight messages.
		writes := n.writes
		if n.appender.Done() != nil {
			writes = nil
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticks:
			// A candidate that gave up before its own vote is durable might never win.
			if n.appender.Done() == nil || n.raft.BasicStatus().RaftState != raft.StateCandidate {
				n.raft.Tick()
			}
			n.writing.expire()
			n.reading.expire()
		case m := <-n.inbox:
			n.receive(m)
		case r := <-writes:
			n.propose(r)
		case r := <-n.reads:
			n.read(r)
		case r := <-n.reports:
			n.report(r)
		case <-n.appender.Done():
			err = n.respond()
			if len(n.writes) > 0 { // other nodes may keep the disk busy for ever
				n.propose(<-n.writes)
			}
		case err = <-n.store.saving:
			n.store.saving = nil
		}
		for err == nil && n.raft.HasReady() {
			err = n.handle(n.raft.Ready())
		}
	}
	return err
}

// receive steps m and all waiting messages. If raft refuses one, that is like a lost message.
func (n *node) receive(m *pb.Message) {
	_ = n.raft.Step(m)
	for range len(n.inbox) {
		_ = n.raft.Step(<-n.inbox)
	}
}

// propose proposes first and the waiting writes. A follower forwards them to the leader.
func (n *node) propose(first *request) {
	batch := []*request{first}
	for size := len(first.command); size < messageSize && len(n.writes) > 0; {
		r := <-n.writes
		batch, size = append(batch, r), size+len(r.command)
	}
	m := &pb.Message{Type: pb.MsgProp.Enum(), From: new(n.id)}
	for _, r := range batch {
		m.Entries = append(m.Entries, &pb.Entry{Data: r.command})
		n.writing[r.id] = r
	}
	if err := n.raft.Step(m); err != nil {
		for _, r := range batch {
			n.writing.finish(r.id, err)
		}
	}
}

// read asks the leader for its commit index. The answer comes in Ready.ReadStates.
func (n *node) read(r *request) {
	if n.raft.BasicStatus().Lead == raft.None {
		r.done <- errNoLeader
		return
	}
	n.reading[r.id] = r
	n.raft.ReadIndex([]byte(r.id))
}

func (n *node) report(r report) {
	result := raft.SnapshotFinish
	if r.failed {
		result = raft.SnapshotFailure
		n.raft.ReportUnreachable(r.peer)
	}
	if r.snapshot {
		n.raft.ReportSnapshot(r.peer, result)
	}
}

func (n *node) respond() error {
	responses, err := n.appender.Responses()
	if err == nil {
		err = n.route(responses)
	}
	n.publish() // a snapshot may have changed the store
	return err
}

func (n *node) handle(rd raft.Ready) error {
	messages, err := n.appender.Submit(rd.Messages)
	if err != nil {
		return err
	}
	if err := n.route(messages); err != nil {
		return err
	}
	for _, answer := range rd.ReadStates {
		if r := n.reading[string(answer.RequestCtx)]; r != nil {
			r.index = answer.Index
		}
	}
	if rd.SoftState != nil { // the clients need not wait for their timeouts
		n.writing.failAll(errNewLeader)
		n.reading.failAll(errNewLeader)
	}
	n.publish()
	return nil
}

// publish ends the reads that the store can answer now, and updates the status.
func (n *node) publish() {
	// The only node of a group answers ReadIndex at once, even with a commit index that a crash has
	// set back. So reads also wait for an entry of this term.
	st := n.raft.BasicStatus()
	for id, r := range n.reading {
		if n.store.term == st.GetTerm() && r.index != 0 && r.index <= n.store.applied {
			n.reading.finish(id, nil)
		}
	}
	n.status.Store(&status{ID: n.id, Leader: st.Lead, Term: st.GetTerm(), Applied: n.store.applied})
}

func (n *node) route(messages []*pb.Message) (err error) {
	for _, m := range messages {
		switch to := m.GetTo(); to {
		case raft.LocalApplyThread:
			err = n.apply(m)
		case n.id:
			if err = n.store.restore(m.GetSnapshot()); err == nil {
				err = n.raft.Step(m)
			}
		default:
			if !n.peers[to].send(m) {
				n.report(report{peer: to, failed: true, snapshot: m.GetType() == pb.MsgSnap})
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// apply applies committed entries. A map is fast, so this needs no goroutine of its own.
func (n *node) apply(m *pb.Message) error {
	for _, e := range m.GetEntries() {
		id, err := n.store.apply(e)
		if err != nil {
			return err
		}
		n.writing.finish(id, nil)
	}
	n.store.saveIfDue()
	return n.route(m.GetResponses())
}
