package transfer

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/format/raftfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// importedSnapshot is the snapshot file that import writes. It is created with its first bytes.
type importedSnapshot struct {
	dir  logdir.Dir
	open func(path string) (io.ReadCloser, int64, error)

	file vfs.File
	size int64
}

// importedName is the name of the file until the last meta is known. It is hidden from the log.
const importedName = ".snapshot"

// Write implements [io.Writer].
func (s *importedSnapshot) Write(p []byte) (n int, err error) {
	if s.file == nil {
		s.file, err = s.dir.FS.Create(filepath.Join(s.dir.Path, importedName))
		if err != nil {
			return 0, err
		}
	}
	n, err = s.file.WriteAt(p, s.size)
	s.size += int64(n)
	return n, err
}

// complete checks the file that an etcdraft node needs with log, and gives it its name. If from is
// not empty, it first copies the file at that path. A log of another program needs nothing.
func (s *importedSnapshot) complete(log *wal.Log, from string) error {
	name, ok := raftfile.Named(log.Meta())
	if !ok && from != "" {
		return errors.New("-snapshot is for the log of an etcdraft node, but no meta of this log names a snapshot")
	} else if !ok {
		return nil
	}
	if err := s.copy(from); err != nil {
		return err
	}
	err := segment.ErrCorrupt
	if s.file != nil {
		err = raftfile.Verify(name, io.NewSectionReader(s.file, 0, s.size))
	}
	if errors.Is(err, segment.ErrCorrupt) {
		return fmt.Errorf("the raft node needs the file %s, which is damaged or missing in %s: "+
			"pass -snapshot with that file from the old directory, a backup or another node. %s",
			name, cmp.Or(from, "the input"), recordsOnlyAdvice)
	}
	if err != nil {
		return err
	}
	if err := errors.Join(s.file.Sync(), s.close()); err != nil {
		return err
	}
	return s.dir.FS.RenameNew(filepath.Join(s.dir.Path, importedName), filepath.Join(s.dir.Path, name))
}

// copy writes the file at path, unless that is empty.
func (s *importedSnapshot) copy(path string) error {
	if path == "" {
		return nil
	}
	in, _, err := s.open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	_, err = io.Copy(s, in)
	return err
}

func (s *importedSnapshot) close() (err error) {
	if s.file != nil {
		err = s.file.Close()
		s.file = nil
	}
	return err
}
