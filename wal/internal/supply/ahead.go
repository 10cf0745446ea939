package supply

import (
	"cmp"
	"time"

	"github.com/tidemark/tidemark/segment"
)

// This file makes the next segment in the background, and fills it with zeros.

// zerosBelow is a size in bytes. If the average sync writes less, the Supply fills segments with
// zeros before the log uses them. The disk then writes each byte twice. In return, a sync needs no
// commit of the file system's journal. With larger syncs, the zeros take as much time as they save.
const zerosBelow = 128 << 10

// rareFrom is how many bytes a log writes without a sync for a caller, before its syncs count as rare.
const rareFrom = 4 * zerosBelow

// urgentFrom is a size in bytes. If the average sync writes as much, the zeros take a large share of the disk's time.
const urgentFrom = 16 << 10

// fillFunc reports whether segment.Create is to write one more piece of zeros. written is how many
// of the file's size bytes it has written so far. A nil fillFunc means no zeros.
type fillFunc = func(written, size int64) bool

// Synced notes that a sync has made n bytes durable. Only the leader may call it.
func (s *Supply) Synced(n int64) {
	if s.always {
		s.noteSync(n)
	}
}

// Awaited notes that a sync begins for which callers wait. Unless the log syncs each group, only those syncs are worth
// zeros and reused files. Only the leader may call it.
func (s *Supply) Awaited() {
	s.noteSync(s.unawaited)
	s.unawaited = 0
	s.syncsOften.Store(s.always || s.perSync < zerosBelow)
}

func (s *Supply) noteSync(n int64) {
	if s.perSync == 0 {
		s.perSync = n
	}
	s.perSync += (n - s.perSync) / 8
}

// noteUnawaited notes a group of size bytes. If no caller waits for a long run of them, syncs have become rare.
func (s *Supply) noteUnawaited(size int64) {
	s.unawaited += size
	if !s.always && s.unawaited > rareFrom && s.syncsOften.Load() {
		s.syncsOften.Store(false)
	}
}

// zerosPay reports whether to fill the next segment with zeros. Before the first sync it decides by
// unsynced, the number of bytes that this sync will write. Only the leader may call it.
func (s *Supply) zerosPay(unsynced int64) bool {
	return s.syncsOften.Load() && !s.space.NoZeros && cmp.Or(s.perSync, unsynced) < zerosBelow
}

// zerosAreUrgent reports whether the zeros need all the time in which the active segment fills. A log that has
// been truncated waits instead: it may soon have a file to reuse, which needs no zeros. Only the leader may call it.
func (s *Supply) zerosAreUrgent() bool {
	return s.perSync >= urgentFrom && s.live.before == 0 && s.zerosPay(0)
}

// MakeAhead begins to make the next segment in the background once w, the active one, is half full.
// While segments are still growing, it begins at a quarter, because the larger next one takes
// longer to make. It begins at once if w is large and the zeros are urgent, or if w has its full size and appends
// wait for no sync. With Config.Early it waits only for the first sync, which it would slow down. Only the leader may call it.
func (s *Supply) MakeAhead(w *segment.Writer) {
	off, size := w.Off(), max(w.Header().Size, s.space.GrowTo)
	s.filled.Store(off)
	urgent := size >= min(slowFrom, s.most) && s.zerosAreUrgent()
	switch full := size >= s.most; {
	case s.early && (s.perSync > 0 || !s.always):
	case urgent, full && !s.syncsOften.Load():
	case off < size/4, off < size/2 && (full || size == s.space.GrowTo):
		return
	}
	s.mu.Lock()
	wanted := s.mu.ready == nil && !s.mu.preparing && s.mu.err == nil && !s.mu.closed
	s.mu.preparing = s.mu.preparing || wanted
	if wanted {
		s.mu.urgent = urgent
	}
	s.mu.Unlock()
	if !wanted {
		return
	}
	select { // an old request must not hurry this segment
	case <-s.hurry:
	default:
	}
	var fill fillFunc
	if s.zerosPay(off - w.Synced()) {
		fill = s.spread(off, size)
	}
	s.spawn(func() { s.makeAhead(fill) }) // not a job: it would wait for seals and removals
}

// MakeNow makes the next segment, if it is not ready, and waits for it. If that fails, the leader
// that needs the segment tries again and gets the error. Callers need not have the lead.
func (s *Supply) MakeNow() {
	s.hurryUp()
	s.mu.Lock()
	for s.mu.preparing {
		s.idle.Wait()
	}
	wanted := s.mu.ready == nil && s.mu.err == nil && !s.mu.closed
	s.mu.preparing = wanted
	s.mu.Unlock()
	if wanted {
		s.makeAhead(nil)
	}
}

func (s *Supply) makeAhead(fill fillFunc) {
	w, err := s.make(0, fill)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.ready = w
	s.mu.err = err
	s.mu.preparing = false
	s.idle.Broadcast()
}

// IsReady reports whether the next segment is ready.
func (s *Supply) IsReady() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.ready != nil
}

// fillPause is the shortest pause between two pieces of zeros that are not urgent. A pause is also
// at least as long as the last piece took. So syncs of the log get at least half of the disk's
// time.
const fillPause = 2 * time.Millisecond

// spread returns a fillFunc that spreads the pieces over the time in which the active segment grows
// from off to size bytes. It stops filling when the leader waits for the next segment.
func (s *Supply) spread(off, size int64) fillFunc {
	began := time.Now()
	pause := time.NewTimer(fillPause)
	return func(written, total int64) bool {
		defer func() { began = time.Now() }()
		select {
		case <-s.hurry:
			return false
		default:
		}
		if float64(written)*float64(size-off) <= float64(total)*float64(s.filled.Load()-off) {
			return true // the active segment fills faster
		}
		pause.Reset(max(fillPause, time.Since(began)))
		select {
		case <-s.hurry:
			return false
		case <-pause.C:
			return true
		}
	}
}

// hurryUp makes makeAhead stop filling its segment with zeros.
func (s *Supply) hurryUp() {
	select {
	case s.hurry <- struct{}{}:
	default:
	}
}
