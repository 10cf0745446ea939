package hashiraft

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/tidemark/tidemark/wal"
)

// IsMonotonic returns true. It tells raft that the store allows no gaps between indexes.
func (s *Store) IsMonotonic() bool { return true }

// FirstIndex returns the index of the oldest entry, or 0 if there is none.
func (s *Store) FirstIndex() (_ uint64, err error) {
	defer wrap(&err, "first index")
	shown, err := s.shown()
	if err != nil || shown.isEmpty() {
		return 0, err
	}
	return shown.first, nil
}

// LastIndex returns the index of the newest entry, or 0 if there is none.
func (s *Store) LastIndex() (_ uint64, err error) {
	defer wrap(&err, "last index")
	shown, err := s.shown()
	if err != nil || shown.isEmpty() {
		return 0, err
	}
	return shown.last, nil
}

// GetLog reads an entry into *entry, and verifies its checksum. Data and Extensions belong to the
// caller. AppendedAt is the stored instant, in the local time zone.
//
// If the store has no such entry, the error is raft.ErrLogNotFound itself. If the entry is damaged,
// it is a [wal.CorruptError], and at a bad sector a [wal.UnreadableError]. After an error, *entry is
// unchanged. For an exception after a snapshot, see Snapshots in the package comment.
func (s *Store) GetLog(index uint64, entry *raft.Log) error {
	if entry == nil {
		return fmt.Errorf("hashiraft: get entry %d: the destination is nil", index)
	}
	e, _, err := s.read(index)
	if err == raft.ErrLogNotFound {
		e, err = s.standIn(index)
	}
	switch err {
	case nil:
		*entry = e
	case raft.ErrLogNotFound: // raft compares it with ==
	default:
		err = fmt.Errorf("hashiraft: get entry %d: %w", index, err)
	}
	return err
}

func (s *Store) read(index uint64) (e raft.Log, commit uint64, err error) {
	shown, err := s.shown()
	if err != nil {
		return e, 0, err
	}
	if !shown.has(index) {
		return e, 0, raft.ErrLogNotFound
	}
	return s.readStored(index)
}

func (s *Store) readStored(index uint64) (e raft.Log, commit uint64, err error) {
	record, err := s.log.Read(wal.LSN(index), nil)
	if errors.Is(err, wal.ErrTruncated) || errors.Is(err, wal.ErrNotFound) { // deleted meanwhile
		err = raft.ErrLogNotFound
	}
	if err != nil {
		return e, 0, err
	}
	return decodeEntry(index, record)
}

// StoreLog is [Store.StoreLogs] for one entry.
func (s *Store) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

// StoreLogs appends the entries, and returns once they are durable. It copies them.
//
// Their indexes must be consecutive, and the first one must be LastIndex+1. Otherwise the error is
// [ErrIndex]. An empty store takes any first index from 1 to 1<<63. The entries may also begin
// right after a snapshot that is newer than all stored entries. Then they replace the stored
// entries.
//
// After a crash the store has all of the entries or none. If together they are larger than
// Options.Log.MaxRecordSize, it may have only the first ones. If one entry is larger, the error is
// [wal.ErrTooLarge]. The other errors are those of [wal.Log.AppendBatch].
func (s *Store) StoreLogs(entries []*raft.Log) (err error) {
	defer wrap(&err, "store entries")
	s.write.Lock()
	defer s.write.Unlock()
	shown, err := s.shown()
	if err != nil || len(entries) == 0 {
		return err
	}
	if err := s.checkIndexes(shown, entries); err != nil {
		return err
	}

	b, first := s.log.nextBatch(), entries[0].Index
	if first != shown.last+1 {
		b.TruncateAll(wal.LSN(first))
	} else if shown.last < s.stored().last {
		b.TruncateBack(wal.LSN(shown.last))
	}
	deleted := span{shown.last + 1, s.write.undelete}
	s.write.undelete = 0
	for rest := entries; len(rest) > 0; {
		isFirst := len(rest) == len(entries)
		rest = s.fill(s.log.nextBatch(), rest)
		if err := s.log.appendBatch(); err != nil {
			if !isFirst {
				s.show(span{s.stored().first, first - 1})
			}
			if deleted.isEmpty() || isFirst && s.undelete(deleted) {
				return err
			}
			return fmt.Errorf("%w; restart the node, since raft still counts the deleted entries", err)
		}
	}
	s.show(s.stored())
	return nil
}

// undelete shows a deleted suffix again, and reports whether it did. If the replacement fails, raft
// keeps its old last index, and needs these entries. But it has forgotten any change of members
// among them. It would not learn it again if they were committed after all.
func (s *Store) undelete(suffix span) bool {
	for index := suffix.first; index <= suffix.last; index++ {
		e, _, err := s.readStored(index)
		if err != nil || e.Type != raft.LogCommand && e.Type != raft.LogNoop && e.Type != raft.LogBarrier {
			return false
		}
	}
	s.show(span{s.stored().first, suffix.last})
	return true
}

