package logdir

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// This file marks a log that has lost records as a restore does, so that a raft node refuses it. The mark is a FRONT
// that ends the log, so only a log without damage can have it. Until then, the file GivingUp stands for it.

// GiveUp calls lose, which drops records and closes the log. Then it marks the log as restored. After an error,
// any record may be lost, so the file GivingUp stays.
func (d Dir) GiveUp(lose func() error) error {
	if err := d.whileLocked(func(d Dir) error { return restoremark.BeginGivingUp(d.FS, d.Path) }); err != nil {
		return err
	}
	if err := lose(); err != nil {
		return err
	}
	return d.MarkRestored()
}

// IsRestored reports whether the log has the mark, or the file that stands for it.
func (d Dir) IsRestored() bool {
	return d.Has(restoremark.GivingUp) || d.Has(restoremark.Restored) && d.IsCopy()
}

// IsCopy reports whether FRONT ends the log, as that of a backup does.
func (d Dir) IsCopy() bool {
	front, _, _ := d.ReadFront() // without FRONT it does not open
	return front.Ended
}

// KeepAll undoes a [Dir.GiveUp] that has failed before it has dropped a record.
func (d Dir) KeepAll() error { return d.whileLocked(Dir.endGivingUp) }

// MarkRestored makes wal.Open return wal.ErrRestored under Options.RefuseRestored. The log must be closed.
func (d Dir) MarkRestored() error {
	return d.whileLocked(func(d Dir) error {
		if err := d.note(); err != nil {
			return err
		}
		if err := d.end(); err != nil {
			return err
		}
		return d.endGivingUp()
	})
}

// MarkCopy makes the closed log a backup.
func (d Dir) MarkCopy() error { return d.whileLocked(Dir.end) }

// end writes a FRONT that says where the log ends, as that of a checkpoint does.
func (d Dir) end() error {
	plan, err := recovery.Examine(recovery.Config{FS: d.FS, Dir: d.Path})
	if err != nil {
		return err
	}
	if err := plan.Refusal(); err != nil {
		return err
	}
	had := plan.Front
	front := segment.Front{Log: had.Log, First: had.First, Oldest: 1, Ended: true, End: plan.Pin, Codecs: had.Codecs, Key: had.Key}
	if len(plan.Chain) > 0 {
		front.Oldest = plan.Chain[0]
		front.Newest = plan.Pin.ID
	}
	return segment.CreateFront(d.FS, d.Path, filepath.Join(d.Path, segment.FrontName), front)
}

func (d Dir) endGivingUp() error { return restoremark.EndGivingUp(d.FS, d.Path) }

// note makes a durable note of a restore that names no archive. It keeps a note that is there, unless a crash has left it empty.
func (d Dir) note() error {
	path := filepath.Join(d.Path, restoremark.Restored)
	file, err := d.FS.Create(path)
	if errors.Is(err, fs.ErrExist) {
		file, err = d.FS.Open(path, vfs.ReadWrite)
	}
	if err != nil {
		return err
	}
	defer file.Close() // after the sync, its error means nothing
	info, err := file.Stat()
	if err == nil && info.Size == 0 {
		_, err = file.WriteAt([]byte("{}\n"), 0)
	}
	if err == nil {
		err = file.Sync()
	}
	if err != nil {
		return err
	}
	return d.FS.SyncDir(d.Path)
}

// whileLocked calls change with a Dir that holds the log's lock.
func (d Dir) whileLocked(change func(Dir) error) error {
	locked, err := d.FS.Lock(filepath.Join(d.Path, segment.LockName))
	if err != nil {
		return err
	}
	return errors.Join(change(Dir{FS: locked, Path: d.Path}), locked.Close())
}
