package chain

import (
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// Sectors notes the reads of segments that the disk has failed.
//
// A disk may try a bad sector for seconds before it gives up, and a read of one record tries it several times. So
// reads of a page that has failed slowly fail at once for a while.
type Sectors struct {
	// Report gets the first error in a file, and a further one each minute. Set it before the first read.
	Report func(*segment.UnreadableError)

	slow    atomic.Pointer[[]slowPage] // stored under mu
	reports reports

	mu     sync.Mutex
	count  uint64
	newest *segment.UnreadableError
}

// slowPage is a page of a file that no read tries before until.
type slowPage struct {
	path  string
	off   int64
	err   error
	until time.Time
}

const (
	pageSize    = 4 << 10
	slowFailure = 500 * time.Millisecond

	// restFor limits the work that a bad sector causes to a twentieth of the time.
	restFor = 20
)

// Stats returns the number of errors, and the newest one or nil.
func (s *Sectors) Stats() (count uint64, newest error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.newest == nil {
		return 0, nil
	}
	return s.count, s.newest
}

// Note counts e, and reports it if that is due.
func (s *Sectors) Note(e *segment.UnreadableError) {
	s.mu.Lock()
	s.count++
	s.newest = e
	s.mu.Unlock()
	if s.Report != nil && s.reports.take(e.Path) {
		s.Report(e)
	}
}

// read is file.ReadAt for the file at path.
func (s *Sectors) read(file io.ReaderAt, path string, p []byte, off int64) (int, error) {
	if err := s.known(path, off, off+int64(len(p))); err != nil {
		return 0, err
	}
	began := time.Now()
	n, err := file.ReadAt(p, off)
	if err == nil || !vfs.IsUnreadable(err) {
		return n, err
	}
	at, last := off+int64(n), off+int64(len(p))-1
	if n > 0 || at/pageSize == last/pageSize { // otherwise the caller's smaller reads find the place
		s.Note(&segment.UnreadableError{Path: path, Offset: at, Err: err})
		if took := time.Since(began); took >= slowFailure {
			s.avoid(slowPage{path, at / pageSize * pageSize, err, time.Now().Add(restFor * took)})
		}
	}
	return n, err
}

// known returns the error of a slow page in [off, end), or nil.
func (s *Sectors) known(path string, off, end int64) error {
	slow := s.slow.Load()
	if slow == nil {
		return nil
	}
	for _, page := range *slow {
		if page.path == path && page.off < end && off < page.off+pageSize && time.Now().Before(page.until) {
			return page.err
		}
	}
	return nil
}

func (s *Sectors) avoid(page slowPage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	pages := []slowPage{page}
	if old := s.slow.Load(); old != nil {
		pages = append(pages, *old...)
	}
	pages = slices.DeleteFunc(pages, func(p slowPage) bool { return time.Now().After(p.until) })
	s.slow.Store(&pages)
}
