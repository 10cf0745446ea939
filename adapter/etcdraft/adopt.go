package etcdraft

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/wal"
)

// Adoption is the result of [Options.Adopt]. It has the state that a storage needs beside the
// records of the log.
type Adoption struct {
	// AppState becomes the value of [Storage.AppState].
	AppState []byte

	// Snapshot is required if the log starts above LSN 1. Its index is from FirstLSN-1 to LastLSN,
	// with the term of that entry. Its members become the ConfState.
	//
	// Raft needs the term of the entry before its first one. If the log starts above LSN 1, only a
	// snapshot at FirstLSN-1 has that term. With a later snapshot, the first record counts as
	// compacted. It stays in the log.
	Snapshot *pb.Snapshot
}

// adopt replaces the meta of a foreign log, and returns the new state.
func (s *Storage) adopt(log *wal.Log, describe func(*wal.Log) (Adoption, error)) (state, error) {
	a, err := describe(s.log)
	if err != nil {
		return state{}, err
	}
	st, err := s.adopted(a)
	if err == nil && st.snapshot != 0 {
		err = s.snapshots.write(a.Snapshot)
	}
	if err != nil {
		return state{}, err
	}
	var b wal.Batch
	b.SetMeta(st.encode(nil))
	_, err = log.AppendBatch(&b) // the commit point
	return st, err
}

// adopted returns the state in which all records of the log are committed entries.
func (s *Storage) adopted(a Adoption) (st state, err error) {
	firstLSN, lastLSN := s.log.Bounds()
	first, last, m := uint64(firstLSN), uint64(lastLSN), a.Snapshot.GetMetadata()
	switch st.snapshot = m.GetIndex(); {
	case st.snapshot < first-1 || st.snapshot > last:
		return st, invalid("Adopt wants a snapshot from index %d to %d, got %d", first-1, last, st.snapshot)
	case st.snapshot != 0 && len(m.GetConfState().GetVoters()) == 0:
		return st, invalid("snapshot %d has no voters", st.snapshot)
	case first > 1:
		st.compacted = min(first, st.snapshot)
	}
	u := Update{Snapshot: a.Snapshot, AppState: a.AppState}
	if st.conf, st.app, err = u.values(&st); err != nil {
		return st, err
	}

	terms := map[uint64]uint64{first - 1: m.GetTerm()}
	terms[0] = 0
	for _, index := range []uint64{st.compacted, st.snapshot, last} {
		if index >= first {
			entries, err := s.read(index, index+1, 0)
			if err != nil {
				return st, err
			}
			terms[index] = entries[0].GetTerm()
		}
	}
	if want := terms[st.snapshot]; m.GetTerm() != want {
		return st, invalid("snapshot %d has term %d, but its entry has term %d", st.snapshot, m.GetTerm(), want)
	}
	st.compactedTerm, st.term, st.commit = terms[st.compacted], terms[last], last
	st.last, st.lastTerm, st.lastTermFrom = last, terms[last], last
	if st.compactedTerm == st.lastTerm {
		st.lastTermFrom = st.compacted
	}
	return st, nil
}
