package moves

import (
	"cmp"
	"maps"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/wal"
)

// A Census is what the members have just said about their disks, and about some partitions. A plan
// needs one to know what fits. The zero value knows nothing, and holds no move back.
type Census struct {
	// Spare has the bytes that copies may take, for each member that has answered. It is negative
	// if the member has too little room for appends.
	Spare map[uint64]int64

	Short      []uint64            // the members that refuse appends for lack of space
	Partitions map[uint64]Measured // by group
}

// Unlimited is the spare of a member that does not tell its own.
const Unlimited = 1 << 62

// Measured describes the replicas of a partition.
type Measured struct {
	Size    int64            // bytes, of the largest replica
	Held    map[uint64]int64 // bytes, for each member that has answered
	Whole   []uint64         // the members that need no copy, as far as the catalog knows
	Lagging []uint64         // the members with a replica that has stopped, or has not caught up
}

const (
	emptyCopy  = 32 << 10 // bytes, of a replica without records
	aheadShare = 32       // a segment takes at most 1/16 of the room that is left, so half of that while copies fill it
)

// size returns the bytes of a partition's records.
func (c Census) size(s logs.Slot) int64 { return c.Partitions[s.Group()].Size }

// CopySize estimates the bytes that a new replica takes on a member. A log allocates about one segment ahead, but
// less if it is small or the disk is nearly full.
func (c Census) CopySize(s logs.Slot, member uint64) int64 {
	segment := cmp.Or(int64(s.Log.Config.SegmentBytes), wal.DefaultSegmentSize)
	return c.size(s) + max(emptyCopy, min(segment, c.size(s), c.Spare[member]/aheadShare))
}

// missing returns the bytes that a member has to copy until it has a partition.
func (c Census) missing(s logs.Slot, member uint64) int64 {
	m, found := c.Partitions[s.Group()]
	switch {
	case found && !slices.Contains(m.Whole, member):
		return c.CopySize(s, member) - m.Held[member]
	case slices.Contains(m.Lagging, member):
		return max(1, m.Size-m.Held[member])
	}
	return 0
}

// laggards returns the members that lag in some partition of a log.
func (c Census) laggards(log *pb.LogCommand) map[uint64]bool {
	all := map[uint64]bool{}
	for n := range int(log.Config.Partitions) {
		for _, id := range c.Partitions[logs.GroupID(log.LogId, n)].Lagging {
			all[id] = true
		}
	}
	return all
}

// A Room has the bytes that are left for further copies, by member. It never counts on a replica that
// is about to leave: two members could each wait for the other.
type Room map[uint64]int64

// Room returns the room beside the copies that run.
func (c Census) Room(v logs.View) Room {
	room := Room(maps.Clone(c.Spare))
	for s := range v.Slots {
		if p := s.Placement(); p.Moving {
			for _, member := range logs.MembersOf(slices.Concat(p.Replicas, p.Renewed)) {
				room.Take(member, c.missing(s, member))
			}
		}
	}
	return room
}

// Take books size bytes.
func (r Room) Take(member uint64, size int64) {
	if _, known := r[member]; known {
		r[member] -= size
	}
}

// Lacks returns how many more bytes a member needs to take size bytes, as far as that is known.
func (r Room) Lacks(member uint64, size int64) int64 {
	if left, known := r[member]; known {
		return max(0, size-left)
	}
	return 0
}
