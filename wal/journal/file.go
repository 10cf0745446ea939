package journal

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"path/filepath"
	"sync"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/chansync"
	"github.com/tidemark/tidemark/wal/internal/redo"
)

// piece is a size in bytes. A sync of so many bytes bypasses the journal, since a second copy would
// take longer than its own sync. A segment gets the other bytes once it has so many to write.
const piece = 64 << 10

// largePiece replaces that limit for a sync while many logs sync at once. Their own syncs would wait for each other.
const largePiece = 256 << 10

// file is a file that a log has open for writing. It uses the journal once the log has called
// SyncsFollow, which marks a durable segment that takes appends.
type file struct {
	vfs.File
	dir  *directory
	name string

	// Set by SyncsFollow.
	follows bool
	inPlace bool // a write below the size needs no space, so it can be put off

	pinned bool // File is acquired; owned by the goroutine that writes
	begun  bool // a write since Acquire has succeeded; the same
	listed bool // in Journal.mu.dirty, and under that lock

	// io is held during each call except for reads. It guards the fields below.
	io       chansync.Mutex
	from     int64 // the writes since the last Sync lie from here
	to       int64 // to here; 0: there was none
	direct   bool  // buffer lacks some of them, so the next Sync must sync the file
	unsynced bool  // the next checkpoint syncs the file, for its descriptor
	failed   error // of a write that was put off, or of a sync
	target   target
	head     []byte  // of a record with a write, without the offset; nil before the first one
	last     wal.LSN // of the newest record in the journal; 0: there is none, or it is cancelled
	covered  int64   // the records since the last cancellation end at this offset

	// Changes need both locks, so that reads never wait for the disk.
	mu       sync.Mutex
	buffer   buffer // the newest bytes
	buffered bool   // File may lack them
}

func (f *file) Renamed(name string) {
	f.io.Lock()
	defer f.io.Unlock()
	f.name = name
	f.File.Renamed(name)
}

func (f *file) SyncsFollow() {
	f.io.Lock()
	defer f.io.Unlock()
	f.File.SyncsFollow()
	f.follows, f.inPlace, f.direct = true, f.File.InPlace(), false
	f.dir.track(f.name, f)
}

func (f *file) WaiveSync() {
	f.io.Lock()
	defer f.io.Unlock()
	f.File.WaiveSync()
	f.unsynced = false
}

// Zero writes zeros only for the log that makes most of the syncs. They do not speed up the journal.
func (f *file) Zero(off, end int64) (bool, error) {
	if !f.dir.journal.isBusiest(f.dir) {
		return false, nil
	}
	return f.File.Zero(off, end)
}

// Acquire leaves the descriptor of a segment to the first write that needs one.
func (f *file) Acquire() error {
	if f.follows {
		return nil
	}
	return f.pin()
}

// pin keeps the descriptor until Release. Only a few files do that at a time.
func (f *file) pin() error {
	pins := f.dir.journal.pins
	pins <- struct{}{}
	err := f.File.Acquire()
	if f.pinned = err == nil; !f.pinned {
		<-pins
	}
	return err
}

func (f *file) Release() {
	if f.begun = false; f.pinned {
		f.pinned = false
		f.File.Release()
		<-f.dir.journal.pins
	}
}

// write writes to the file itself. It may have to sync another file, for its descriptor. A checkpoint
// spares later writes that wait: it syncs this file, which can then be closed. Requires io.
func (f *file) write(p []byte, off int64) (n int, err error) {
	j := f.dir.journal
	if j.crowded.Load() && !f.unsynced {
		f.unsynced = true
		j.noteDirty(f)
	}
	err = j.call(func() error {
		n, err = f.File.WriteAt(p, off)
		return err
	})
	return n, err
}

func (f *file) ReadAt(p []byte, off int64) (int, error) {
	f.mu.Lock()
	e := f.buffer.Within(off, off+int64(len(p)))
	if !f.buffered || e.Data == nil {
		f.mu.Unlock()
		return f.File.ReadAt(p, off)
	}
	start := int(e.Off - off)
	end := start + copy(p[start:], e.Data)
	f.mu.Unlock()
	if start > 0 {
		if n, err := f.File.ReadAt(p[:start], off); err != nil {
			return n, err
		}
	}
	if end == len(p) {
		return end, nil
	}
	n, err := f.File.ReadAt(p[end:], e.End())
	return end + n, err
}