func (s *Store) checkIndexes(shown span, entries []*raft.Log) error {
	for i, e := range entries {
		switch {
		case e == nil:
			return fmt.Errorf("entry %d of the slice is nil", i)
		case e.Index == 0:
			return fmt.Errorf("%w: got index 0, want 1 or higher", ErrIndex)
		case i > 0 && e.Index != entries[i-1].Index+1:
			return fmt.Errorf("%w: got index %d after %d", ErrIndex, e.Index, entries[i-1].Index)
		}
	}
	switch first := entries[0].Index; {
	case shown.isEmpty(), first == shown.last+1:
		return nil
	case first <= shown.last:
		return fmt.Errorf("%w: got index %d, want %d; delete entries before you replace them", ErrIndex, first, shown.last+1)
	default:
		return s.checkGap(shown.last, first)
	}
}

// fill adds at least one entry to b, and more while they fit. It returns the rest.
func (s *Store) fill(b batch, entries []*raft.Log) []*raft.Log {
	b.SetFirst(wal.LSN(entries[0].Index))
	head, room := make([]byte, 0, 128), s.maxBatch
	for i, e := range entries {
		head = appendHead(head[:0], e, s.write.commit)
		size := len(head) + len(e.Data)
		if room -= size; i > 0 && room < 0 {
			return entries[i:]
		}
		record := b.Extend(size)
		copy(record[copy(record, head):], e.Data)
	}
	return nil
}

// DeleteRange deletes the entries from index first to index last, both included. It ignores indexes
// that the store does not have. If entries would remain on both sides, the error is [ErrIndex].
//
// The deletion of a prefix, or of all entries, is durable when DeleteRange returns. The errors are
// those of [wal.Log.TruncateFront]. Without a [wal.Hold], both work on a full disk. A hold keeps
// entries of a prefix, but does not prevent the deletion of all.
//
// Raft deletes all entries after it has installed a snapshot, even one that the node did not need.
// If the entries continue the newest snapshot, the store keeps all of them. The node may have
// acknowledged them.
//
// Raft deletes a suffix only to replace it. So DeleteRange only hides a suffix, and the next
// StoreLogs drops it in the same step in which it appends. Close drops it too. If a crash comes
// first, the suffix is back, and raft finds the conflict again. If that StoreLogs fails, the store
// shows the suffix again. If it cannot do that safely, the error asks for a restart.
func (s *Store) DeleteRange(first, last uint64) (err error) {
	defer wrap(&err, fmt.Sprintf("delete entries %d to %d", first, last))
	s.write.Lock()
	defer s.write.Unlock()
	shown, err := s.shown()
	switch gone := (span{max(first, shown.first), min(last, shown.last)}); {
	case err != nil, gone.isEmpty():
		return err
	case gone == shown && s.write.undelete == 0:
		return s.deleteAll(shown)
	case gone.first == shown.first:
		return s.keep(span{gone.last + 1, shown.last})
	case gone.last == shown.last:
		s.write.undelete = max(s.write.undelete, shown.last)
		s.show(span{shown.first, first - 1})
		return nil
	}
	return fmt.Errorf("%w: the store has %d to %d, and would have a gap", ErrIndex, shown.first, shown.last)
}

// keep drops the entries before rest. Requires write.
func (s *Store) keep(rest span) error {
	err := s.log.TruncateFront(wal.LSN(rest.first))
	s.show(span{s.stored().first, rest.last})
	return err
}

// deleteAll requires write.
func (s *Store) deleteAll(shown span) error {
	needed, err := s.continuesSnapshot(shown)
	if err != nil || needed {
		return err
	}
	if err := s.log.dropAll(); err != nil {
		return err
	}
	s.show(s.stored())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.stale = shown.last
	return nil
}

// StageCommitIndex sets the commit index that later calls of StoreLogs store with their entries.
//
// This method and [Store.GetCommitIndex] are for the option RestoreCommittedLogs of raft 1.8.0.
// Leave that option off: with any store, a node may then start without its peers, or hang in
// NewRaft.
func (s *Store) StageCommitIndex(index uint64) (err error) {
	defer wrap(&err, "stage the commit index")
	s.write.Lock()
	defer s.write.Unlock()
	if _, err = s.shown(); err == nil {
		s.write.commit = index
	}
	return err
}

// GetCommitIndex returns the commit index that was stored with the newest entry, or 0 if there is
// none. It is never above LastIndex.
func (s *Store) GetCommitIndex() (_ uint64, err error) {
	defer wrap(&err, "get the commit index")
	s.write.Lock()
	defer s.write.Unlock()
	return s.commitIndex()
}

func (s *Store) commitIndex() (uint64, error) {
	shown, err := s.shown()
	if err != nil || shown.isEmpty() {
		return 0, err
	}
	_, commit, err := s.read(shown.last)
	return commit, err
}
