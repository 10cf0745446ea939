package streams

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/internal/inner"
)

// This file frees a full disk. To drop a segment, the set must first move its live records, and that takes space. So appends
// leave room for the largest segment and an index. This guarantees that a relief can pass any number of live segments.

// plenty is more than the room for any segment, in bytes.
const plenty = 16 << 30

// keepRoom makes appends leave room for a relief from now on.
func (s *Set) keepRoom() {
	log := inner.Of(s.log)
	s.noteIndexRoom()
	space, err := vfs.SpaceOf(log.FS, log.Dir)
	if err == nil && space.Free < 3*s.sizes.batch+s.sizes.spare+s.indexRoom() {
		s.log.Segments() // or the first appends could take the room, before a census has learnt the sizes
	}
	log.RaiseKeepFree(s.roomToKeep)
}

// roomToKeep returns the bytes that appends must leave free, on a disk with so many free bytes. It is at most a third
// of the space that the set can have: a small disk must still take a large record.
func (s *Set) roomToKeep(free int64) int64 {
	besides := s.indexRoom() + s.sizes.spare
	if free > besides+plenty {
		s.cleaner.capacity.Store(0)
		return 0
	}
	largest, total := inner.Of(s.log).SegmentBytes()
	s.cleaner.capacity.Store(total + free)
	return min(largest+largest/8+besides, (total+free)/3)
}

// worthMoves returns the dead bytes from which the set moves records for them, however few are live. On a small disk it
// must begin before appends fail.
func (s *Set) worthMoves() int64 {
	if capacity := s.cleaner.capacity.Load(); capacity > 0 {
		return min(s.sizes.segment, max(capacity/4, leastStep))
	}
	return s.sizes.segment
}

func (s *Set) noteIndexRoom() {
	s.lock()
	defer s.mu.Unlock()
	s.cleaner.indexRoom.Store(s.mu.indexBytes()*5/2 + int64(s.journal.applied) + 2*wal.MinSegmentSize)
	s.cleaner.notedAt.Store(uint64(s.mu.applied))
}

// indexRoom returns the bytes that a relief needs for its index and its recaps. The cleaner may lag behind the appends, so each
// op since its last note counts as a live record.
func (s *Set) indexRoom() int64 {
	const roomOfRecord = 28 // bytes
	noted := LSN(s.cleaner.notedAt.Load())
	return s.cleaner.indexRoom.Load() + roomOfRecord*int64(max(s.log.LastLSN(), noted)-noted)
}

// budget is the space that a relief may take, in bytes.
type budget struct {
	room  int64 // at most. Truncations need the rest
	round int64 // for a round, unless one segment needs more
	step  int64 // of moves. On a full disk each is a segment. Small ones would take more space than a round frees
}

func (s *Set) takeBudget() (b budget, err error) {
	room, atOnce, err := inner.Of(s.log).Room()
	if errors.Is(err, errors.ErrUnsupported) {
		room, atOnce, err = s.sizes.keepFree, s.sizes.keepFree, nil
	}
	b.room = room - max(s.sizes.keepFree/8, wal.MinSegmentSize)
	b.round = min(b.room, room-s.sizes.keepFree/2)
	if s.holder() != "" { // no round would give the space back
		b.room = b.round
	}
	largest, _ := inner.Of(s.log).SegmentBytes()
	b.step = max(min(atOnce*3/4, largest, s.sizes.segment, mostStep), wal.MinSegmentSize)
	return b, err
}

// relieve drops segments with the space that appends leave free, as long as that gains space. Requires cleaner.working.
func (s *Set) relieve(ctx context.Context) error {
	for rotated, end := false, s.log.LastLSN(); s.log.FirstLSN() <= end; {
		if inner.Of(s.log).HasUnneeded() {
			if err := s.log.Reclaim(ctx); err != nil && !errors.Is(err, wal.ErrNoSpace) { // it has freed what it could
				return err
			}
		}
		c := s.takeCensus()
		if c.keepsBelow(s.log.FirstLSN()) || s.isHeldBack() { // an archive or a hold keeps them, so a move would gain nothing
			return nil
		}
		b, err := s.takeBudget()
		if err != nil {
			return err
		}
		if !rotated && c.planRelief(s.belowStuck(&c, len(c.segments)), b.room, b.round, b.step).segments > c.old() {
			rotated = true
			if s.log.Rotate() == nil {
				continue
			}
		}
		r := c.planRelief(s.belowStuck(&c, c.old()), b.room, b.round, b.step)
		if r.segments == 0 {
			return nil
		}
		first := s.log.FirstLSN()
		s.cleaner.reliefStep = b.step
		if err := s.dropSegments(ctx, &c, r.round, true); err != nil || s.log.FirstLSN() == first { // a hold keeps them
			return err
		}
	}
	return nil
}

// withRelief calls drop. If the disk is too full for that, it relieves the disk, and calls drop again. Requires cleaner.working.
func (s *Set) withRelief(ctx context.Context, drop func() error) error {
	if !s.isFull() {
		if err := drop(); !errors.Is(err, wal.ErrNoSpace) {
			return err
		}
	}
	if err := s.relieve(ctx); err != nil {
		return err
	}
	return s.withRemedy(drop())
}

// withRemedy adds to an ErrNoSpace how much space a relief lacks. Requires cleaner.working.
func (s *Set) withRemedy(err error) error {
	if !errors.Is(err, wal.ErrNoSpace) {
		return err
	}
	c := s.takeCensus()
	b, failed := s.takeBudget()
	need := c.planRelief(c.old(), math.MaxInt64, b.round, b.step).room
	if failed != nil || need <= max(0, b.room) {
		return err
	}
	lacks := need + need/8 - b.room // the plan is an estimate
	return fmt.Errorf("streams: the set cannot move its oldest records: free %d bytes on its disk, or truncate the streams "+
		"that walctl ls lists first: %w", lacks, err)
}
