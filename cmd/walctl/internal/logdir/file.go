package logdir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// This file reads single files, under whatever name.

// SurveyFile returns a survey of the one segment at path.
func SurveyFile(fsys vfs.FS, path string) (*Survey, error) {
	h, err := readHead(fsys, path, anyID)
	if err != nil {
		return nil, err
	}
	if h.HeaderErr != nil {
		return nil, h.HeaderErr
	}
	s := &Survey{Dir: Dir{fsys, path}, Single: true, Segments: []*Head{h}, FrontErr: fs.ErrNotExist}
	s.Layout = Arrange(s.Front, s.Segments)
	return s, nil
}

// IsFront reports whether the file is a FRONT, under whatever name.
func IsFront(fsys vfs.FS, path string) (bool, error) {
	file, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return false, err
	}
	defer file.Close()
	for _, off := range []int64{0, frontfile.Size / 2} {
		var b [8]byte
		if _, err := file.ReadAt(b[:], off); err != nil && err != io.EOF {
			return false, err
		}
		if frontfile.IsFront(b[:]) {
			return true, nil
		}
	}
	return filepath.Base(path) == segment.FrontName, nil
}

// anyID makes readHead take the id from the header.
const anyID = 0

// readHead reads the header and the opening group of the segment at path.
func readHead(fsys vfs.FS, path string, id uint64) (*Head, error) {
	file, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	h := &Head{File: segment.File{ReaderAt: file, Path: path}, ID: id, Size: info.Size}
	if id != anyID {
		h.Header, err = segment.ReadHeader(file, path, id)
		if errors.Is(err, segment.ErrUnreadable) {
			h.Header, err = recovery.RebuildHeader(recovery.Config{FS: fsys, Dir: filepath.Dir(path)}, id)
		}
	} else {
		buf := make([]byte, min(info.Size, segment.HeaderSize))
		if _, err := file.ReadAt(buf, 0); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		h.Header, err = segment.DecodeHeader(buf, path)
		h.ID = h.Header.ID
	}
	if err != nil {
		h.HeaderErr = err
		return h, fileError(err)
	}
	h.OpeningErr = h.ReadFirst(h.Size)
	return h, fileError(h.OpeningErr)
}

// fileError returns err if it comes from the file system. It returns nil if err reports damage
// or a newer version.
func fileError(err error) error {
	if errors.Is(err, segment.ErrCorrupt) || errors.Is(err, segment.ErrVersion) {
		return nil
	}
	return err
}

// IsSame reports whether two paths are known to lead to one file.
func IsSame(fsys vfs.FS, a, b string) bool {
	id := idOf(fsys, a)
	return id != vfs.FileID{} && id == idOf(fsys, b)
}

// idOf returns zero if the id is not known.
func idOf(fsys vfs.FS, path string) vfs.FileID {
	if !vfs.IsRegular(fsys, path) { // to open a pipe would wait for ever
		return vfs.FileID{}
	}
	file, err := fsys.Open(path, vfs.ReadOnly)
	if err != nil {
		return vfs.FileID{}
	}
	defer file.Close() // it was not even read
	info, _ := file.Stat()
	return info.ID
}
