package etcdraft_test

import (
	"errors"
	"fmt"
	"io"
	"log"
	"os"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func start(dir string, c raft.Config) (*etcdraft.Storage, *raft.RawNode) {
	storage, err := etcdraft.Open(dir, nil)
	check(err)
	return storage, startNode(storage, c)
}

// startNode starts the only node of a group, and lets it campaign.
func startNode(storage *etcdraft.Storage, c raft.Config) *raft.RawNode {
	if last, _ := storage.LastIndex(); last == 0 { // it fails only after Close
		check(storage.Save(etcdraft.NewGroup(&raftpb.ConfState{Voters: []uint64{1}}, []byte("the first state"))))
	}
	snap, err := storage.Snapshot()
	check(err)
	fmt.Printf("load %q\n", snap.GetData())
	c.ID, c.Storage, c.Applied = 1, storage, snap.GetMetadata().GetIndex()
	c.ElectionTick, c.HeartbeatTick, c.MaxSizePerMsg, c.MaxInflightMsgs = 10, 1, 1<<20, 256
	c.Logger = &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)}
	node, err := raft.NewRawNode(&c)
	check(err)
	check(node.Campaign())
	return node
}

func apply(entries []*raftpb.Entry) {
	for _, e := range entries {
		if len(e.GetData()) > 0 {
			fmt.Printf("apply %d %q\n", e.GetIndex(), e.GetData())
		}
	}
}

// The plain loop, a snapshot, and a restart.
func ExampleStorage() {
	dir, err := os.MkdirTemp("", "node")
	check(err)
	defer os.RemoveAll(dir)
	storage, node := start(dir, raft.Config{})
	loop := func() {
		for node.HasReady() {
			rd := node.Ready()
			check(storage.Save(etcdraft.Update{HardState: rd.HardState, Entries: rd.Entries, Snapshot: rd.Snapshot}))
			// In a larger group, send rd.Messages and load rd.Snapshot here.
			apply(rd.CommittedEntries)
			node.Advance(rd)
		}
	}
	loop()
	check(node.Propose([]byte("red")))
	check(node.Propose([]byte("blue")))
	loop()

	check(storage.CreateSnapshot(3, nil, []byte("the state after red")))
	check(storage.Compact(3))
	check(storage.Close())

	storage, node = start(dir, raft.Config{})
	loop()
	check(storage.Close())
	// Output:
	// load "the first state"
	// apply 3 "red"
	// apply 4 "blue"
	// load "the state after red"
	// apply 4 "blue"
}

// The pipelined loop.
func ExampleAppender() {
	dir, err := os.MkdirTemp("", "node")
	check(err)
	defer os.RemoveAll(dir)
	storage, node := start(dir, raft.Config{AsyncStorageWrites: true})
	appender := etcdraft.NewAppender(storage)

	var route func([]*raftpb.Message)
	route = func(messages []*raftpb.Message) {
		for _, m := range messages {
			switch m.GetTo() {
			case raft.LocalApplyThread:
				apply(m.GetEntries())
				route(m.GetResponses())
			case 1: // this node; in a larger group, send all other messages
				check(node.Step(m))
			}
		}
	}
	ready := func() {
		messages, err := appender.Submit(node.Ready().Messages)
		check(err)
		route(messages)
	}
	loop := func() {
		for ready(); appender.Done() != nil; ready() {
			<-appender.Done() // a server also selects on ticks, messages and proposals
			responses, err := appender.Responses()
			check(err)
			route(responses)
		}
	}
	loop()
	check(node.Propose([]byte("red")))
	loop()
	check(storage.Close())
	// Output:
	// load "the first state"
	// apply 3 "red"
}

// One loop for many groups. Each step takes one sync, whatever their number.
func ExampleGroups() {
	dir, err := os.MkdirTemp("", "groups")
	check(err)
	defer os.RemoveAll(dir)
	groups, err := etcdraft.OpenGroups(dir, nil)
	check(err)
	check(groups.Create("east", "west")) // at the first start only

	type shard struct {
		storage *etcdraft.Storage
		node    *raft.RawNode
	}
	var shards []shard
	for _, name := range groups.Names() {
		storage, err := groups.Storage(name)
		check(err)
		shards = append(shards, shard{storage, startNode(storage, raft.Config{})})
	}
	step := func() (busy bool) {
		readies, updates := map[shard]raft.Ready{}, map[*etcdraft.Storage]etcdraft.Update{}
		for _, s := range shards {
			if s.node.HasReady() {
				rd := s.node.Ready()
				readies[s], updates[s.storage] = rd, etcdraft.Update{HardState: rd.HardState, Entries: rd.Entries, Snapshot: rd.Snapshot}
			}
		}
		check(groups.Save(updates))
		for _, s := range shards {
			if rd, ok := readies[s]; ok {
				// In a larger group, send rd.Messages and load rd.Snapshot here.
				apply(rd.CommittedEntries)
				s.node.Advance(rd)
			}
		}
		return len(readies) > 0
	}
	for step() {
	}
	check(shards[0].node.Propose([]byte("red")))
	check(shards[1].node.Propose([]byte("blue")))
	for step() {
	}
	check(groups.Close())
	// Output:
	// load "the first state"
	// load "the first state"
	// apply 3 "red"
	// apply 3 "blue"
}

// The way out of a full disk.
func ExampleStorage_Compact() {
	disk := waltest.New(512)
	disk.SetLimit(1 << 20)
	options := &etcdraft.Options{Files: disk, Log: wal.Options{FS: disk.FS(), KeepFree: 200 << 10}}
	storage, err := etcdraft.Open("node", options)
	check(err)
	check(storage.Save(etcdraft.NewGroup(&raftpb.ConfState{Voters: []uint64{1}}, nil)))
	commitOne := func() error {
		last, err := storage.LastIndex()
		check(err)
		e := &raftpb.Entry{Index: new(last + 1), Term: new(uint64(1)), Data: make([]byte, 10<<10)}
		return storage.Save(etcdraft.Update{Entries: []*raftpb.Entry{e}, HardState: &raftpb.HardState{Term: e.Term, Commit: e.Index}})
	}
	for err == nil {
		err = commitOne()
	}
	fmt.Println("full:", errors.Is(err, wal.ErrNoSpace))
	_ = storage.Close() // it returns the same error

	// Open the storage, but do not start the node yet: its next entry would fail the storage again.
	storage, err = etcdraft.Open("node", options)
	check(err)
	snap, err := storage.Snapshot()
	check(err)
	hard, _, err := storage.InitialState()
	check(err)
	applied := snap.GetMetadata().GetIndex() // load snap.Data here
	for applied < hard.GetCommit() {
		entries, err := storage.Entries(applied+1, hard.GetCommit()+1, 1<<20)
		check(err)
		applied += uint64(len(entries)) // apply them here
	}
	state := make([]byte, 100<<10)
	check(storage.CreateSnapshot(applied, nil, state))
	check(storage.Compact(applied))

	fmt.Println("next save:", commitOne())
	check(storage.Close())
	// Output:
	// full: true
	// next save: <nil>
}
