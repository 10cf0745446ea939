package ondisk

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/committed"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// LoadCheckpoint returns the saved state, or the empty one if there is no usable checkpoint.
func (f *Files) LoadCheckpoint() (committed.State, error) {
	saved, err := ReadCheckpoint(f.dir, f.Location)
	if _, transient := errors.AsType[*fs.PathError](err); transient {
		// The file may be good. If we went on, the next checkpoint would replace it.
		return saved, reason.New(reason.Failed, "%s: %w; if that persists, remove the file", f.Name, err)
	} else if err != nil {
		f.Logger.Warn("the checkpoint is unusable; reading all entries instead", "error", err)
	}
	if saved.LSN == 0 {
		return saved, nil
	}
	// The last process may have died before it synced the checkpoint's name.
	return saved, storage.Translate(f.Name, f.dir.SyncDir(f.Dir))
}

// ReadCheckpoint returns the saved state. If there is no checkpoint, or after an error, it returns the empty state.
func ReadCheckpoint(from *storage.Dir, at storage.Location) (committed.State, error) {
	data, err := from.Read(at.CheckpointFile())
	if errors.Is(err, fs.ErrNotExist) {
		return committed.Empty(), nil
	} else if err != nil {
		return committed.Empty(), err
	}
	s, err := committed.DecodeCheckpoint(data, at.Owner)
	if err != nil {
		return committed.Empty(), fmt.Errorf("%s: %w", at.CheckpointFile(), err)
	}
	return s, nil
}

// ReplayCost estimates the work to replay an entry of size bytes. Small entries cost more than their bytes.
func ReplayCost(size int) int64 { return int64(size) + 256 }

// Replay opens the runs of a single server's partition. It builds the committed state from the saved
// state s and the entries after it. cost is the sum of their [ReplayCost].
func (f *Files) Replay(s committed.State) (_ committed.State, cost int64, err error) {
	if err := f.OpenRuns(f.dir.OwnerOf(f.Location, f.WAL().Meta(), f.WAL().LastLSN())); err != nil {
		return s, 0, err
	}
	first, last := f.WAL().Bounds()
	if first > last && last > 0 {
		return s, 0, f.NoEntries()
	}
	if s.LSN >= first {
		if h, err := f.Header(s.LSN, new([]byte)); err == nil && committed.After(s.LSN, h) != s.Position {
			f.Logger.Warn("the checkpoint is of another copy of the log; reading all entries instead")
			s = committed.Empty()
		}
	} else if s.LSN+1 < first { // a trim could not write its checkpoint
		s = committed.Empty()
	}
	m := f.Manifest()
	start := max(s.Start, m.Start) // as far as trims have recorded it
	for record, err := range f.WAL().Records(max(s.LSN+1, first)) {
		if err != nil {
			return s, 0, storage.Translate(f.Name, err)
		}
		f.CountRead()
		e, err := s.Follow(f.Location, record)
		if err != nil {
			return s, 0, err
		}
		start = max(start, e.Start())
		cost += ReplayCost(len(record.Data))
	}
	// A trim on a full disk may have dropped entries, and then crashed before its own entry.
	if first > 1 && first <= s.LSN {
		if h, err := f.Header(first, new([]byte)); err == nil {
			s.Start = max(s.Start, h.Base)
		}
	}
	if len(m.Runs) > 0 { // they have the entries before the tail
		s.Start = start
	}
	s.Start = max(s.Start, start)
	return s, cost, nil
}

// Adopt checks the files of a single server's partition, before a raft group takes them over. It returns
// the snapshot before the first entry, or nil if none is trimmed.
func Adopt(dir *storage.Dir, at storage.Location, log *wal.Log, saved committed.State) ([]byte, error) {
	f := NewDirect(dir, at, log)
	s, _, err := f.Replay(saved)
	first := log.FirstLSN()
	f.CloseRuns()
	if err != nil || first <= 1 {
		return nil, err
	}
	h, err := f.Header(first, new([]byte))
	return s.SnapshotAt(committed.Before(first, h)), err
}
