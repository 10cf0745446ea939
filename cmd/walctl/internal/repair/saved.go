package repair

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/tidemark/tidemark/cmd/walctl/internal/logdir"
	"github.com/tidemark/tidemark/internal/vfs"
)

// savedFile is the file with the bytes that repair writes over. It is made when there are any.
type savedFile struct {
	fsys vfs.FS
	dir  string
	file vfs.File
	path string
	off  int64
}

// savedBytes is a line of the file.
type savedBytes struct {
	File   string `json:"file"`
	Offset int64  `json:"offset"`
	Old    []byte `json:"old"`
}

// create makes the file, with the time in its name. An earlier repair may have seen the same time: the
// clock of Windows stands still for milliseconds.
func (s *savedFile) create() error {
	for at := time.Now().UTC(); ; at = at.Add(time.Nanosecond) {
		path := filepath.Join(s.dir, logdir.SavedPrefix+at.Format("20060102T150405.000000000"))
		file, err := s.fsys.Create(path)
		if errors.Is(err, fs.ErrExist) {
			continue
		}
		if err != nil {
			return err
		}
		s.file = file
		s.path = path
		return s.fsys.SyncDir(s.dir)
	}
}

// save makes bytes durable in the file.
func (s *savedFile) save(path string, off int64, old []byte) error {
	if s.file == nil {
		if err := s.create(); err != nil {
			return err
		}
	}
	line, err := json.Marshal(savedBytes{filepath.Base(path), off, old})
	if err != nil {
		return err
	}
	n, err := s.file.WriteAt(append(line, '\n'), s.off)
	s.off += int64(n)
	if err != nil {
		return err
	}
	return s.file.Sync()
}

func (s *savedFile) close() error {
	if s.file == nil {
		return nil
	}
	err := s.file.Close()
	if s.off == 0 { // the disk was full
		err = errors.Join(err, s.fsys.Remove(s.path))
	}
	return err
}
