package logdir

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// This file sets and finds the mark of package restoremark.

// IsMarked reports whether the log is a copy or has given up records, and its program has not opened it since.
func (d Dir) IsMarked() bool {
	front, _, _ := d.ReadFront() // without FRONT it does not open
	return front.Ended || d.Has(restoremark.Mark)
}

// HasMarkedStreams reports whether a set has passed the mark on to a raft node.
func (d Dir) HasMarkedStreams() bool {
	names, _ := d.FS.List(d.Path) // then the set does not open
	return len(restoremark.StreamsAmong(names)) > 0
}

// MarkRestored marks a closed log that has lost records.
func (d Dir) MarkRestored() error { return d.MarkWith(restoremark.NoteOfLoss) }

// MarkWith marks a closed log, and leaves a note of package restoremark.
func (d Dir) MarkWith(note string) error {
	return d.whileLocked(func(d Dir) error {
		if err := d.note(note); err != nil {
			return err
		}
		if err := d.end(); err != nil {
			return err
		}
		return restoremark.Clear(d.FS, d.Path)
	})
}

// MarkCopy marks a closed log that has lost nothing.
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
	front := frontfile.Front{Log: had.Log, First: had.First, Oldest: 1, Ended: true, End: plan.Pin, Codecs: had.Codecs, Key: had.Key}
	if len(plan.Chain) > 0 {
		front.Oldest = plan.Chain[0]
		front.Newest = plan.Pin.ID
	}
	return frontfile.Create(d.FS, d.Path, filepath.Join(d.Path, segment.FrontName), front)
}

// note makes a durable note of a restore that names no archive. It keeps a note that is there, unless a crash has left it empty.
func (d Dir) note(text string) error {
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
		_, err = file.WriteAt([]byte(text), 0)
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
