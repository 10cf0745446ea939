package supply

import (
	"errors"

	"github.com/tidemark/tidemark/segment"
)

// This file makes new segments from the files of dropped ones. The blocks of such a file were
// written before, so a sync needs no commit of the file system's journal, and the file needs no new
// space. The Supply reuses a file only if nothing needs its content. Three steps guarantee that:
//
//	truncation       makes FRONT, or the opening of a later segment, durable without the file
//	removal          checks that no reader uses the file, and that it has no other name;
//	                 renames it to *.tmp
//	next segment     syncs the directory; checks for another name again; writes a header with
//	                 a new salt, and zeros after it; syncs; renames; syncs the directory
//
// Another process may have the file open. With the new salt none of the old records verify. The
// process then looks at the directory and finds that the log has dropped the segment.

// MaxSpares is how many files the Supply keeps for reuse. One is for the next segment. The other
// one serves logs whose truncations drop two segments each.
const MaxSpares = 2

// Recycle keeps the file of a dropped segment for reuse, or deletes it. unread is closed when no
// reader uses the file any more. Recycle does not wait for that.
func (s *Supply) Recycle(path string, unread <-chan struct{}) {
	if s.skipsRemovals() {
		return
	}
	if !isClosed(unread) {
		s.countUnread(unread)
	} else if s.setAside(path) {
		return
	}
	s.delete(path)
}

// Delete deletes the file of a dropped segment. unread is as in Recycle.
func (s *Supply) Delete(path string, unread <-chan struct{}) {
	if s.skipsRemovals() {
		return
	}
	if !isClosed(unread) {
		s.countUnread(unread)
	}
	s.delete(path)
}

func (s *Supply) delete(path string) {
	if err := s.dir.Remove(path); err != nil {
		s.logger.Warn("wal: the file of a dropped segment could not be deleted", "path", path, "err", err)
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// countUnread counts a removed file until unread is closed. The file system frees its space only
// then.
func (s *Supply) countUnread(unread <-chan struct{}) {
	s.mu.Lock()
	s.mu.stillRead++
	s.mu.Unlock()
	go func() {
		<-unread
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mu.stillRead--
		s.mu.ended++
		s.idle.Broadcast()
	}()
}

// setAside keeps the file of a dropped segment for reuse, and reports whether path is gone. It keeps a
// file only if that has about the size of the next segment, if fewer than MaxSpares are kept, and
// if callers often wait for a sync. Otherwise a reused file would save no time.
func (s *Supply) setAside(path string) bool {
	s.measure()
	s.mu.Lock()
	wanted := s.syncsOften.Load() && len(s.mu.spares) < MaxSpares && s.mu.size > 0 && !s.mu.scarce && !s.mu.closed
	size := s.sizeFor(0)
	s.mu.Unlock()
	if !wanted {
		return false
	}
	spare, err := segment.SetAside(s.dir, path, size-size/4, size+size/4)
	if err != nil {
		s.logger.Warn("wal: the file of a dropped segment could not be kept for reuse", "path", path, "err", err)
	}
	if spare == "" {
		return false
	}
	if !s.addSpare(spare, size) {
		s.delete(spare)
	}
	return true
}

// addSpare keeps a file for reuse, unless FreeSpares has run while it was set aside. Leave and StartSmall
// rely on that: their next segment must be a new file.
func (s *Supply) addSpare(path string, size int64) (added bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.scarce {
		return false
	}
	s.mu.spares = append(s.mu.spares, path)
	s.mu.spareSize = size
	return true
}

// reuse makes a segment from a kept file. If no kept file can be used, it returns nil, and the
// caller makes a new file. An error means that a new file could not be made either.
func (s *Supply) reuse(size int64, fill fillFunc) (*segment.Writer, error) {
	for path := s.spare(); path != ""; path = s.spare() {
		h, err := s.newHeader()
		if err != nil {
			return nil, noSegment(errors.Join(err, s.dir.Remove(path)))
		}
		w, err := segment.Reuse(s.dir, s.path, path, h, size, fill)
		if err == nil {
			s.noteMade(w)
			return w, nil
		}
		if err = noSegment(err); IsFatal(err) {
			return nil, err
		}
		s.logger.Warn("wal: a kept file could not be reused; another one takes its place", "path", path, "err", err)
	}
	return nil, nil
}

// spare takes one of the kept files, and returns its path. If there is none, it returns "".
func (s *Supply) spare() (path string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n := len(s.mu.spares); n > 0 {
		path, s.mu.spares = s.mu.spares[n-1], s.mu.spares[:n-1]
	}
	return path
}
