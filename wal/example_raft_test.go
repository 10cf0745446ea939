package wal_test

import (
	"encoding/json"
	"fmt"
	"log"

	"github.com/tidemark/tidemark/wal"
)

// raftState is what a raft node must remember besides its entries. It is the meta of the log.
type raftState struct {
	Term, Vote, Commit          uint64
	SnapshotIndex, SnapshotTerm uint64 // of the newest installed snapshot
}

type raftEntry struct {
	Index, Term uint64
	Data        string
}

// raftStorage stores the entries of a raft node. The index of an entry is its LSN.
type raftStorage struct {
	log   *wal.Log
	state raftState
	batch wal.Batch
}

// openRaft returns the storage as the last save or install has left it.
func openRaft(dir string, opts wal.Options) (*raftStorage, error) {
	l, err := wal.Open(dir, &opts)
	if err != nil {
		return nil, err
	}
	s := &raftStorage{log: l}
	if meta := l.Meta(); meta != nil {
		err = json.Unmarshal(meta, &s.state)
	}
	return s, err
}

// save stores term, vote and new entries in one step. The node may answer its peers when save returns.
func (s *raftStorage) save(term, vote uint64, entries ...raftEntry) error {
	s.batch.Reset()
	if len(entries) > 0 {
		first := wal.LSN(entries[0].Index)
		s.batch.TruncateBack(first - 1) // drops the entries that these replace, if there are any
		s.batch.SetFirst(first)         // fails if an entry before these is missing
	}
	for _, e := range entries {
		data, err := json.Marshal(e)
		if err != nil {
			return err
		}
		s.batch.Add(data)
	}
	state := s.state
	state.Term, state.Vote = term, vote
	return s.append(state)
}

// install replaces all entries by a snapshot that another node has sent. The data of the snapshot must
// already be durable in a file of its own.
func (s *raftStorage) install(index, term uint64) error {
	s.batch.Reset()
	s.batch.TruncateAll(wal.LSN(index) + 1)
	state := s.state
	state.Commit, state.SnapshotIndex, state.SnapshotTerm = index, index, term
	return s.append(state)
}

// append appends the batch, with state as its meta.
func (s *raftStorage) append(state raftState) error {
	meta, err := json.Marshal(state)
	if err != nil {
		return err
	}
	s.batch.SetMeta(meta)
	if _, err = s.log.AppendBatch(&s.batch); err == nil {
		s.state = state
	}
	return err
}

// setCommit stores the commit index without a wait. Raft may forget it in a crash, so it needs no sync of
// its own: the next one covers it, after Options.SyncEvery at the latest. With a SyncEvery of one second,
// a quiet node syncs less often.
func (s *raftStorage) setCommit(index uint64) error {
	s.state.Commit = index
	meta, err := json.Marshal(s.state)
	if err != nil {
		return err
	}
	s.batch.Reset()
	s.batch.SetMeta(meta)
	_, err = s.log.AppendBatchAsync(&s.batch)
	return err
}

// A raft node stores entries, term and vote in one batch. After a crash it has all of them or none. A
// batch also replaces entries that conflict with those of a new leader, and installs a snapshot.
func Example_raft() {
	fs := wal.NewMemFS() // or nil: the operating system
	s, err := openRaft("raft", wal.Options{FS: fs})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(s.save(1, 1, raftEntry{1, 1, "a"}, raftEntry{2, 1, "b"}, raftEntry{3, 1, "c"}))
	fmt.Println(s.save(2, 3, raftEntry{2, 2, "B"}), "last:", s.log.LastLSN()) // replaces b and c
	fmt.Println(s.install(100, 2))
	fmt.Println(s.save(2, 3, raftEntry{101, 2, "d"}), s.setCommit(101))
	if err := s.log.Close(); err != nil {
		log.Fatal(err)
	}

	s, err = openRaft("raft", wal.Options{FS: fs})
	if err != nil {
		log.Fatal(err)
	}
	defer s.log.Close()
	fmt.Printf("%+v\n", s.state)
	for r, err := range s.log.Records(s.log.FirstLSN()) {
		fmt.Println(r.LSN, string(r.Data), err)
	}
	// Output:
	// <nil>
	// <nil> last: 2
	// <nil>
	// <nil> <nil>
	// {Term:2 Vote:3 Commit:101 SnapshotIndex:100 SnapshotTerm:2}
	// 101 {"Index":101,"Term":2,"Data":"d"} <nil>
}
