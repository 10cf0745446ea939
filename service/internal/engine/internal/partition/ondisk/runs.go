package ondisk

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/wal"
)

// Runs returns nil before the first compaction.
func (f *Files) Runs() *compact.Log { return f.runs.Load() }

// Manifest says which offsets are in runs. It is zero if the partition was never compacted.
func (f *Files) Manifest() compact.Manifest {
	if runs := f.runs.Load(); runs != nil {
		return runs.Manifest()
	}
	return compact.Manifest{}
}

// OpenRuns checks the owner of the write-ahead log, and opens the runs if it has any.
func (f *Files) OpenRuns(owner string) error {
	if owner != f.Owner+storage.WithRuns {
		if err := f.CheckOwner(owner); err != nil {
			return err
		}
		return f.CheckNoRuns(f.dir.Manifest(f.RunsDir()))
	}
	options := compact.Options{Owner: f.Owner, Truncate: f.writer.TruncateFront}
	runs, err := f.dir.OpenRuns(f.RunsDir(), f.WAL(), entryFormat{}, options)
	if errors.Is(err, wal.ErrCorrupt) {
		err = fmt.Errorf("%w; run tidemark verify", err)
	}
	f.runs.Store(runs)
	return storage.Translate(f.Name, err)
}

// BeginRuns prepares a partition for its first compaction. The caller holds Maintenance.
//
// It creates the manifest, and then notes in the write-ahead log that the partition has runs. No entry
// moves before that. So OpenRuns can tell missing runs from a partition that never had any.
func (f *Files) BeginRuns() error {
	if f.runs.Load() != nil {
		return nil
	}
	// Trims have not kept the manifest of an earlier attempt up to date.
	if err := f.dir.Remove(f.RunsDir()); err != nil {
		return err
	}
	options := compact.Options{Owner: f.Owner, Adopt: true, Truncate: f.writer.TruncateFront}
	runs, err := f.dir.OpenRuns(f.RunsDir(), f.WAL(), entryFormat{}, options)
	if err != nil {
		return err
	}
	if err := f.writer.SetOwner(f.Owner + storage.WithRuns); err != nil { // the commit point
		runs.Close()
		return err
	}
	f.runs.Store(runs)
	return nil
}

// ScanRuns is Scan for the runs alone.
func (f *Files) ScanRuns() error {
	if runs := f.runs.Load(); runs != nil {
		for _, err := range runs.Clean(0) {
			if err != nil {
				return storage.Translate(f.Name, err)
			}
		}
	}
	return nil
}

// CloseRuns closes the runs, if there are any.
func (f *Files) CloseRuns() {
	if runs := f.runs.Load(); runs != nil {
		runs.Close()
	}
}
