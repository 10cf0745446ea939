package archive

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// This file makes the directory of a restored log. Until the log is whole, the directory has the mark of package
// unfinished, which keeps wal.Open out.

const noteName = restoremark.Restored

// note is the content of the file .restored. It tells a restored log from the one that was lost, and
// from other restored ones.
type note struct {
	Token string `json:"token"` // random
	Piece uint64 `json:"piece"` // in whose history the log ends
	Last  uint64 `json:"last"`  // the last piece of the archive at that time
}

// readNote returns the note in dir. It is zero if there is none.
func readNote(fsys vfs.FS, dir string) (n note, err error) {
	path := filepath.Join(dir, noteName)
	data, err := readFile(fsys, path, lineRoom, nil)
	if errors.Is(err, fs.ErrNotExist) {
		return n, nil
	}
	if err == nil && (json.Unmarshal(data, &n) != nil || len(n.Token) > 32) {
		err = fmt.Errorf("archive: %s is damaged: remove it", path)
	}
	return n, err
}

// target is the directory during a restore.
type target struct {
	lock vfs.LockedDir
	dir  string

	mu       sync.Mutex
	segments []uint64 // ids of the files that wait under their temporary names
}

// beginTarget locks dir, and removes what an interrupted restore has left there.
func beginTarget(fsys vfs.FS, dir string) (_ *target, err error) {
	t := new(target)
	if t.dir, err = fsys.Abs(dir); err == nil {
		err = vfs.MakeDir(fsys, t.dir)
	}
	if err == nil {
		err = mayRestore(fsys, t.dir) // the lock would add a file
	}
	if err == nil {
		t.lock, err = fsys.Lock(t.path(segment.LockName))
	}
	if errors.Is(err, vfs.ErrLocked) {
		err = fmt.Errorf("%w: %s", wal.ErrLocked, t.dir)
	}
	if err != nil {
		return nil, err
	}
	t.lock.LimitPerm(vfs.Private)
	err = mayRestore(t.lock, t.dir)
	if err == nil {
		err = t.clear()
	}
	if err != nil {
		_ = t.lock.Close() // err is the one to report
		return nil, err
	}
	return t, nil
}

// mayRestore returns nil if dir is empty, or has an interrupted restore.
func mayRestore(fsys vfs.FS, dir string) error {
	names, err := fsys.List(dir)
	if err := unfinished.CheckCopy(fsys, dir, names); err != nil {
		return fmt.Errorf("archive: %w", err)
	}
	interrupted := unfinished.Among(names)
	for _, name := range names {
		if name != segment.LockName && name != "lost+found" && !segment.IsHidden(name) && !(interrupted && (name == unfinished.Name || isRestored(name))) {
			return fmt.Errorf("archive: %s has %s, want an empty directory: %w", dir, name, fs.ErrExist)
		}
	}
	return err
}

// isRestored reports whether a restore makes a file with that name.
func isRestored(name string) bool {
	_, isSegment := segment.ParseName(strings.TrimSuffix(strings.TrimSuffix(name, segment.Ext), segment.TempExt) + segment.Ext)
	isFront := strings.TrimSuffix(name, segment.TempExt) == segment.FrontName
	return isSegment || isFront || name == noteName || name == unfinished.Restoring || kind.IsGuard(name)
}

// clear durably marks the directory, and removes the files of a restore.
func (t *target) clear() error {
	if err := restoremark.Create(t.lock, t.dir, unfinished.Name); err != nil {
		return err
	}
	names, err := t.lock.List(t.dir)
	for _, name := range names {
		if err == nil && isRestored(name) {
			err = t.lock.Remove(t.path(name))
		}
	}
	if err != nil {
		return err
	}
	return t.lock.SyncDir(t.dir)
}

// create makes the file of segment id, lets fill write it, and syncs it.
func (t *target) create(id uint64, fill func(vfs.File) error) error {
	file, err := t.lock.Create(segment.TempPath(segment.Path(t.dir, id)))
	if err != nil {
		return err
	}
	t.mu.Lock()
	t.segments = append(t.segments, id)
	t.mu.Unlock()
	file.SyncsFollow()
	if err = fill(file); err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// removeBelow undoes create for the segments with a lower id than oldest. No create may run.
func (t *target) removeBelow(oldest uint64) error {
	slices.Sort(t.segments)
	for len(t.segments) > 0 && t.segments[0] < oldest {
		if err := t.lock.Remove(segment.TempPath(segment.Path(t.dir, t.segments[0]))); err != nil {
			return err
		}
		t.segments = t.segments[1:]
	}
	return nil
}

// commit makes the directory a log.
func (t *target) commit(front frontfile.Front, n note) error {
	text, err := json.Marshal(n)
	if err == nil {
		err = writeFile(t.lock, t.path(noteName), append(text, '\n'))
	}
	for _, id := range t.segments {
		if path := segment.Path(t.dir, id); err == nil {
			err = t.lock.Rename(segment.TempPath(path), path)
		}
	}
	if err == nil {
		err = t.lock.SyncDir(t.dir)
	}
	if err != nil {
		return err
	}
	if err := frontfile.Create(t.lock, t.dir, t.path(segment.FrontName), front); err != nil {
		return err
	}
	return restoremark.Remove(t.lock, t.dir, unfinished.Name)
}

// end unlocks the directory. After the error failed it first removes the files of the restore. The mark
// then stays, so that a program that ignores the error does not begin with an empty log.
func (t *target) end(failed error) {
	if failed != nil && t.clear() != nil {
		_ = restoremark.Remove(t.lock, t.dir, segment.FrontName) // the disk may have no room for the mark
	}
	_ = t.lock.Close() // it has no data
}

// discard examines the log as wal.Open would, and removes it. failed is the error of the restore so far.
func (t *target) discard(failed error) error {
	if failed == nil {
		var plan *recovery.Plan
		if plan, failed = recovery.Examine(recovery.Config{FS: t.lock, Dir: t.dir}); failed == nil {
			failed = plan.Refusal()
		}
	}
	err := t.clear()
	if err == nil {
		err = t.lock.Remove(t.path(unfinished.Name))
	}
	return errors.Join(failed, err, t.lock.Close())
}

func (t *target) path(name string) string { return filepath.Join(t.dir, name) }
