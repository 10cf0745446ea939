package supply

import (
	"cmp"
	"fmt"
	"math"
	"syscall"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// This file decides how much space the log reserves. The log holds at most four files with unused
// space: the active segment, the next one, and MaxSpares for reuse. So Limit bounds them all.

// Space has the options of the log that are about space. Package wal describes them.
type Space struct {
	First    int64 // bytes
	GrowTo   int64 // bytes
	KeepFree int64 // bytes
	Headroom int64 // bytes
	NoZeros  bool
}

const (
	freeShare = 16 // a segment takes at most this part of the free space

	// However little data is live, a segment may have smallSize bytes, since each one costs
	// syncs. Many logs may share a disk, so it then takes at most this part of the free space.
	smallSize  = 4 << 20
	smallShare = 1024

	leastSize   = 8 << 10 // bytes of a segment that takes the space of Space.KeepFree
	reviewEvery = 1 << 20 // bytes of records
)

// Limit returns the largest size for a segment, in bytes, if the log gets need more bytes.
func (s *Supply) Limit(need int64) int64 {
	free := s.free.Load()
	small := cmp.Or(s.space.First, max(s.first, min(smallSize, free/smallShare)))
	limit := min(max(small, s.live.segment.Load()+growth*need), max(FirstSize, free/freeShare))
	if s.KeepsFree() {
		limit = min(limit, max(leastSize, free/2))
	}
	if s.space.Headroom > 0 {
		limit = min(limit, max(leastSize, free/smallShare, s.aboveHeadroom()/freeShare))
	}
	return min(limit, s.most)
}

// Grow enlarges w, the active segment, so that it has at least end bytes. It quadruples the file, up to
// Space.GrowTo, if the free space allows. It returns the size, or 0 if the segment must end instead.
// Only the leader may call it.
func (s *Supply) Grow(w *segment.Writer, end int64) int64 {
	if end > s.space.GrowTo {
		return 0
	} else if end <= w.Reserved() {
		return w.Reserved()
	}
	s.measure()
	size := max(end, min(4*w.Reserved(), s.space.GrowTo, w.Reserved()+max(leastSize, s.aboveHeadroom()/smallShare)))
	if s.Allow(w, size) != nil || w.Reserve(size) != nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.size = max(s.mu.size, size)
	return size
}

// aboveHeadroom returns the bytes that were free beyond Space.Headroom, at the last look.
func (s *Supply) aboveHeadroom() int64 {
	return s.free.Load() - max(0, s.space.Headroom-s.keep.Load())
}

// errHeadroom says that a segment is not made ahead. The append that needs it makes it.
var errHeadroom = &NotReadyError{fmt.Errorf("only the headroom is left: %w", syscall.ENOSPC)}

// Review deletes the unused files if they have more than twice the size that Limit allows now. The
// margin keeps a log from deleting a file and making it again. Only the leader may call Review.
func (s *Supply) Review() {
	s.unreviewed = 0
	s.measure()
	most := 2 * s.Limit(0)
	s.mu.Lock()
	ready, spares := s.mu.ready, len(s.mu.spares) > 0 && s.mu.spareSize > most
	s.mu.Unlock()
	if spares {
		s.FreeSpares()
	}
	if ready != nil && ready.Header().Size > most {
		s.giveUp(ready)
	}
}

// StartSmall deletes the unused files, and lets the segments grow from a small size again. On a full disk the segment that
// is ready stays, since another program may take its space. Only the leader may call StartSmall.
func (s *Supply) StartSmall() {
	s.forgetSize()
	s.mu.Lock()
	s.mu.least = s.small
	s.mu.Unlock()
	s.filled.Store(0) // with early, the old segment would enlarge the one after the small one
	s.measure()
	if s.free.Load() >= s.small-s.keep.Load() {
		s.deleteLargeReady()
	}
}

// forgetSize deletes the files that are kept for reuse, so that the next segment to be made has the size mu.least.
func (s *Supply) forgetSize() {
	s.awaitReady() // it would set the size
	s.mu.Lock()
	s.mu.size = 0
	s.mu.Unlock()
	s.FreeSpares()
}

func (s *Supply) deleteLargeReady() {
	if ready := s.awaitReady(); ready != nil && s.IsLarge(ready.Reserved()) {
		s.giveUp(ready)
	}
}

// IsLarge reports whether a file of size bytes is worth replacing by a small one.
func (s *Supply) IsLarge(size int64) bool { return size >= growth*s.small }

// HasGrown reports whether a file of size bytes is large, and also much larger than the first segment.
func (s *Supply) HasGrown(size int64) bool { return size >= growth*s.first }

// DeleteUnused deletes the segment that is ready if it is large, and the files that are kept for reuse. The removals that are
// queued keep none either. DeleteUnused does not wait for them: they may be thousands. Only the leader may call it.
func (s *Supply) DeleteUnused() {
	s.deleteLargeReady()
	s.FreeSpares()
	s.Remove(func() { s.FreeSpares() }) // the removal that runs may keep its file
}

// awaitReady waits until no segment is being made. It returns the one that is ready, or nil.
func (s *Supply) awaitReady() *segment.Writer {
	s.hurryUp()
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.mu.preparing {
		s.idle.Wait()
	}
	return s.mu.ready
}

// measure looks at the free space. If that is not known, only a full disk limits the log.
func (s *Supply) measure() {
	space, err := vfs.SpaceOf(s.dir, s.path)
	if err != nil {
		s.free.Store(math.MaxInt64)
		return
	}
	keep := s.KeepFreeAt(space.Free)
	s.keep.Store(keep)
	s.free.Store(space.Free - keep)
}

// RaiseKeepFree makes the log leave need(free) bytes of the disk free, if that is more than Space.KeepFree.
func (s *Supply) RaiseKeepFree(need func(free int64) int64) { s.need.Store(&need) }

// SuspendRaise undoes RaiseKeepFree until the call of resume.
func (s *Supply) SuspendRaise() (resume func()) {
	need := s.need.Swap(nil)
	return func() { s.need.CompareAndSwap(nil, need) }
}

// KeepFreeAt returns the bytes that records must leave free, on a disk with so many free bytes.
func (s *Supply) KeepFreeAt(free int64) int64 {
	need := s.need.Load()
	if need == nil || !s.KeepsFree() {
		return s.space.KeepFree
	}
	return max(s.space.KeepFree, (*need)(free))
}

// Room is the bytes that a log can still write, with the space that it leaves free.
type Room struct {
	Active int64 // in the active segment
	Next   int64 // in later ones
}

// Room first deletes the files that the log has dropped. active may be nil. Only the leader may call it.
func (s *Supply) Room(active *segment.Writer) (Room, error) {
	s.FreeSpares()
	s.Await()
	s.FreeSpares() // a removal may have kept another file
	ready := s.awaitReady()
	space, err := vfs.SpaceOf(s.dir, s.path)
	return Room{Active: unused(active), Next: space.Free + unused(ready)}, err
}

// unused returns the bytes that w, which may be nil, has certainly reserved for further groups.
func unused(w *segment.Writer) int64 {
	if w == nil || !w.File().InPlace() {
		return 0
	}
	return max(0, w.Reserved()-w.Off())
}

// KeepsFree reports whether the log leaves space free.
func (s *Supply) KeepsFree() bool { return s.space.KeepFree > 0 }

// Allow returns the error of a full disk if Space.KeepFree forbids records that need a file of size
// bytes. w is their segment; nil: the next one. Only the leader may call Allow.
func (s *Supply) Allow(w *segment.Writer, size int64) error {
	if !s.KeepsFree() || s.lacking(w, size) == 0 && s.free.Load() >= 0 {
		return nil
	}
	return s.WithRoom(func() error {
		s.Review()
		s.measure() // without the files that Review has deleted
		return s.afford(s.lacking(w, size))
	})
}

// lacking returns how many bytes of the disk it takes to give w that size. w is as in Allow.
func (s *Supply) lacking(w *segment.Writer, size int64) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	w = cmp.Or(w, s.mu.ready)
	if w == nil {
		return max(size, leastSize)
	}
	return max(0, size-w.Reserved())
}

// afford returns the error of a full disk if size more bytes would take from Space.KeepFree.
func (s *Supply) afford(size int64) error {
	if keep, free := s.keep.Load(), s.free.Load(); keep > 0 && free < size {
		return &NotReadyError{fmt.Errorf("%s: the disk has %d bytes free, want %d and the %d that the log keeps free (Options.KeepFree): %w",
			s.path, free+keep, size, keep, syscall.ENOSPC)}
	}
	return nil
}
