package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"sync"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/adapter/etcdraft"
)

// command is the data of an entry, as JSON.
type command struct {
	ID     string // of the request
	Key    string
	Value  []byte `json:",omitempty"`
	Delete bool   `json:",omitempty"`
}

// store is the state machine. Any goroutine may call get. The rest is for the raft loop.
type store struct {
	storage *etcdraft.Storage
	every   uint64     // entries between snapshots
	applied uint64     // the index of the last entry in values
	term    uint64     // the term of that entry
	saved   uint64     // the index of the newest snapshot, which may be under way
	saving  chan error // gets the result of the snapshot that is under way; nil: there is none

	mu     sync.RWMutex
	values map[string][]byte // the bytes of a value never change
}

// loadStore returns the store as of the snapshot. Raft delivers the later entries again.
func loadStore(storage *etcdraft.Storage, every uint64) (*store, error) {
	snap, err := storage.Snapshot()
	if err != nil {
		return nil, err
	}
	s := &store{storage: storage, every: every, values: map[string][]byte{}}
	return s, s.restore(snap)
}

func (s *store) get(key string) (value []byte, found bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	value, found = s.values[key]
	return value, found
}

// apply applies e, and returns the id of its request.
func (s *store) apply(e *pb.Entry) (id string, err error) {
	s.applied, s.term = e.GetIndex(), e.GetTerm()
	if len(e.GetData()) == 0 { // the first entry of a leader
		return "", nil
	}
	var c command
	if err := json.Unmarshal(e.GetData(), &c); err != nil {
		return "", fmt.Errorf("entry %d: %w", e.GetIndex(), err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.Delete {
		delete(s.values, c.Key)
	} else {
		s.values[c.Key] = c.Value
	}
	return c.ID, nil
}

// restore replaces all values by those of snap. If snap is empty or nil, it does nothing.
func (s *store) restore(snap *pb.Snapshot) error {
	if raft.IsEmptySnap(snap) {
		return nil
	}
	index, values := snap.GetMetadata().GetIndex(), map[string][]byte{}
	if err := json.Unmarshal(snap.GetData(), &values); err != nil {
		return fmt.Errorf("snapshot %d: %w", index, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values, s.applied, s.saved, s.term = values, index, index, snap.GetMetadata().GetTerm()
	fmt.Println("loaded snapshot", index)
	return nil
}

// saveIfDue begins a snapshot in the background.
func (s *store) saveIfDue() {
	if s.saving != nil || s.applied-s.saved < s.every {
		return
	}
	index, values, result := s.applied, maps.Clone(s.values), make(chan error, 1)
	s.saved, s.saving = index, result
	go func() { result <- s.save(index, values) }()
}

func (s *store) save(index uint64, values map[string][]byte) error {
	data, err := json.Marshal(values)
	if err == nil {
		err = s.storage.CreateSnapshot(index, nil, data)
	}
	if err == nil {
		err = s.storage.Compact(index - s.every) // a follower that lags a little needs no snapshot
	}
	if errors.Is(err, raft.ErrSnapOutOfDate) || errors.Is(err, raft.ErrCompacted) {
		return nil // the storage is that far already, for example after a snapshot of the leader
	}
	return err
}
