package minimal

import (
	"errors"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// Files says where the files of segments come from.
type Files int

// The kinds of files.
const (
	Reserved Files = iota // new ones
	Zeroed                // new ones, filled with zeros
	Recycled              // two that take turns
)

// OnSegments returns a Commit that also does what the log's format requires: it writes frames and groups to segments of
// size bytes in dir. It makes the next segment in the background, and seals none. The first two are ready when it returns.
func OnSegments(dir string, size int64, files Files) (*Commit, error) {
	s := &segments{dir: dir, size: size, files: files, next: make(chan made, 1)}
	s.makeNext(nil)
	if err := s.rotate(); err != nil {
		return nil, errors.Join(err, s.close())
	}
	s.next <- <-s.next
	return newCommit(s, segment.GroupHeaderSize), nil
}

type segments struct {
	dir   string
	size  int64
	files Files

	active *segment.Writer
	next   chan made // holds one value, except while makeNext runs
	lastID uint64
}

type made struct {
	writer *segment.Writer
	err    error
}

func (s *segments) write(group []byte) error {
	if s.active.Off()+int64(len(group)) > s.size {
		if err := s.rotate(); err != nil {
			return err
		}
	}
	if err := s.active.Write(group); err != nil {
		return err
	}
	return s.active.Sync()
}

func (s *segments) rotate() error {
	next := <-s.next
	if next.err != nil {
		s.next <- next
		return next.err
	}
	go s.makeNext(s.active)
	s.active = next.writer
	s.active.SyncsFollow()
	return s.active.Open(segment.Opening{}, nil, 1, make([]byte, segment.GroupHeaderSize), false)
}

// makeNext closes full, unless it is nil, and makes the next segment.
func (s *segments) makeNext(full *segment.Writer) {
	s.lastID++
	header := segment.Header{ID: s.lastID, Salt: s.lastID, Unit: 8}
	var next made
	if full != nil {
		next.err = full.Close()
	}
	switch {
	case next.err != nil:
	case s.files == Recycled && full != nil:
		next.writer, next.err = segment.Reuse(vfs.OS(), s.dir, full.Path(), header, s.size, nil)
	case s.files == Reserved:
		next.writer, next.err = segment.Create(vfs.OS(), s.dir, header, s.size, nil)
	default:
		next.writer, next.err = segment.Create(vfs.OS(), s.dir, header, s.size, func(_, _ int64) bool { return true })
	}
	s.next <- next
}

func (s *segments) close() (err error) {
	next := <-s.next
	for _, w := range []*segment.Writer{s.active, next.writer} {
		if w != nil {
			err = errors.Join(err, w.Close())
		}
	}
	return err
}
