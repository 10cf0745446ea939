package queue

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/tidemark/tidemark/internal/queuefmt"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/source"
)

// ledgerFile is the file LEDGER. Its two slots take turns, so a torn write leaves the ledger before it.
type ledgerFile struct {
	log      *source.Log
	inForce  int  // the slot with the last ledger that was written, or queuefmt.NoSlot
	prepared bool // the file has its full size, and is durable
}

func (f *ledgerFile) path() string { return filepath.Join(f.log.Dir, segment.LedgerName) }

// read returns all bytes of the file. Missing ones are zero: a copy of the log has no such file.
func (f *ledgerFile) read() ([]byte, error) {
	content := make([]byte, queuefmt.FileSize)
	file, err := f.log.FS.Open(f.path(), vfs.ReadOnly)
	if errors.Is(err, fs.ErrNotExist) {
		return content, nil
	}
	if err != nil {
		return nil, err
	}
	defer file.Close() // it was only read
	if _, err := file.ReadAt(content, 0); err != nil && err != io.EOF {
		return nil, err
	}
	return content, nil
}

// prepare takes the file's space. It also writes the slots again, since a killed process may have left one that is not durable.
func (f *ledgerFile) prepare() error {
	if f.prepared {
		return nil
	}
	content, err := f.read()
	if err == nil {
		err = f.writeAt(content, 0)
	}
	if err == nil {
		err = f.log.FS.SyncDir(f.log.Dir)
	}
	f.prepared = err == nil
	return err
}

// write makes a ledger durable. It counts while the log has that meta. The errors are those of an append.
func (f *ledgerFile) write(meta, ledger []byte) error {
	if err := f.log.Line.Ended(); err != nil {
		return err
	}
	slot := (f.inForce + 1) % 2
	err := f.prepare()
	if err == nil {
		err = f.writeAt(queuefmt.EncodeSlot(meta, ledger), int64(slot)*queuefmt.SlotSize)
	}
	switch {
	case err == nil:
		f.inForce = slot
		return nil
	case vfs.IsNoSpace(err):
		return fmt.Errorf("%w: %w", wal.ErrNoSpace, err)
	}
	return fmt.Errorf("%w: %w", wal.ErrNotReady, err)
}

// clear makes both slots invalid.
func (f *ledgerFile) clear() error { return f.writeAt(make([]byte, queuefmt.FileSize), 0) }

func (f *ledgerFile) writeAt(b []byte, off int64) error {
	file, err := f.log.FS.Open(f.path(), vfs.ReadWrite)
	if errors.Is(err, fs.ErrNotExist) {
		if f.prepared { // another program has removed it, so the next try must sync the new name
			f.prepared = false
			return err
		}
		file, err = f.log.FS.Create(f.path())
	}
	if err != nil {
		return err
	}
	defer file.Close() // the sync reports lost writes
	if _, err := file.WriteAt(b, off); err != nil {
		return err
	}
	return file.Sync()
}

// found is the ledger that the files of a queue have.
type found struct {
	ledger
	serial uint64
	slot   int
	last   ID   // of the log
	stale  bool // a slot names items that the log has lost, so the ledger is that of the meta
}

// findLedger reads the meta, the file and the bounds, in that order. So beside a writer, the log has all items of the ledger.
func (s items) findLedger() (f found, err error) {
	meta := s.log.Meta()
	file, err := (&ledgerFile{log: s.inside}).read()
	if err != nil {
		return f, fmt.Errorf("%w. Removing that file loses no item, and may repeat some", err)
	}
	if s.inside.Viewer != nil {
		_ = s.inside.Viewer.Look() // if it fails, a slot may seem stale, and the result is only older
	}
	first, last := s.log.Bounds()
	stored, slot, err := queuefmt.Newest(meta, file)
	stale := err == nil && stored.Reach() > last
	if stale {
		stored, slot, err = queuefmt.Newest(meta, nil)
	}
	switch {
	case err != nil:
		return f, err
	case stored.Reach() > last: // new items would count as acknowledged
		return f, fmt.Errorf("%w: a consumer has got item %d, but the log ends at %d. Another program has truncated it",
			wal.ErrCorrupt, stored.Reach(), last)
	}
	return found{ledger: resume(stored, first, time.Now()), serial: stored.Serial, slot: slot, last: last, stale: stale}, nil
}
