package redo

import (
	"errors"
	"iter"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

// Log is a wal.Log, which this package cannot import. See [LogOf].
type Log struct {
	state
	Data func(from segment.LSN) iter.Seq2[[]byte, error] // of the records
}

type state interface {
	Bounds() (first, last segment.LSN)
	Meta() []byte
	Err() error
	Close() error
}

// record has the fields of wal.Record.
type record = struct {
	LSN  segment.LSN
	Data []byte
	More bool
}

type logWith[R ~record] interface {
	state
	Records(from segment.LSN) iter.Seq2[R, error]
}

// LogOf returns a wal.Log as a Log.
func LogOf[R ~record](log logWith[R]) Log {
	return Log{log, func(from segment.LSN) iter.Seq2[[]byte, error] {
		return func(yield func([]byte, error) bool) {
			for r, err := range log.Records(from) {
				if !yield(record(r).Data, err) {
					return
				}
			}
		}
	}}
}

// Opener opens the log in dir for reading.
type Opener func(fsys vfs.FS, dir string) (Log, error)

// view follows a journal. Only used is safe for concurrent use.
type view struct {
	fs          vfs.FS
	root        string
	log         *Log   // nil: it could not be opened, or is closed
	writes      Writes // of the records from first to below next
	first, next segment.LSN
	used        atomic.Bool // it has had records
}

// openView returns nil if root has an ordinary log with the name of a journal. With an error it returns a
// view that has no writes.
func openView(fsys vfs.FS, root string, open Opener) (*view, error) {
	dir := filepath.Join(root, Dir)
	log, err := open(vfs.Journaled{FS: fsys}, dir) // a journal has no journal
	switch {
	case err != nil && remainsAreOrdinary(fsys, dir, err):
		return nil, nil
	case err != nil:
		return &view{fs: fsys, root: root}, err
	case IsOrdinary(log):
		_ = log.Close() // it was only read
		return nil, nil
	}
	return &view{fs: fsys, root: root, log: &log}, nil
}

// IsOrdinary reports whether log is certainly no journal. A journal gets its meta with its first record.
func IsOrdinary(log state) bool {
	_, last := log.Bounds() // before the meta, since a first record may arrive in between
	meta := log.Meta()
	return !IsJournal(meta) && (meta != nil || last > 0 && HiddenEnd(log) == nil)
}

// HiddenEnd returns the error for a bad sector that may hide records or the meta of a read-only log, or nil.
func HiddenEnd(log state) error {
	if err := log.Err(); errors.Is(err, segment.ErrUnreadable) {
		return err
	}
	return nil
}

// remainsAreOrdinary is IsOrdinary for a log that cannot be opened. Its first readable meta or record decides.
// If it has neither, the error of its Open does: a journal has no codec.
func remainsAreOrdinary(fsys vfs.FS, dir string, cause error) bool {
	for p, err := range recovery.Rescue(recovery.Config{FS: fsys, Dir: dir, Live: true}) {
		switch {
		case err != nil:
			return false
		case p.Kind == recovery.PieceMeta:
			return !IsJournal(p.Data)
		case p.Kind == recovery.PieceRecord:
			return new(Writes).Add(p.Data) != nil
		}
	}
	return errors.Is(cause, codec.ErrKey) || errors.Is(cause, codec.ErrCodec)
}

// refresh reads the new records, and forgets those that a checkpoint has dropped.
func (v *view) refresh() (err error) {
	for v.log != nil {
		first, last := v.log.Bounds()
		if first != v.first {
			v.writes = Writes{}
			v.first = first
			v.next = first
		}
		if IsOrdinary(v.log) {
			return nil
		}
		if v.next > last || v.log.Meta() == nil {
			return HiddenEnd(v.log)
		}
		v.used.Store(true)
		v.next, err = v.writes.Read(*v.log, filepath.Join(v.root, Dir), v.next)
		if !errors.Is(err, chain.ErrTruncated) {
			return err
		}
	}
	return nil
}

// writesTo returns the writes to the segment at path, which has that salt.
func (v *view) writesTo(path string, salt uint64) []Extent {
	for t, writes := range v.writes.bySalt[salt] {
		if t.IsAt(v.fs, v.root, path) {
			return writes
		}
	}
	return nil
}

// waitsFor reports whether dir has no log, and the journal has writes for one there. A replay would drop them
// if it found a new log.
func (v *view) waitsFor(dir string) bool {
	if vfs.HasFile(v.fs, filepath.Join(dir, segment.FrontName)) {
		return false
	}
	names := rootAt(v.fs, v.root).Names(v.fs, dir)
	return slices.ContainsFunc(v.writes.Targets(), func(t Target) bool { return slices.Contains(names, filepath.ToSlash(filepath.Dir(t.Name))) })
}

func (v *view) close() error {
	log := v.log
	if log == nil {
		return nil
	}
	v.log = nil
	return log.Close()
}
