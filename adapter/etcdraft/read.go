package etcdraft

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/wal"
)

// Raft compares its own errors with ==, so this package never wraps them.

// InitialState waits for all earlier updates, and returns the HardState and the ConfState. Both are
// empty in a new storage, and belong to the caller. The ConfState is the last one that Save or
// CreateSnapshot has stored. If a save has failed, InitialState returns that error.
func (s *Storage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	st, err := s.settled()
	if err != nil {
		return nil, nil, err
	}
	members, err := decodeConf(st.conf)
	if err != nil {
		return nil, nil, err
	}
	return &pb.HardState{Term: new(st.term), Vote: new(st.vote), Commit: new(st.commit)}, members, nil
}

// AppState returns a copy of the newest durable [Update.AppState]. It is empty if there is none.
func (s *Storage) AppState() ([]byte, error) {
	st, err := s.durable()
	return bytes.Clone(st.app), err
}

// FirstIndex returns the index of the oldest entry. If there is none, it returns LastIndex()+1.
//
// While [Appender.Append] waits for the disk, FirstIndex waits too, and returns the same error.
func (s *Storage) FirstIndex() (uint64, error) {
	if p := s.campaign.Load(); p != nil {
		if err := p.Wait(context.Background()); err != nil {
			return 0, err
		}
	}
	st, err := s.durable()
	return st.compacted + 1, err
}

// LastIndex returns the index of the newest durable entry, even if that is compacted. It is 0 in a
// new storage.
func (s *Storage) LastIndex() (uint64, error) {
	st, err := s.durable()
	return st.last, err
}

// Term returns the term of the entry with that index, from FirstIndex()-1 to LastIndex(). It reads
// the log only for entries of an earlier term than the last. The errors are those of Entries.
func (s *Storage) Term(index uint64) (uint64, error) {
	st, err := s.durable()
	switch {
	case err != nil:
		return 0, err
	case index == st.compacted:
		return st.compactedTerm, nil
	case index < st.compacted:
		return 0, raft.ErrCompacted
	case index > st.last:
		return 0, raft.ErrUnavailable
	case index >= st.lastTermFrom:
		return st.lastTerm, nil
	}
	entries, err := s.read(index, index+1, 0)
	if err == nil {
		return entries[0].GetTerm(), nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, st := range []*state{&s.mu.durable, &s.mu.accepted} {
		if err == raft.ErrCompacted && index == st.compacted { // a Compact was faster than the read
			return st.compactedTerm, nil
		}
	}
	return 0, err
}

// Entries returns the entries from lo to hi-1, which belong to the caller. It stops before they
// exceed maxSize bytes as protocol buffers. It returns the first entry whatever its size.
//
// The error is raft.ErrCompacted if lo is below FirstIndex(), and raft.ErrUnavailable if hi-1 is
// above LastIndex(). Other errors wrap those of [wal.Log.Read], such as [wal.ErrCorrupt] and
// [wal.ErrUnreadable].
func (s *Storage) Entries(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	st, err := s.durable()
	switch {
	case err != nil:
		return nil, err
	case lo > hi:
		return nil, invalid("wrong order: Entries from %d to %d", lo, hi)
	case lo <= st.compacted:
		return nil, raft.ErrCompacted
	case hi > st.last+1:
		return nil, raft.ErrUnavailable
	case lo == hi:
		return nil, nil
	}
	return s.read(lo, hi, maxSize)
}

// read reads at least one entry from the log, which may change meanwhile. Raft itself never asks
// for an entry that a pending update replaces: it has the new entry, or the snapshot, in memory.
func (s *Storage) read(lo, hi, maxSize uint64) ([]*pb.Entry, error) {
	entries := make([]*pb.Entry, 0, min(hi-lo, 256))
	var size uint64
	for r, err := range s.home.Records(wal.LSN(lo)) {
		index := lo + uint64(len(entries))
		switch {
		case err == nil:
		case errors.Is(err, wal.ErrRewound):
			return s.read(lo, hi, maxSize)
		case errors.Is(err, wal.ErrTruncated):
			return nil, raft.ErrCompacted
		case errors.Is(err, wal.ErrNotFound):
			return nil, raft.ErrUnavailable
		default:
			return nil, fmt.Errorf("etcdraft: read entry %d: %w", index, err)
		}
		e, err := s.decode(r)
		if err != nil {
			return nil, err
		}
		if size += uint64(proto.Size(e)); size > maxSize && index > lo {
			return entries, nil
		}
		if entries = append(entries, e); index+1 == hi || size >= maxSize {
			return entries, nil
		}
	}
	return nil, raft.ErrUnavailable
}

// durable returns the state that readers see.
func (s *Storage) durable() (state, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return state{}, errClosed
	}
	return s.mu.durable, nil
}

// settled waits for all earlier updates, and returns the state after them.
func (s *Storage) settled() (st state, err error) {
	err = s.submitAndWait(func() error {
		st = s.mu.accepted
		return nil
	})
	return st, err
}

func decodeConf(conf []byte) (*pb.ConfState, error) {
	members := new(pb.ConfState)
	if err := proto.Unmarshal(conf, members); err != nil {
		return nil, fmt.Errorf("etcdraft: %w: the ConfState in the meta: %w", wal.ErrCorrupt, err)
	}
	return pb.EnsureConfState(members), nil
}
