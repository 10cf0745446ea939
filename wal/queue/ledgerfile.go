package queue

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/tidemark/tidemark/internal/format/queuefmt"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// ledgerFile is the file LEDGER. Writes alternate between its two slots, so a torn write leaves the ledger before it.
//
// The queue never writes into a bad sector of the file: the write may fail, and the next Open may not read it.
type ledgerFile struct {
	log      *inner.Log
	inForce  int  // the slot with the last ledger that was written, or queuefmt.NoSlot
	prepared bool // the file has its full size, and is durable

	holes []vfs.Hole // that the last read has met
}

func (f *ledgerFile) path() string { return filepath.Join(f.log.Dir, segment.LedgerName) }

// read returns all bytes of the file. Missing ones are zero: a copy of the log has no such file. So are unreadable ones.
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
	_, holes, err := vfs.ReadAround(file, content, 0)
	if err != nil && err != io.EOF {
		return nil, err
	}
	f.holes = holes
	return content, nil
}

// slotFor returns the slot for a ledger of that size, or NoSlot if both have a bad sector. If only the one in force is sound,
// a torn write leaves the meta.
func (f *ledgerFile) slotFor(size int) int {
	next := (f.inForce + 1) % 2
	for _, slot := range []int{next, 1 - next} {
		off := int64(slot) * queuefmt.SlotSize
		end := off + queuefmt.SlotHeaderSize + int64(size)
		if !slices.ContainsFunc(f.holes, func(h vfs.Hole) bool { return h.Off < end && off < h.End }) {
			return slot
		}
	}
	return queuefmt.NoSlot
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
	if err := f.log.Ended(); err != nil {
		return err
	}
	err := f.prepare()
	slot := f.slotFor(len(ledger))
	if err == nil && slot == queuefmt.NoSlot {
		err = f.holes[0].Err
	}
	if err == nil {
		err = f.writeAt(queuefmt.EncodeSlot(meta, ledger), int64(slot)*queuefmt.SlotSize)
	}
	switch {
	case err == nil:
		f.inForce = slot
		return nil
	case vfs.IsNoSpace(err):
		return fmt.Errorf("%w: %w", wal.ErrNoSpace, err)
	case vfs.IsUnreadable(err): // to change a part of a page, the kernel reads it. The next try looks for new holes
		f.prepared = false
	}
	return fmt.Errorf("%w: %w", wal.ErrNotReady, err)
}

// clear makes both slots invalid.
func (f *ledgerFile) clear() error { return f.writeAt(make([]byte, queuefmt.FileSize), 0) }

// writeAt leaves out the holes.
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
	from, end := off, off+int64(len(b))
	for _, hole := range append(slices.Clip(f.holes), vfs.Hole{Off: end}) {
		if to := min(hole.Off, end); from < to {
			if _, err := file.WriteAt(b[from-off:to-off], from); err != nil {
				return err
			}
		}
		from = max(from, hole.End)
	}
	return file.Sync()
}

// found is the ledger that the files of a queue have.
type found struct {
	ledger
	serial uint64
	slot   int
	last   ID // of the log
	proved ID // the newest item that a ledger names. If the log has lost it, the ledger is that of the meta
}

// findLedger reads the meta, the file and the bounds, in that order. So beside a writer, the log has all items of the ledger.
func (s items) findLedger(from *ledgerFile) (f found, err error) {
	meta := s.log.Meta()
	file, err := from.read()
	if err != nil {
		return f, fmt.Errorf("%w. Removing that file loses no item, and may repeat some", err)
	}
	_ = s.inner.Refresh() // if it fails, a slot may seem stale, and the result is only older
	first, last := s.log.Bounds()
	stored, slot, err := queuefmt.Newest(meta, file)
	proved := stored.Reach()
	if err == nil && proved > last {
		stored, slot, err = queuefmt.Newest(meta, nil)
	}
	switch {
	case err != nil:
		return f, err
	case stored.Reach() > last: // new items would count as acknowledged
		return f, fmt.Errorf("%w: a consumer has got item %d, but the log ends at %d. Another program has truncated it",
			wal.ErrCorrupt, stored.Reach(), last)
	}
	return found{ledger: resume(stored, first, time.Now()), serial: stored.Serial, slot: slot, last: last, proved: proved}, nil
}
