package ondisk

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition/aborts"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// Children reads the links in a marker, for an [aborts.Finder].
func (f *Files) Children(of entry.Link) ([]entry.Link, error) {
	lsn := wal.LSN(of.LSN)
	e, err := f.readEntry(lsn)
	if err == nil && (e.Kind != entry.KindMarker || e.Base != of.Offset) {
		err = f.Damaged(lsn, fmt.Errorf("%w: it has %v at offset %d, want the marker at %d", entry.ErrMalformed, e.Kind, e.Base, of.Offset))
	}
	return e.Marker().Children, err
}

func (f *Files) readEntry(lsn wal.LSN) (entry.Entry, error) {
	f.CountRead()
	data, err := f.WAL().Read(lsn, nil)
	if err != nil {
		f.writer.NoteDamage(err)
		return entry.Entry{}, storage.Translate(f.Name, err)
	}
	return f.Decode(lsn, data)
}

// Void returns the [compact.Pass].Void for the entries below an LSN. They must be stable for the roots.
//
// The pass drops aborted batches, so the runs have only committed ones. It also drops the markers of commits, except at
// its end: Kafka's consumers reach the end of a partition only by a batch. That marker and those of aborts expire like
// tombstones. Until then, a backup that has copied an aborted batch still learns its outcome.
func (f *Files) Void(
	roots aborts.Roots, children func(entry.Link) ([]entry.Link, error), before wal.LSN,
) (func(compact.Record) (bool, error), error) {
	if before <= max(f.Manifest().Tail, f.WAL().FirstLSN()) {
		return nil, nil
	}
	last, err := f.Header(before-1, new([]byte))
	if err != nil && reason.Of(err) != reason.Corrupt { // after damage, all markers stay
		return nil, err
	}
	finder := aborts.Finder{Children: children}
	finder.Use(roots)
	return func(r compact.Record) (bool, error) {
		e, err := entry.Decode(r.Data)
		if err != nil || e.Kind == entry.KindMarker {
			return e.Marker().Commit && e.Next() < last.Next(), err
		}
		_, aborted, err := finder.Find(e.Header)
		if errors.Is(err, wal.ErrTruncated) { // a trim has dropped a later marker, and so this batch too
			return true, nil
		}
		return aborted, err
	}, nil
}
