package etcdraft

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Rewind drops the entries after index, even committed ones, and sets the HardState and the
// AppState. It returns once that is durable. A crash leaves all of it or nothing.
//
// Rewind breaks the promises of raft. It is for recovery from a disaster, after a group has gone on
// without these entries. No node may use the storage meanwhile.
//
// index must be between the index of the snapshot and LastIndex(). The commit index must be between
// the index of the snapshot and index. The term must not fall, and the vote must not change within
// its term. If hard is nil, Rewind only lowers the commit index to index, if it is higher. If
// appState is nil, the AppState stays. The ConfState always stays.
//
// The errors are those of [Storage.Save].
func (s *Storage) Rewind(index uint64, hard *pb.HardState, appState []byte) error {
	defer s.maintenance.take()()
	st, err := s.settled()
	if err != nil {
		return err
	}
	if index < st.snapshot || index > st.last {
		return invalid("Rewind to %d, want %d to %d: from the snapshot to the last entry", index, st.snapshot, st.last)
	}
	term, err := s.Term(index)
	if err != nil {
		return err
	}
	st.last, st.lastTerm, st.lastTermFrom = index, term, min(st.lastTermFrom, index)
	commit := min(st.commit, index)
	if raft.IsEmptyHardState(hard) {
		hard = &pb.HardState{Term: new(st.term), Vote: new(st.vote), Commit: &commit}
	}
	st.commit, st.confSaved = st.snapshot, min(st.confSaved, index)
	var p step
	_, err = p.plan(&st, &Update{HardState: hard, AppState: appState}, s.limits)
	if err != nil {
		return err
	}
	return s.submitAndWait(func() error {
		s.mu.accepted = p.after
		s.queue(&p)
		return nil
	})
}
