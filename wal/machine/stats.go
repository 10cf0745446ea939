package machine

import "github.com/tidemark/tidemark/wal"

// Stats has the current state of a machine, and counters since Open. A follower sets only Applied.
// [wal.Log.Stats] of [Machine.Log] has the size of the log, and its syncs.
type Stats struct {
	Applied wal.LSN // the state has all records up to this one
	Saved   wal.LSN // the last save has all records up to this one; for a Store, the last one that the machine has asked for

	// Unsaved is the number of bytes that the next start must replay or skip: the records since the last save, and
	// the chunks of failed saves. If it keeps growing, saves fail or cannot keep up. See Options.MaxUnsaved.
	Unsaved int64

	SnapshotBytes int64 // of the last snapshot, before compression
	Reserved      int64 // bytes in the file RESERVE, which the machines of a set share

	Saving      bool   // a save runs, or waits for another
	Saves       uint64 // that have succeeded
	FailedSaves uint64
	SaveErr     error // why the last save has failed, or nil
}

// Stats returns the state and the counters as they are now. It does no I/O and waits for none. It works after Close too.
func (m *Machine[S, R]) Stats() Stats {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.opts.Log.ReadOnly {
		return Stats{Applied: m.mu.applied}
	}
	return Stats{
		Applied:       m.mu.applied,
		Saved:         m.mu.root.Covered,
		Unsaved:       m.backlog(),
		SnapshotBytes: m.mu.root.Size,
		Reserved:      m.disk.reserve.Size(),
		Saving:        m.mu.saving,
		Saves:         m.mu.saves,
		FailedSaves:   m.mu.failures,
		SaveErr:       m.mu.saveErr,
	}
}

// backlog returns Stats.Unsaved. Requires mu.
func (m *core) backlog() int64 { return m.mu.unsaved + m.mu.wasted + m.underWay() }
