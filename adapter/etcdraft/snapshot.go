package etcdraft

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/wal"
)

// Snapshot reads the newest snapshot from its file, and verifies it. The result belongs to the
// caller. If there is no snapshot, the result is an empty one with index 0.
//
// If the file is damaged or missing, the error is [wal.ErrCorrupt]. If the codec does not fit it, the
// error is [wal.ErrKey] or [wal.ErrCodec]. If it cannot be read for another reason, the error is
// raft.ErrSnapshotTemporarilyUnavailable, and raft tries again later. Options.Log.Logger, or else
// slog.Default, then gets the cause and the remedy.
func (s *Storage) Snapshot() (*pb.Snapshot, error) {
	st, err := s.durable()
	if err != nil {
		return nil, err
	}
	if st.snapshot == 0 {
		return pb.EnsureSnapshot(nil), nil
	}
	if st.file() == 0 {
		return decodeBare(st.bare)
	}
	snap, err := s.snapshots.read(st.snapshot)
	switch now, _ := s.durable(); {
	case err == nil:
		s.unread.Store(0)
		return snap, nil
	case now.snapshot != st.snapshot: // a newer one has replaced the file
		return s.Snapshot()
	case errors.Is(err, wal.ErrCorrupt), errors.Is(err, wal.ErrKey), errors.Is(err, wal.ErrCodec):
		return nil, fmt.Errorf("etcdraft: %w", err)
	}
	if told := s.unread.Swap(st.snapshot); told != st.snapshot { // raft asks at each heartbeat
		s.logger.Error("etcdraft: the snapshot cannot be read", "err", err)
	}
	return nil, raft.ErrSnapshotTemporarilyUnavailable
}

// CreateSnapshot stores data as the state of the application after the entry with that index, and
// removes the previous snapshot. It returns once the snapshot and the commit index are durable. It
// drops no entries: see [Storage.Compact]. Saves go on meanwhile. The storage keeps no reference to
// data.
//
// members is the result of the last ApplyConfChange up to index. It replaces the stored ConfState.
// If [Update.ConfState] was saved at a commit index above index, the stored ConfState stays. If the
// members have never changed, pass nil to use the stored ConfState. A node ignores a snapshot that
// does not list it, so create a snapshot after you add a member.
//
// The errors are those of [Storage.Save], and these, after which the storage goes on:
//   - raft.ErrSnapOutOfDate: the storage has a snapshot at that index or a later one. That is
//     normal if the leader has just sent one.
//   - [ErrInvalid]: index is above the commit index of the last Save or SaveAsync, or the snapshot
//     would have no voters.
//   - An error of the file system, such as syscall.ENOSPC, from the snapshot file.
func (s *Storage) CreateSnapshot(index uint64, members *pb.ConfState, data []byte) error {
	defer s.maintenance.take()()
	conf, err := encodeConf(members)
	if err != nil {
		return err
	}
	metadata, err := s.describe(index, members)
	if err != nil {
		return err
	}
	// The writer may install a snapshot meanwhile. That one is above the commit index, so its file
	// has another name.
	snap, unnamed := &pb.Snapshot{Metadata: metadata, Data: data}, uint64(0)
	inMeta := bare(s.snapshots.group, snap)
	if inMeta == nil {
		if err := s.snapshots.write(snap); err != nil {
			return fmt.Errorf("etcdraft: create snapshot %d: %w", index, err)
		}
		unnamed = index
	}
	var old uint64
	err = s.upkeep(func(st *state) error {
		if index <= st.snapshot {
			return raft.ErrSnapOutOfDate
		}
		old, unnamed = st.file(), 0 // after a failed write, the meta may name either file
		st.snapshot, st.bare = index, inMeta
		if members != nil && index >= st.confSaved {
			st.conf = conf
		}
		return nil
	})
	if s.snapshots.remove(unnamed); err == nil {
		s.home.retire(s.snapshots, old)
	}
	return err
}

// describe returns the metadata for a new snapshot at index.
func (s *Storage) describe(index uint64, members *pb.ConfState) (*pb.SnapshotMetadata, error) {
	st, err := s.settled()
	switch {
	case err != nil:
		return nil, err
	case index <= st.snapshot:
		return nil, raft.ErrSnapOutOfDate
	case index > st.commit:
		return nil, invalid("wrong order: snapshot %d is above the commit index, %d: "+
			"save the HardState first", index, st.commit)
	case members == nil:
		if members, err = decodeConf(st.conf); err != nil {
			return nil, err
		}
	}
	if len(members.GetVoters()) == 0 {
		return nil, invalid("snapshot %d has no voters: pass the result of ApplyConfChange", index)
	}
	term, err := s.Term(index)
	if err == raft.ErrCompacted {
		err = raft.ErrSnapOutOfDate
	}
	return &pb.SnapshotMetadata{Index: &index, Term: &term, ConfState: members}, err
}

// Compact drops the entries up to and including index, and returns once that is durable. A follower
// that needs them gets the snapshot instead. The log frees their space in whole segments.
//
// Raft must know that the entry at index is applied: see Snapshots in the package comment.
//
// If the disk is full, open the storage again and call Compact before you start the node. Compact
// then frees the space of the entries before it needs space for its own write. If the snapshot is
// too old, first apply the committed entries and call CreateSnapshot. That takes the space of
// Options.Log.KeepFree. The example shows all steps.
//
// The errors are those of [Storage.Save], and:
//   - raft.ErrCompacted: the storage has dropped these entries already.
//   - [ErrInvalid]: index is above that of the snapshot. If the application makes its snapshots on
//     demand, call CreateSnapshot without data first.
//   - An error of [wal.Log.TruncateFront].
func (s *Storage) Compact(index uint64) error {
	defer s.maintenance.take()()
	if err := s.Sync(); err != nil {
		return err
	}
	st, err := s.durable()
	if err != nil {
		return err
	}
	if index > st.snapshot {
		return invalid("wrong order: Compact to %d is above the snapshot, %d: "+
			"call CreateSnapshot first", index, st.snapshot)
	}
	term, err := s.Term(index)
	if err != nil {
		return err
	}
	// At first the log keeps the entry at index. After a crash, Open reads its term from there.
	if err := s.home.dropBelow(wal.LSN(index)); err != nil {
		return fmt.Errorf("etcdraft: compact to %d: %w", index, err)
	}
	err = s.upkeep(func(st *state) error {
		if index <= st.compacted {
			return raft.ErrCompacted
		}
		st.compacted, st.compactedTerm = index, term
		return nil
	})
	if err != nil {
		return err
	}
	// Now the meta has that term. The entry may be all that keeps a segment.
	if err := s.home.dropBelow(wal.LSN(index + 1)); err != nil {
		return fmt.Errorf("etcdraft: compact to %d: %w", index, err)
	}
	return nil
}
