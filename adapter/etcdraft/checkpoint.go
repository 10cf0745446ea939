package etcdraft

import "fmt"

// Checkpoint copies the storage to dir, where [Open] opens it: the log, and the snapshot file that
// its meta names. The storage stays in use meanwhile. The copy has every save that returned before
// the call, and ends with entry last. It is verified and durable when Checkpoint returns.
//
// If dir has an earlier checkpoint, Checkpoint brings it up to date. After an error dir has the
// earlier one, with its snapshot. The errors are those of [wal.Log.Checkpoint]. If the snapshot is
// damaged or missing, the error is [wal.ErrCorrupt].
//
// A node must not go on from a copy under its old id: it would forget votes and entries.
//
// A storage of [Groups] returns [ErrInvalid]: call [Groups.Checkpoint].
func (s *Storage) Checkpoint(dir string) (last uint64, err error) {
	if s.snapshots.group != 0 {
		return 0, invalid("Checkpoint of one group among others: call Groups.Checkpoint")
	}
	lsn, err := s.log.Checkpoint(dir)
	if err != nil {
		return 0, fmt.Errorf("etcdraft: %w", err)
	}
	return uint64(lsn), nil
}
