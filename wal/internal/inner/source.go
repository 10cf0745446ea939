package inner

import (
	"time"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

// Source shows a log to one continuous copy: as segments with their bytes, where the public methods show records. Until
// Close, a writable log drops no segment that the copy lacks, within the limit of NewSource. image.go has the methods that
// read the log.
type Source struct {
	*Log
	hold *chain.SegmentHold
}

// SourceName names the hold of a Source in the file HOLDS.
const SourceName = "archive"

// NewSource returns a Source that holds all segments, but at most that many bytes which the log itself does not need; 0: any
// number. It takes over from Options.AwaitArchive.
func (l *Log) NewSource(most int64) *Source { return &Source{l, l.chain.Holds.Add(SourceName, most)} }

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
func (s *Source) Exceeded() bool { return s.hold.Exceeded.Load() }

// ForgetExcess is for a copy that has joined the log again.
func (s *Source) ForgetExcess() { s.hold.Exceeded.Store(false) }

// Release says that the copy has all segments before the one with that id. If the log has only held them, it drops them now.
func (s *Source) Release(id uint64) error {
	s.hold.From.Store(id)
	if s.IsReadOnly() {
		return nil
	}
	if spent := s.chain.Spent(); len(spent) == 0 || spent[0].ID >= id {
		return nil
	}
	defer s.holds.Released()
	return s.line.Upkeep().Sweep()
}

// Close lets the log drop the segments that the copy lacks. An owner truncates its log by itself, also while it closes. So
// for such a log the hold lasts for the time of grace: see [Log.EndGrace] and [Log.ProlongGrace].
func (s *Source) Close(grace time.Duration) {
	if !s.owned {
		s.endHold()
		return
	}
	s.hold.Lapsing.Store(true)
	first := s.chain.First.Load()
	time.AfterFunc(grace, func() {
		s.endHold()
		if s.chain.First.Load() != first { // completes the truncations of that time
			_ = s.line.Upkeep().Sweep() // the log may be closed; otherwise its next truncation tries again
		}
	})
}

func (s *Source) endHold() {
	s.chain.Holds.Remove(s.hold)
	if !s.IsReadOnly() {
		s.holds.Released()
	}
}
