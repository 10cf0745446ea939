// Package migrate opens the directories of all versions of kv. A new engine needs none of this.
//
// Version 1 had a plain log, and its snapshot in a file. Version 2 has the same records in the log of a machine.
// The first writer converts a directory in place, so the LSNs and the archive go on:
//
//  1. The machine adopts the log. It starts from the snapshot file, and replays the later records.
//  2. The machine saves. This is the commit point: after an earlier crash, the next writer begins again.
//  3. A marker replaces the snapshot file.
//
// Version 1 refuses the records of step 2, and the marker. A new store gets the marker too. Otherwise version 1 could
// truncate its log. A reader takes only step 1, which changes nothing.
package migrate

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/machine"
)

// LogName is the name of the log directory in the directory of a store.
const LogName = "log"

const (
	snapshotName = "snapshot"
	marker       = "KVSNAP2\nThis store has its snapshots in its log. This file keeps older versions of kv out.\n"
)

// Open opens the store in dir. Unless it is read-only, it has version 2 afterwards. on is the disk of o.Log.FS.
//
// A read-only store has every acknowledged change, even if its writer was killed. It may also have changes that
// are still on their way to the disk.
func Open(on files.FS, dir string, o machine.Options) (engine.Store, error) {
	o.ShowUnsynced = true
	d := directory{on, dir, o}
	for {
		s, err := d.open()
		if !errors.Is(err, errOvertaken) {
			return s, err
		}
	}
}

var errOvertaken = errors.New("another process has replaced the snapshot file")

// directory is a store that is being opened.
type directory struct {
	on   files.FS
	name string
	opts machine.Options
}

func (d directory) log() string      { return filepath.Join(d.name, LogName) }
func (d directory) snapshot() string { return filepath.Join(d.name, snapshotName) }

func (d directory) open() (s engine.Store, err error) {
	text, err := d.readSnapshot()
	if err != nil {
		return s, err
	}
	if text != nil {
		d.opts.Log.MustExist = true // an empty log is no new store, since the snapshot may be ahead of it
	}
	s, err = engine.Open(d.log(), &d.opts)
	if lacksMachine(err) {
		s, err = d.adopt(text)
	}
	if err != nil {
		return s, cmp.Or(d.checkSnapshot(text), err)
	}
	if d.opts.Log.ReadOnly || string(text) == marker {
		return s, nil
	}
	if err := replace(d.on, d.snapshot(), strings.NewReader(marker)); err != nil {
		_ = s.Close() // err is the one to report
		return engine.Store{}, err
	}
	return s, nil
}

// lacksMachine reports whether err, of engine.Open, says that the log may be of version 1.
func lacksMachine(err error) bool {
	return errors.Is(err, machine.ErrForeign) || errors.Is(err, fs.ErrNotExist)
}

// adopt opens a store of version 1, whose snapshot file has that text.
func (d directory) adopt(text []byte) (s engine.Store, err error) {
	saved := engine.NewTable()
	if text != nil && string(text) != marker {
		saved, err = parseSnapshot(text)
	}
	if err != nil {
		return s, fmt.Errorf("%s is damaged: %w", d.snapshot(), err)
	}
	last, err := d.recoverLog(saved.Last)
	if err != nil {
		return s, err
	}
	o := d.opts
	if last < saved.Last { // a reader cannot move the log past the snapshot, and needs none of its records
		o.Log = wal.Options{FS: wal.NewMemFS(), FirstLSN: saved.Last + 1}
	}
	o.Adopt = func() (io.Reader, wal.LSN, error) {
		var converted bytes.Buffer
		return &converted, saved.Last, cmp.Or(d.checkSnapshot(text), saved.Snapshot()(&converted))
	}
	return engine.Open(d.log(), &o)
}

// recoverLog returns the last LSN of the log. Version 1 did not wait for the log before a snapshot, so a power loss
// may have left the log behind. A writer then moves it past the covered records.
func (d directory) recoverLog(covered wal.LSN) (wal.LSN, error) {
	o := d.opts.Log
	o.CoveredLSN = covered
	if !o.ReadOnly {
		// The log will drop records, so a power loss must not bring back an older snapshot.
		if err := d.on.SyncDir(d.name); err != nil {
			return 0, err
		}
	}
	log, err := wal.Open(d.log(), &o)
	if errors.Is(err, wal.ErrOwned) { // an interrupted migration has moved it
		return covered, nil
	}
	if err != nil {
		return 0, err
	}
	return log.LastLSN(), log.Close()
}

// readSnapshot returns the snapshot file, or nil if there is none.
func (d directory) readSnapshot() ([]byte, error) {
	text, err := d.on.ReadFile(d.snapshot())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

// checkSnapshot returns errOvertaken if the file no longer has that text. It was read before the log was locked.
func (d directory) checkSnapshot(text []byte) error {
	now, err := d.readSnapshot()
	if err == nil && string(now) != string(text) {
		return errOvertaken
	}
	return err
}

func replace(on files.FS, name string, content io.Reader) error {
	return files.Replace(on, name, 0o666, func(w io.Writer) error {
		_, err := io.Copy(w, content)
		return err
	})
}