func (f *file) isBuffered() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.buffered
}

func (f *file) WriteAt(p []byte, off int64) (n int, err error) {
	f.io.Lock()
	defer f.io.Unlock()
	if f.failed != nil {
		return 0, f.failed
	} else if !f.follows {
		return f.write(p, off)
	}
	j, end := f.dir.journal, off+int64(len(p))
	if f.to == 0 {
		f.from = off
	}
	f.from, f.to = min(f.from, off), max(f.to, end)
	joins := f.buffer.Data == nil || f.buffer.Joins(off)
	f.direct = f.direct || !joins || f.to-f.from >= j.bypassSize() || !j.shares(f.buffered)
	if f.direct || !f.inPlace {
		if n, err = f.writeThrough(p, off); f.direct || err != nil {
			if f.direct = true; f.begun && vfs.IsNotOpen(err) { // that error would say that the group is not written
				err = f.fail(errors.New(err.Error()))
			}
			f.trim()
			return n, err
		}
	}
	f.mu.Lock()
	f.buffer.write(p, off)
	first := f.inPlace && !f.buffered
	f.buffered, f.begun = f.inPlace, true
	f.mu.Unlock()
	if first {
		j.noteDirty(f)
	}
	return len(p), nil
}

// writeThrough writes the buffer, and then p. Requires io.
func (f *file) writeThrough(p []byte, off int64) (int, error) {
	if !f.pinned {
		if err := f.pin(); err != nil {
			return 0, err
		}
	}
	if err := f.flush(); err != nil {
		return 0, err
	}
	return f.write(p, off)
}

// flush writes the buffer to the file. Requires io.
func (f *file) flush() error {
	if f.buffered && f.failed == nil {
		if _, err := f.write(f.buffer.Data, f.buffer.Off); vfs.IsNoSpace(err) { // a copy shares its blocks
			return err
		} else if err != nil {
			return f.fail(err)
		}
		f.mu.Lock()
		f.buffered = false
		f.mu.Unlock()
		f.trim()
	}
	return f.failed
}

