// Package ondisk has the files of one partition: its write-ahead log, its checkpoint, and the runs with
// the records that compaction has kept. It reads them, and rebuilds the committed state from them.
// It knows nothing of leaders or of appends under way.
package ondisk

import (
	"cmp"
	"errors"
	"iter"
	"log/slog"
	"slices"
	"sync/atomic"

	"github.com/tidemark/tidemark/service/compact"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/gate"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// Files are the write-ahead log, the runs and the checkpoint of a partition.
type Files struct {
	// These are set before the partition is shared, and then only read.
	storage.Location
	standIn *wal.Log // see BeginWithoutWAL
	Logger  *slog.Logger
	dir     *storage.Dir
	writer  Writer

	Maintenance gate.Mutex // is held during a checkpoint and a truncation

	log   atomic.Pointer[wal.Log]     // nil before SetWAL
	runs  atomic.Pointer[compact.Log] // nil before the first compaction; set under Maintenance
	reads atomic.Uint64               // entries read

	salvaged salvaged
}

// A Writer changes the write-ahead log of a partition, except for its appends.
type Writer interface {
	Sync() error // after it, no crash takes back a commit
	TruncateFront(first wal.LSN) error
	SetOwner(string) error
	NoteDamage(error) // gets the errors of reads
}

// Direct is the Writer of a write-ahead log that no raft group owns.
type Direct struct{ Of *Files }

func (d Direct) Sync() error                       { return nil }
func (d Direct) TruncateFront(first wal.LSN) error { return d.Of.WAL().TruncateFront(first) }
func (d Direct) SetOwner(owner string) error       { return storage.SetOwner(d.Of.WAL(), owner) }
func (d Direct) NoteDamage(error)                  {} // the other records stay readable

// New opens nothing. The caller opens the write-ahead log, and calls SetWAL.
func New(dir *storage.Dir, at storage.Location, w Writer) *Files {
	return &Files{Location: at, Logger: dir.Logger.With("partition", at.Name), dir: dir, writer: w, Maintenance: gate.New()}
}

// NewDirect is New for an open write-ahead log that takes no appends meanwhile.
func NewDirect(dir *storage.Dir, at storage.Location, log *wal.Log) *Files {
	f := New(dir, at, nil)
	f.SetWAL(log)
	f.writer = Direct{Of: f}
	return f
}

// WAL returns the write-ahead log.
func (f *Files) WAL() *wal.Log { return cmp.Or(f.log.Load(), f.standIn) }

func (f *Files) SetWAL(log *wal.Log) { f.log.Store(log) }
func (f *Files) HasWAL() bool        { return f.log.Load() != nil }

// BeginWithoutWAL is for a partition without files. Until SetWAL, readers find an empty read-only log.
func (f *Files) BeginWithoutWAL() (err error) {
	f.standIn, err = f.dir.EmptyLog()
	return err
}

// CloseWAL closes the write-ahead log, if the partition has one.
func (f *Files) CloseWAL() error {
	if !f.HasWAL() {
		return nil
	}
	return f.WAL().Close()
}

// CountRead counts an entry that the caller has read from the write-ahead log or the runs.
func (f *Files) CountRead() { f.reads.Add(1) }

// Reads returns the number of entries read.
func (f *Files) Reads() uint64 { return f.reads.Load() }

// Header reads the header of entry lsn, through a buffer that the caller may reuse.
func (f *Files) Header(lsn wal.LSN, buffer *[]byte) (entry.Header, error) {
	f.CountRead()
	var err error
	*buffer, err = f.WAL().Read(lsn, (*buffer)[:0])
	if err != nil {
		f.writer.NoteDamage(err)
		return entry.Header{}, storage.Translate(f.Name, err)
	}
	e, err := f.Decode(lsn, *buffer)
	return e.Header, err
}

// Scan reads all entries, and returns the first error.
func (f *Files) Scan() error {
	for _, err := range f.WAL().Records(f.WAL().FirstLSN()) {
		if err != nil {
			return storage.Translate(f.Name, err)
		}
	}
	return f.ScanRuns()
}

// RecordsAfter yields the batches and markers after the entry with that index. The last ones may never have been acknowledged.
func (f *Files) RecordsAfter(index uint64) iter.Seq2[entry.Entry, error] {
	return func(yield func(entry.Entry, error) bool) {
		if !f.HasWAL() {
			return
		}
		from := max(wal.LSN(index+1), f.Manifest().Tail, f.WAL().FirstLSN())
		if runs := f.runs.Load(); runs != nil && from > wal.LSN(index+1) {
			// The offsets of the compacted entries are unknown, so save all records of the runs.
			for r, err := range runs.Clean(0) {
				e, malformed := Stretched(r)
				if !yield(e, cmp.Or(err, malformed)) {
					return
				}
			}
		}
		for record, err := range f.WAL().Records(from) {
			e, malformed := f.Decode(record.LSN, record.Data)
			err = cmp.Or(err, malformed)
			if err == nil && e.Count == 0 {
				continue
			}
			if !yield(e, err) {
				return
			}
		}
	}
}

// IndexBefore returns an index for [Files.RecordsAfter] that leaves out no record from an offset on. It searches back from
// the entry with the index last.
func (f *Files) IndexBefore(offset, last uint64) (uint64, error) {
	first := max(f.Manifest().Tail, f.WAL().FirstLSN())
	var buffer []byte
	for lsn := wal.LSN(last); lsn >= first; lsn-- {
		h, err := f.Header(lsn, &buffer)
		if err != nil || h.Next() <= offset {
			return uint64(lsn), err
		}
	}
	return 0, nil
}

// StartForSize counts segments and runs from the newest to the oldest, until they hold at least
// size bytes. It returns the first offset in them. It reads no entry after last.
func (f *Files) StartForSize(size int64, last wal.LSN) (uint64, error) {
	m := f.Manifest()
	segments := f.WAL().Segments()
	for i := len(segments) - 1; i >= 0 && segments[i].First >= m.Tail; i-- {
		size -= segments[i].Size
		if size <= 0 && i > 0 && segments[i].First <= last {
			h, err := f.Header(segments[i].First, new([]byte))
			if errors.Is(err, wal.ErrTruncated) { // the sizes have changed
				return 0, nil
			} else if reason.Of(err) != reason.Corrupt { // otherwise keep one more segment
				return h.Base, err
			}
		}
	}
	for _, run := range slices.Backward(m.Runs) {
		if size <= 0 {
			return run.End, nil
		}
		size -= run.Bytes
	}
	return 0, nil
}
