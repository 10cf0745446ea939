package storage

import (
	"cmp"
	"math"
	"sync/atomic"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// This file says when compaction must start, and how much of the disk it may take.

// Room returns the bytes that appends to compacted logs may take before the disk counts as full. It is huge if that is unknown.
func (s *Space) Room() int64 {
	room := s.roomBesideStep()
	if s.measure != nil {
		if besideReserve, err := s.measure(); err == nil {
			room = min(room, besideReserve)
		}
	}
	return room - minRoom
}

// stepRoom returns the bytes that a compaction needs on a disk of total bytes: one segment, and half as much again.
func stepRoom(total int64) int64 { return defaultReserve(total) / 4 * 3 }

func (s *Space) roomBesideStep() int64 {
	free, total := s.Size()
	if total == 0 {
		return math.MaxInt64
	}
	return free - stepRoom(total)
}

// takeBesideStep books an append to a compacted log that the default reserve does not stop. If such a log
// took the room of its own compaction, only a trim could free the disk again.
func (s *Space) takeBesideStep(where string, size int64, config *pb.LogConfig) error {
	b := &s.besideStep
	b.Lock()
	defer b.Unlock()
	if time.Since(b.measured) > measureWhenShort {
		b.room = s.roomBesideStep()
		b.measured = time.Now()
	}
	if s.measure == nil { // otherwise Take notes the room
		s.decline.note(b.room)
	}
	if size > b.room {
		return reason.New(reason.NoSpace, "%s: only the room for compaction is left on the disk; %s", where, RoomAdviceFor(config))
	}
	b.room -= size
	return nil
}

// segmentSize returns the size of a partition's largest segment. A compaction frees whole segments, and
// must first copy their records. So on a small disk, a segment takes at most half of the default reserve.
func (s *Space) segmentSize(config *pb.LogConfig) int64 {
	size := cmp.Or(int64(config.GetSegmentBytes()), wal.DefaultSegmentSize)
	if _, total := s.Size(); total > 0 {
		return min(size, max(total/reserveShare/2, minSegmentLimit))
	}
	return size
}

const minSegmentLimit = 128 << 10 // bytes

// CompactionStep returns the bytes that a compaction should write before it frees any. A step leaves most of the room
// to appends. If those have none, it takes two thirds of the reserve: each run has a fixed cost,
// so tiny steps would use the reserve up.
func (s *Space) CompactionStep() int64 {
	free, total := s.Size()
	if total == 0 {
		return math.MaxInt64
	}
	reserve := max(s.reserved(total), stepRoom(total))
	return max((free-reserve)/4, min(free, reserve)/3*2)
}

// RoomToCompact lets a compaction write size bytes. It may use most of the reserve, since it frees
// space afterwards. If the logs are in memory, a running compaction may exceed their limit.
func (s *Space) RoomToCompact(where string, size int64) error {
	free, total := s.Size()
	if kept := min(s.reserved(total)/16, maxFloor); total > 0 && free-size < kept {
		return reason.New(reason.NoSpace, "%s: the disk has %d KiB free, and compaction needs room for one more segment; %s",
			where, free>>10, RoomAdvice)
	}
	return nil
}

// RoomToCopyRuns is RoomToCompact for the runs of another replica. They free nothing until all have come.
func (s *Space) RoomToCopyRuns(where string, size int64) error {
	if free, total := s.Size(); total > 0 && free-size < s.reserved(total)/2 {
		return reason.New(reason.NoSpace, "%s: a copy of the compacted records needs more than half of the disk's reserve; %s", where, RoomAdvice)
	}
	return nil
}

// Halved returns a channel that gets a value whenever the room for appends has fallen to half. It is for one receiver.
func (s *Space) Halved() <-chan struct{} { return s.decline.halved }

// decline watches the room for appends.
type decline struct {
	peak   atomic.Int64 // the most room since the last signal, in bytes
	halved chan struct{}
}

func (d *decline) note(room int64) {
	switch peak := d.peak.Load(); {
	case room > peak:
		d.peak.Store(room)
	case peak > 0 && room <= peak/2:
		d.peak.Store(room)
		select {
		case d.halved <- struct{}{}:
		default:
		}
	}
}