// trim drops the bytes of the buffer that neither the file nor the next record needs. Requires io.
func (f *file) trim() {
	if f.buffered || f.buffer.Data == nil {
		return
	}
	var rest extent
	if !f.direct {
		rest = f.buffer.Within(f.from, f.to)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.buffer.move(rest, len(rest.Data))
}

// fail notes that bytes may be lost, unless only a descriptor was missing. Requires io.
func (f *file) fail(err error) error {
	if vfs.IsNotOpen(err) {
		return err
	}
	f.failed = &vfs.WriteBackError{Err: err}
	if f.isLive() {
		f.dir.journal.owe(f.target, err)
		f.dir.noteFailure(logFailure{err: cmp.Or(f.dir.journal.whyOwed(f.target), err), lasts: true})
	}
	return f.failed
}

// isLive reports whether a replay would write to the file. Requires io.
func (f *file) isLive() bool { return f.last >= f.dir.journal.log.FirstLSN() }

func (f *file) Sync() error {
	j := f.dir.journal
	if !f.follows {
		f.io.Lock()
		defer f.io.Unlock()
		return f.syncFile()
	}
	j.beginSync(f.dir)
	defer j.endSync(f.dir)
	f.io.Lock()
	if f.failed == nil && !f.direct && f.to > 0 {
		// After any other error the record is certainly not in the journal, and the file syncs for itself.
		if err := f.syncByJournal(); err == nil || errors.Is(err, wal.ErrUnknownOutcome) {
			f.io.Unlock()
			return err
		}
	}
	err := f.syncFile()
	overwrote := f.to > 0 && f.from < f.covered
	f.to, f.direct = 0, false
	f.trim()
	f.io.Unlock()
	if err != nil || !overwrote {
		return err
	}
	return f.cancel()
}

// syncByJournal appends the writes since the last Sync to the journal. Requires io.
func (f *file) syncByJournal() error {
	j := f.dir.journal
	if f.head == nil {
		salt, err := redo.SaltOf(f.File)
		if err != nil {
			return err
		}
		f.target = target{Name: f.dir.name + "/" + filepath.Base(f.name), Salt: salt}
		f.head = f.target.Record(redo.KindWrite)
	}
	j.noteDirty(f)
	lsn, err := j.append(binary.LittleEndian.AppendUint64(f.head, uint64(f.from)), f.buffer.Within(f.from, f.to).Data)
	if errors.Is(err, wal.ErrUnknownOutcome) {
		lsn = math.MaxUint64
	} else if err != nil {
		return err
	}
	f.last, f.covered, f.to = lsn, max(f.covered, f.to), 0
	if f.trim(); len(f.buffer.Data) >= piece {
		_ = f.flush() // the journal has the bytes, and the next call returns a lasting error
	}
	return err
}

// syncFile makes all writes durable in the file itself. Requires io.
func (f *file) syncFile() error {
	if err := f.flush(); err != nil {
		return err
	} else if err := f.dir.journal.call(f.File.Sync); err != nil {
		return f.fail(err)
	}
	f.unsynced = false
	return nil
}

// checkpoint makes the records of the file needless.
func (f *file) checkpoint() error {
	f.io.Lock()
	defer f.io.Unlock()
	worked := f.failed == nil
	err := f.flush()
	if f.isLive() || f.unsynced {
		err = f.syncFile()
	}
	if worked {
		f.noteCheckpoint(err)
	}
	if err == nil || f.failed != nil { // the journal keeps the records of a file that has failed
		return nil
	}
	f.dir.journal.noteDirty(f)
	return err
}

// cancel makes sure that no replay writes to the file, which has been synced since its last record.
func (f *file) cancel() error {
	f.io.Lock()
	live, last := f.isLive(), f.last
	f.io.Unlock()
	var err error
	if j := f.dir.journal; live {
		if _, err = j.append(f.target.Record(redo.KindCancel), nil); err != nil && j.Checkpoint() != nil { // that needs no space
			return &vfs.WriteBackError{Err: err}
		}
	}
	f.io.Lock()
	defer f.io.Unlock()
	if err != nil && f.isLive() {
		return &vfs.WriteBackError{Err: err}
	}
	if f.last == last {
		f.last, f.covered = 0, 0
	}
	return nil
}

// settle gives the file all its bytes, and leaves it no record in the journal.
func (f *file) settle() error {
	f.io.Lock()
	err, live := f.flush(), f.isLive()
	if live {
		err = f.syncFile()
	}
	f.io.Unlock()
	if err != nil || !live {
		return err
	}
	return f.cancel()
}

// change settles the file, and then calls fn, which changes its bytes or its size.
func (f *file) change(fn func() error) error {
	if err := f.settle(); err != nil {
		return err
	}
	f.io.Lock()
	defer f.io.Unlock()
	f.direct = true
	f.trim()
	return fn()
}

// Allocate makes the next Sync sync the file, so that a replay needs no space.
func (f *file) Allocate(size int64) error {
	f.io.Lock()
	defer f.io.Unlock()
	f.direct = true
	return f.File.Allocate(size)
}

func (f *file) Truncate(size int64) error {
	return f.change(func() error { return f.File.Truncate(size) })
}

func (f *file) Clear(off int64) error { return f.change(func() error { return f.File.Clear(off) }) }

func (f *file) Close() error {
	err := f.settle()
	f.io.Lock()
	defer f.io.Unlock()
	if f.failed != nil {
		err = nil // the log has got the error, or the journal keeps the records
	} else if err != nil && f.isLive() {
		f.dir.journal.owe(f.target, err)
	}
	if f.buffered {
		f.dir.noteIncomplete(f.name, errors.Join(f.failed, err))
	}
	f.last, f.failed = 0, errors.New("journal: the file is closed")
	if f.follows {
		f.dir.track(f.name, nil)
	}
	return errors.Join(err, f.File.Close())
}
