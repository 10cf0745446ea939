package storage

import (
	"cmp"
	"math"
	"sync/atomic"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

// This file says when compaction must start, and how much of the disk it may take.

// Room returns the bytes that appends may take before the disk counts as full. It is math.MaxInt64 if that is unknown.
func (s *Space) Room() int64 {
	if s.measure != nil {
		if room, err := s.measure(); err == nil {
			return room - minRoom
		}
	} else if free, total := s.Size(); total > 0 {
		return free - minRoom
	}
	return math.MaxInt64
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
	reserve := s.reserved(total)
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
