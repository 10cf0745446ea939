package archiving

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/tidemark/tidemark/cmd/walctl/internal/outfile"
	"github.com/tidemark/tidemark/cmd/walctl/internal/stage"
	"github.com/tidemark/tidemark/internal/unfinished"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
)

// snapshotFile is the file to which a restore writes the program's snapshot. It gets its name while the log still has the
// mark of unfinished work. So no program starts with only one of the two.
type snapshotFile struct {
	target stage.Target
	path   string // "": there is none

	written bool   // under its temporary name
	placed  bool   // under path
	old     string // the name that an earlier file has got; "": there was none
}

// newSnapshotFile refuses a file that is there, unless the target may be replaced, or an unfinished restore may have written it.
func newSnapshotFile(target stage.Target, path string) (*snapshotFile, error) {
	if path != "" && vfs.HasFile(target.FS, path) && !target.Replace && !target.Has(unfinished.Name) {
		return nil, &fs.PathError{Op: "create", Path: path, Err: fs.ErrExist}
	}
	return &snapshotFile{target: target, path: path}, nil
}

func (s *snapshotFile) temp() string {
	return filepath.Join(filepath.Dir(s.path), ".new-"+filepath.Base(s.path))
}

// writer returns the function for archive.RestoreOptions.
func (s *snapshotFile) writer() func(wal.LSN, io.Reader) error {
	if s.path == "" {
		return nil
	}
	return func(_ wal.LSN, in io.Reader) error {
		_ = s.target.FS.Remove(s.temp()) // if a run that was stopped has left it, and it stays, Create fails
		out, err := outfile.Create(s.target.FS, s.temp())
		if err != nil {
			return err
		}
		_, err = io.Copy(out, in)
		err = out.Finish(err)
		s.written = err == nil
		return err
	}
}

// place durably gives the file its name. An earlier file goes aside, even if the point has no snapshot.
func (s *snapshotFile) place(w *stage.Workshop) error {
	fsys, dir := s.target.FS, filepath.Dir(s.path)
	switch isBesideLog := isWithin(fsys, dir, s.target.Path) && isWithin(fsys, s.target.Path, dir); {
	case s.path == "":
		return nil
	case isBesideLog && s.written: // it moves with the log
		return fsys.RenameNew(s.temp(), filepath.Join(w.Path, filepath.Base(s.path)))
	}
	for n := 1; vfs.HasFile(fsys, s.path); n++ {
		old := fmt.Sprintf("%s.replaced-%d", s.path, n)
		if err := fsys.RenameNew(s.path, old); err == nil {
			s.old = old
		} else if !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	if s.written {
		if err := fsys.RenameNew(s.temp(), s.path); err != nil {
			return err
		}
		s.placed = true
	}
	if err := fsys.SyncDir(dir); !vfs.NoDirSync(err) && (s.placed || s.old != "") {
		return err
	}
	return nil
}

// undo brings back the earlier file, after the restore has failed.
func (s *snapshotFile) undo() {
	fsys := s.target.FS
	if s.written {
		_ = fsys.Remove(s.temp()) // the restore has an error to report already
	}
	if s.placed {
		_ = fsys.Remove(s.path)
	}
	if s.old != "" {
		_ = fsys.RenameNew(s.old, s.path)
	}
}
