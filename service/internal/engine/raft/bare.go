package raft

import (
	"fmt"
	"slices"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/wal"
)

// maxBareEntries bounds a bareState, which each write repeats. Each election adds an entry.
const maxBareEntries = 64

// bareState is all that a replica stores while it has no snapshot, and only raft's own entries. It never changes.
//
// It is encoded as a raftpb.Message with the fields Term, Vote, Commit and Entries. Context has the pb.ReplicaState.
type bareState struct {
	term, vote, commit uint64
	entries            []*raftpb.Entry // from index 1, in their stored form
	app                []byte
}

func decodeBare(data []byte) (*bareState, error) {
	m := new(raftpb.Message)
	if proto.Unmarshal(data, m) != nil || m.GetCommit() > uint64(len(m.Entries)) {
		return nil, fmt.Errorf("%w: the state of a replica without files is malformed", wal.ErrCorrupt)
	}
	return &bareState{m.GetTerm(), m.GetVote(), m.GetCommit(), m.Entries, m.Context}, nil
}

func (s *bareState) encode() []byte {
	m := &raftpb.Message{Term: &s.term, Vote: &s.vote, Commit: &s.commit, Entries: s.entries, Context: s.app}
	data, _ := proto.Marshal(m) // it has only numbers and bytes
	return data
}

// after returns the state after u, or nil if u needs files.
func (s *bareState) after(u etcdraft.Update) *bareState {
	if u.Snapshot != nil || slices.ContainsFunc(u.Entries, needsFiles) {
		return nil
	}
	next := *s
	if len(u.Entries) > 0 {
		kept := u.Entries[0].GetIndex() - 1
		if kept < s.commit || kept > s.last() { // the files refuse that
			return nil
		}
		next.entries = slices.Concat(s.entries[:kept], u.Entries)
	}
	if !etcd.IsEmptyHardState(u.HardState) {
		next.term = u.HardState.GetTerm()
		next.vote = u.HardState.GetVote()
		next.commit = u.HardState.GetCommit()
	}
	if u.AppState != nil {
		next.app = u.AppState
	}
	return &next
}

func needsFiles(stored *raftpb.Entry) bool {
	e, err := entry.Decode(stored.GetData())
	return err != nil || !isRaftsOwnKind(e.Kind) || stored.GetIndex() > maxBareEntries
}

// whole returns the update that gives an empty storage this state.
func (s *bareState) whole() etcdraft.Update {
	hard := &raftpb.HardState{Term: new(s.term), Vote: new(s.vote), Commit: new(s.commit)}
	return etcdraft.Update{HardState: hard, Entries: s.entries, AppState: s.app}
}

func (s *bareState) last() uint64 { return uint64(len(s.entries)) }

// The other methods are those of etcd.Storage.

func (s *bareState) FirstIndex() (uint64, error)         { return 1, nil }
func (s *bareState) LastIndex() (uint64, error)          { return s.last(), nil }
func (s *bareState) Snapshot() (*raftpb.Snapshot, error) { return raftpb.EnsureSnapshot(nil), nil }

func (s *bareState) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	return s.whole().HardState, raftpb.EnsureConfState(nil), nil
}

func (s *bareState) Term(index uint64) (uint64, error) {
	switch {
	case index == 0:
		return 0, nil
	case index > s.last():
		return 0, etcd.ErrUnavailable
	}
	return s.entries[index-1].GetTerm(), nil
}

func (s *bareState) Entries(lo, hi, maxSize uint64) (entries []*raftpb.Entry, _ error) {
	switch {
	case lo == 0:
		return nil, etcd.ErrCompacted
	case hi > s.last()+1:
		return nil, etcd.ErrUnavailable
	}
	var size uint64
	for index := lo; index < hi; index++ {
		e, err := format{}.Entry(index, s.entries[index-1].GetData())
		if err != nil {
			return nil, fmt.Errorf("%w: entry %d: %w", wal.ErrCorrupt, index, err)
		}
		size += uint64(proto.Size(e))
		if size > maxSize && index > lo {
			break
		}
		entries = append(entries, e)
	}
	return entries, nil
}
