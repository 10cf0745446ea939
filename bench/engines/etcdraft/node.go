package main

import (
	"context"
	"encoding/binary"
	"io"
	"log"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
)

// The loops. Except for eager, each takes all waiting messages before a Ready, and joins waiting
// proposals into one message.
const (
	pipelined  = "pipelined"          // an Appender; proposals wait while the leader's disk is busy
	unpaced    = "unpaced"            // an Appender; proposals never wait
	eager      = "eager"              // an Appender; a Ready after each message and each proposal
	plain      = "plain"              // Save, then send
	sendsFirst = "plain, sends first" // the leader sends and applies before its Save, as etcd does
)

// node is one member. Node 1 leads. No message is lost, so there are no ticks.
type node struct {
	*cluster
	id       uint64
	raft     *raft.RawNode
	storage  *etcdraft.Storage
	appender *etcdraft.Appender
	inbox    chan []byte
	leads    bool
	err      error // the first one
}

func newNode(c *cluster, id uint64, s *etcdraft.Storage) (*node, error) {
	if err := s.Save(etcdraft.NewGroup(&pb.ConfState{Voters: []uint64{1, 2, 3}}, nil)); err != nil {
		return nil, err
	}
	r, err := raft.NewRawNode(&raft.Config{
		ID: id, Storage: s, AsyncStorageWrites: c.async(),
		ElectionTick: 10, HeartbeatTick: 1, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 512,
		Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})
	if err == nil && id == 1 {
		err = r.Campaign()
	}
	return &node{cluster: c, id: id, raft: r, storage: s, appender: etcdraft.NewAppender(s), inbox: make(chan []byte, 1<<14)}, err
}

func (c *cluster) async() bool { return c.loop != plain && c.loop != sendsFirst }

func (n *node) check(err error) {
	if n.err == nil {
		n.err = err
	}
}

func (n *node) run(ctx context.Context) error {
	for n.err == nil && ctx.Err() == nil {
		if !n.raft.HasReady() {
			n.await(ctx)
		}
		if n.loop != eager {
			n.takeWaiting()
		}
		if n.raft.HasReady() {
			n.handle(n.raft.Ready())
		}
	}
	return n.err
}

// admitted returns the channel of the proposals, or nil if they must wait.
func (n *node) admitted() chan []byte {
	if !n.leads || n.loop == pipelined && n.appender.Done() != nil {
		return nil
	}
	return n.proposals
}

func (n *node) await(ctx context.Context) {
	select {
	case <-ctx.Done():
	case wire := <-n.inbox:
		n.receive(wire)
	case data := <-n.admitted():
		n.propose(data)
	case <-n.appender.Done():
		n.respond()
	}
}

func (n *node) takeWaiting() {
	n.respond()
	for range len(n.inbox) {
		n.receive(<-n.inbox)
	}
	if len(n.admitted()) > 0 {
		n.propose(<-n.proposals)
	}
}

func (n *node) receive(wire []byte) {
	m := new(pb.Message)
	n.check(proto.Unmarshal(wire, m))
	n.check(n.raft.Step(m))
}

func (n *node) propose(data []byte) {
	entries := []*pb.Entry{{Data: data}}
	for n.loop != eager && len(n.proposals) > 0 {
		entries = append(entries, &pb.Entry{Data: <-n.proposals})
	}
	n.check(n.raft.Step(&pb.Message{Type: pb.MsgProp.Enum(), From: &n.id, Entries: entries}))
}

func (n *node) respond() {
	responses, err := n.appender.Responses()
	n.check(err)
	n.route(responses)
}

func (n *node) handle(rd raft.Ready) {
	if rd.SoftState != nil {
		n.leads = rd.RaftState == raft.StateLeader
	}
	if n.async() {
		n.route(rd.Messages)
		return
	}
	if n.loop == sendsFirst && n.leads {
		n.route(rd.Messages)
		n.apply(rd.CommittedEntries)
		rd.Messages, rd.CommittedEntries = nil, nil
	}
	n.check(n.storage.Save(etcdraft.Update{HardState: rd.HardState, Entries: rd.Entries}))
	n.route(rd.Messages)
	n.apply(rd.CommittedEntries)
	n.raft.Advance(rd)
}

func (n *node) route(messages []*pb.Message) {
	for _, m := range messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			n.check(n.appender.Append(m))
		case raft.LocalApplyThread:
			n.apply(m.Entries)
			n.route(m.Responses)
		case n.id:
			n.check(n.raft.Step(m))
		default:
			wire, err := proto.Marshal(m)
			n.check(err)
			n.messages.Add(1)
			n.nodes[m.GetTo()-1].inbox <- wire
		}
	}
}

func (n *node) apply(entries []*pb.Entry) {
	for _, e := range entries {
		if n.leads && len(e.Data) > 0 {
			n.applied[binary.LittleEndian.Uint32(e.Data)] <- struct{}{}
		}
	}
}
