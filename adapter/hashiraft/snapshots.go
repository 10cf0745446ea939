package hashiraft

import (
	"cmp"
	"fmt"

	"github.com/hashicorp/raft"
)

// This file helps raft to go on after it has installed a snapshot. Most of it repairs a node that
// has died after it stored the snapshot, and before it deleted its entries.
//
// Open must not simply finish the deletion. If raft cannot restore the snapshot, it goes on with an
// older one and with these entries, and it may have acknowledged them. So they stay until raft
// appends right after the snapshot, which shows that it has restored it.

// checkGap returns nil if a snapshot covers the entries between last and next.
func (s *Store) checkGap(last, next uint64) error {
	snapshots, err := s.listSnapshots()
	if err != nil {
		return err
	}
	for _, snapshot := range snapshots {
		if snapshot.Index+1 == next {
			return nil
		}
	}
	return fmt.Errorf("%w: got index %d, want %d, and no snapshot fills the gap", ErrIndex, next, last+1)
}

// hideConflict looks at the entry with the index of the newest snapshot. If its term is older than
// that of the snapshot, neither it nor any later entry can ever be committed. Raft would still take
// them for the end of its log, and refuse the entries after the snapshot.
//
// A newer term proves nothing: the snapshot may be left from a Restore that failed.
func (s *Store) hideConflict() error {
	snapshot, err := s.snapshotIn(s.stored())
	if snapshot == nil {
		return err
	}
	e, _, err := s.readStored(snapshot.Index)
	if err == nil && e.Term < snapshot.Term {
		s.show(span{s.stored().first, snapshot.Index - 1})
	}
	return err
}

// continuesSnapshot reports whether the entries go on after the newest snapshot, and agree with it.
//
// If they begin right after it, the snapshot has arrived twice, and there is no term to compare.
// Then they count only if the current leader has written the last one. Other entries may conflict
// with that leader. Raft could never replace them, since it cannot read the entry before them.
func (s *Store) continuesSnapshot(entries span) (bool, error) {
	snapshot, err := s.snapshotIn(span{entries.first - 1, entries.last - 1})
	if snapshot == nil {
		return false, err
	}
	index, term := snapshot.Index, snapshot.Term
	if !entries.has(index) {
		index = entries.last
		if term, err = s.GetUint64([]byte(termKey)); err != nil {
			return false, err
		}
	}
	e, _, err := s.readStored(index)
	return e.Term == term, err
}

// standInType is no type of raft. So raft panics before it would apply a stand-in.
const standInType raft.LogType = 255

// standIn returns an entry for raft to compare terms with, or raft.ErrLogNotFound.
//
// Raft remembers its last index after it has deleted all entries. If that index is above the
// snapshot, raft takes the leader's entries only after two reads. The entry at the snapshot must
// have the leader's term. The next one must have another term, and then raft replaces it. No leader
// has the term 0.
func (s *Store) standIn(index uint64) (raft.Log, error) {
	s.mu.Lock()
	stale := s.mu.stale
	s.mu.Unlock()
	if index == 0 || index > stale {
		return raft.Log{}, raft.ErrLogNotFound
	}
	snapshot, err := s.snapshotIn(span{index - 1, min(index, stale-1)})
	if snapshot == nil {
		return raft.Log{}, cmp.Or(err, raft.ErrLogNotFound)
	}
	e := raft.Log{Index: index, Type: standInType}
	if index == snapshot.Index {
		e.Term = snapshot.Term
	}
	return e, nil
}

// snapshotIn returns the newest snapshot if its index is among the entries, or else nil.
func (s *Store) snapshotIn(entries span) (*raft.SnapshotMeta, error) {
	snapshots, err := s.listSnapshots()
	if err != nil || len(snapshots) == 0 || !entries.has(snapshots[0].Index) {
		return nil, err
	}
	return snapshots[0], nil
}

// listSnapshots returns the newest one first.
func (s *Store) listSnapshots() ([]*raft.SnapshotMeta, error) {
	if s.snapshots == nil {
		return nil, nil
	}
	snapshots, err := s.snapshots.List()
	if err != nil {
		return nil, fmt.Errorf("list the snapshots: %w", err)
	}
	return snapshots, nil
}
