package journal

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/warnings"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/redo"
)

// Outside is a file system for programs that do not own the journal, such as walctl. For each log it
// looks for a journal in the directories above. A log without one works as on the file system below.
//
// A read sees the bytes that only the journal has, beside the owner and after a crash. To open a log
// for writing, Outside first opens its journal, and replays it. So that returns [wal.ErrLocked] while
// the owner runs. That log then holds the lock of the journal, so only one log of a root can be open
// for writing at a time. The methods of Outside are safe for concurrent use.
//
// An ordinary log may have the name "journal" too. Outside and wal.Open know a journal by its meta,
// which comes with the first record. If that log does not open, its first readable meta or record
// decides. Outside changes no ordinary log, but in two cases it cannot tell:
//   - DIR/journal is empty, and is open in a program or cannot be locked. The other logs below DIR
//     then do not open for writing. Close that log, or append a record to it.
//   - DIR/journal is damaged or unreadable, and shows no meta or record. It counts as a damaged
//     journal. Repair it, or rename it.
type Outside struct {
	base     vfs.FS
	journals *redo.Journals
}

// NewOutside returns an Outside on base. If base is nil, it uses the operating system.
func NewOutside(base wal.FS) *Outside {
	if base == nil {
		base = vfs.OS()
	}
	return &Outside{base: base, journals: redo.NewJournals(base, openReadOnly)}
}

// openReadOnly is a [redo.Opener].
func openReadOnly(fsys vfs.FS, dir string) (redo.Log, error) {
	log, err := wal.Open(dir, &wal.Options{FS: fsys, ReadOnly: true, Logger: warnings.Nobody})
	return redo.LogOf(log), err
}

// FS returns the file system, for [wal.Options.FS] and for package recovery.
func (o *Outside) FS() wal.FS { return outsideFS{o.journals.FS(), o} }

// Err returns the first error from the read of a journal, or [wal.ErrNeedsJournal] if a log lacks its journal.
// Reads go on without the rest of that journal, so the logs may lack their newest records.
func (o *Outside) Err() error { return o.journals.Err() }

// TiedTo returns the root of the journal with which the log in dir is open, or was left open. It returns "" for a log
// that needs no journal. If that journal is missing, or the log had another path, the error is [wal.ErrNeedsJournal].
func (o *Outside) TiedTo(dir string) (root string, err error) {
	dir, err = o.base.Abs(dir)
	if err != nil {
		return "", err
	}
	return redo.MarkedRoot(o.base, dir)
}

// Missing returns the paths of the segments for which the journal in root has records, and that are gone or replaced.
// Their logs lack acknowledged records, even if they look whole. If the journal cannot be read, see [Outside.Err].
func (o *Outside) Missing(root string) (paths []string) {
	for _, t := range o.journals.Missing(root) {
		paths = append(paths, t.Path(root))
	}
	return paths
}

// Close closes the journals that it has read. Close the logs first.
func (o *Outside) Close() error { return o.journals.Close() }

// Drop is [Journal.Drop] for the journal above dir. If logs in or below dir are separated from their
// journal, Drop also lets them open without it. They may then need a repair. Each log that loses records is marked
// as restored: see wal.Options.RefuseRestored.
//
// It reports whether there was anything to give up. While the owner of
// the journal runs, the error is [wal.ErrLocked].
func (o *Outside) Drop(dir string) (dropped bool, err error) {
	dir, err = o.base.Abs(dir)
	if err != nil {
		return false, err
	}
	dropped, err = giveUpJournal(o.base, dir)
	if err != nil {
		return dropped, err
	}
	root := o.journals.RootOf(dir)
	if root == "" || !mayNeedReplay(o.base, filepath.Join(root, Dir)) {
		return dropped, nil
	}
	j, err := Open(root, &Options{FS: o.base, MustExist: true})
	if dropped && errors.Is(err, wal.ErrLocked) { // the log was another journal's
		return true, nil
	}
	if err != nil {
		return dropped, err
	}
	dropped = dropped || len(j.owedBelow(dir)) > 0
	err = j.Drop(dir)
	_ = j.Close() // Drop is durable, and the records of other logs may stay
	return dropped, err
}

type outsideFS struct {
	vfs.FS
	outside *Outside
}

func (o outsideFS) Lock(name string) (vfs.LockedDir, error) {
	base := o.outside.base
	path, err := base.Abs(filepath.Dir(name))
	if err != nil {
		return nil, err
	}
	root, err := redo.MarkedRoot(base, path)
	if errors.Is(err, wal.ErrNeedsJournal) {
		return nil, err
	}
	root = cmp.Or(root, o.outside.journals.RootOf(path))
	if root == "" {
		return lockWhole(base, name)
	}

	// An empty log may be an ordinary one, so it is not opened for writing. Its lock shows that no owner
	// runs. An owner that starts later meets the lock of name.
	journal := filepath.Join(root, Dir)
	if guard, err := base.Lock(filepath.Join(journal, segment.LockName)); err == nil {
		if !mayNeedReplay(base, journal) {
			defer guard.Close() // it has no data
			return lockWhole(base, name)
		}
		_ = guard.Close() // Open locks it again
	}
	j, err := Open(root, &Options{FS: base, MustExist: true})
	if errors.Is(err, wal.ErrLocked) {
		return nil, &fs.PathError{Op: "lock", Path: journal, Err: vfs.ErrLocked}
	} else if err != nil {
		return nil, err
	}
	var dir vfs.LockedDir
	err = j.checkNotOwed(path)
	if err == nil {
		dir, err = lockWhole(base, name)
	}
	if err != nil {
		_ = j.log.Close() // err is the cause
		return nil, err
	}
	return lockedWith{dir, j.log}, nil
}

// lockWhole locks the directory of a log that needs no journal, and removes the mark that a crash has left.
func lockWhole(fsys vfs.FS, name string) (vfs.LockedDir, error) {
	dir, err := fsys.Lock(name)
	if err == nil {
		_ = removeMark(dir, filepath.Dir(name)) // or the next writer does
	}
	return dir, err
}

// mayNeedReplay is false if the log in dir is ordinary, or has never had a record.
func mayNeedReplay(fsys vfs.FS, dir string) bool {
	log, err := wal.Open(dir, &wal.Options{FS: fsys, ReadOnly: true, Logger: warnings.Nobody})
	if err != nil {
		return true
	}
	defer log.Close() // it was only read
	return !redo.IsOrdinary(log) && (log.Meta() != nil || redo.HiddenEnd(log) != nil || log.Recovery().Tail != recovery.TailClean)
}

// lockedWith is a locked directory that also holds the lock of its journal.
type lockedWith struct {
	vfs.LockedDir
	journal *wal.Log
}

func (d lockedWith) Close() error { return errors.Join(d.LockedDir.Close(), d.journal.Close()) }
