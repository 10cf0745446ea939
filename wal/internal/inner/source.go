package inner

import (
	"sync"

	"github.com/tidemark/tidemark/internal/format/holdmark"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

// Source shows a log to one continuous copy: as segments with their bytes, where the public methods show records. A writable
// log drops no segment that the copy lacks, within the limit of NewSource. It stores that hold as a mark, so the hold lasts
// until [Log.EndCopy]. image.go has the methods that read the log.
type Source struct {
	*Log
	detach sync.Once
}

// NewSource returns a Source that holds at most that many bytes which the log itself does not need; 0: any number. It takes
// over from Options.AwaitArchive. The caller then calls StoreMark.
func (l *Log) NewSource(most int64) *Source {
	if !l.IsReadOnly() {
		l.lasting.Attach(most)
	}
	return &Source{Log: l}
}

// Bounds is wal.Log.Bounds, but never calls the file system.
func (s *Source) Bounds() (first, last segment.LSN) { return s.chain.Bounds() }

// Epoch returns a number that changes with each TruncateBack and Reset.
func (s *Source) Epoch() uint64 { return s.chain.Rewinds.Now() }

// Unchanged returns the highest LSN up to last whose record is still the same as in epoch, or has only
// been dropped at the front. It returns 0 if there is none, or if a read-only log cannot tell.
func (s *Source) Unchanged(epoch uint64, last segment.LSN) segment.LSN {
	if s.viewer != nil && !s.chain.Rewinds.Is(epoch) {
		return 0
	}
	return s.chain.Rewinds.Unchanged(epoch, last)
}

// Behind returns how many bytes the log has after the first length bytes of segment id.
func (s *Source) Behind(id uint64, length int64) (n int64) {
	list := *s.chain.List()
	for _, later := range list[list.From(id):] {
		n += later.End.Load()
		if later.ID == id {
			n = max(0, n-length)
		}
	}
	return n
}

// Exceeded reports whether the log has dropped held segments because of the limit of NewSource, since ForgetExcess.
func (s *Source) Exceeded() bool { return !s.IsReadOnly() && s.lasting.Hold().Exceeded.Load() }

// ForgetExcess is for a copy that has joined the log again.
func (s *Source) ForgetExcess() {
	if !s.IsReadOnly() {
		s.lasting.Hold().Exceeded.Store(false)
	}
}

// Mark returns the mark of the log, or the zero one. A read-only log looks at its directory.
func (s *Source) Mark() (m holdmark.Mark, err error) {
	if s.IsReadOnly() {
		m, _, err = holdmark.Read(s.FS, s.Dir)
		return m, err
	}
	m, _ = s.lasting.Marks()
	return m, nil
}

// Bind names the copy in the mark, and raises its version above that one. It returns false if the mark names another copy,
// or the log is read-only.
func (s *Source) Bind(id string, above uint64) bool {
	return !s.IsReadOnly() && s.lasting.Bind(id, above)
}

// Refused takes back a mark that names no copy yet. The hold then ends with Close.
func (s *Source) Refused() {
	if !s.IsReadOnly() {
		s.lasting.Refused()
	}
}

// StoreMark makes the changes of the mark durable. It returns the durable mark, also after an error. It requires a writable log.
func (s *Source) StoreMark() (holdmark.Mark, error) {
	err := s.lasting.Store()
	if vfs.IsNoSpace(err) {
		err = s.WithRoom(s.lasting.Store)
	}
	_, stored := s.lasting.Marks()
	return stored, err
}

// Release says that the copy with that id has all segments before from, and length bytes of that one. If the log has only held
// those segments, it drops them now. The caller then calls StoreMark.
func (s *Source) Release(id string, from uint64, length int64) error {
	if s.IsReadOnly() {
		return nil
	}
	s.lasting.Advance(id, chain.Place{ID: from, Length: length})
	if spent := s.chain.Spent(); len(spent) == 0 || spent[0].ID >= from {
		return nil
	}
	return s.sweep()
}

func (l *Log) sweep() error {
	defer l.holds.Released()
	return l.line.Upkeep().Sweep()
}

// Close says that the copier has ended. A marked log keeps its hold. Close does not wait for the disk.
func (s *Source) Close() {
	if !s.IsReadOnly() {
		s.detach.Do(s.lasting.Detach)
		s.holds.Released()
	}
}

// HasCopy reports whether the log keeps the segments that a continuous copy lacks.
func (l *Log) HasCopy() bool { return len(l.chain.Holds.All()) > 0 }

// HeldNote returns what the error for a full disk adds about the segments that a continuous copy lacks, or "". It does no I/O.
func (l *Log) HeldNote() string { return l.chain.HeldNote() }

// EndCopy durably ends the hold of a [Source], and drops the segments that only that has needed. It refuses while a Source
// is open. It requires a writable log.
func (l *Log) EndCopy() error {
	err := l.lasting.End()
	if err != nil {
		return err
	}
	return l.sweep()
}
