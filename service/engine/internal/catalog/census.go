package catalog

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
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
func (c Census) size(s Slot) int64 { return c.Partitions[s.Group()].Size }

// CopySize estimates the bytes that a new replica takes on a member. A log allocates about one segment ahead, but
// less if it is small or the disk is nearly full.
func (c Census) CopySize(s Slot, member uint64) int64 {
	segment := cmp.Or(int64(s.Log.Config.SegmentBytes), wal.DefaultSegmentSize)
	return c.size(s) + max(emptyCopy, min(segment, c.size(s), c.Spare[member]/aheadShare))
}

// missing returns the bytes that a member has to copy until it has a partition.
func (c Census) missing(s Slot, member uint64) int64 {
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
		for _, id := range c.Partitions[GroupID(log.LogId, n)].Lagging {
			all[id] = true
		}
	}
	return all
}

// A Room has the bytes that are left for further copies, by member. It never counts on a replica that
// is about to leave: two members could each wait for the other.
type Room map[uint64]int64

// Room returns the room beside the copies that run.
func (c Census) Room(v View) Room {
	room := Room(maps.Clone(c.Spare))
	for s := range v.Slots {
		if p := s.Placement(); p.Moving {
			for _, member := range MembersOf(slices.Concat(p.Replicas, p.Renewed)) {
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

// ErrRoom matches the obstacles that only free space removes. The text of an obstacle follows "waits for".
var ErrRoom = errors.New("room")

// NeedsRoom returns the obstacle of a member that lacks so many bytes.
func NeedsRoom(name string, lacks int64) error {
	return fmt.Errorf("%w on %s, which needs %s more", ErrRoom, name, humanize.IBytes(uint64(lacks)))
}

// Moves yields the partitions that move or wait to move, each with its obstacle or nil.
func (c Census) Moves(v View, r *pb.Roster) iter.Seq2[Slot, error] {
	return func(yield func(Slot, error) bool) {
		room := c.Room(v)
		for s := range v.Slots {
			if !s.Moves() {
				continue
			}
			var obstacle error
			if len(s.Placement().Next) > 0 {
				obstacle = c.admit(s, r, room)
			}
			if !yield(s, cmp.Or(obstacle, c.obstacle(s, r, room))) {
				return
			}
		}
	}
}

// admit books the room for the waiting move of a partition, or returns its obstacle.
func (c Census) admit(s Slot, r *pb.Roster, room Room) error {
	if c.Spare == nil {
		return nil
	}
	gets := s.newcomers()
	if len(gets) > 0 && len(c.Partitions[s.Group()].Held) == 0 {
		return errors.New("a member that has the partition")
	}
	for _, member := range gets {
		if err := c.checkAnswers(r, member); err != nil {
			return err
		} else if lacks := room.Lacks(member, c.CopySize(s, member)); lacks > 0 {
			return NeedsRoom(PeerByID(r, member).GetName(), lacks)
		}
	}
	if err := c.checkAppends(r, s.Voters(r), s.Placement().Next); err != nil {
		return err
	}
	for _, member := range gets {
		room.Take(member, c.CopySize(s, member))
	}
	return nil
}

// obstacle returns what the move of a partition waits for once it has begun, or nil.
func (c Census) obstacle(s Slot, r *pb.Roster, room Room) error {
	replicas, m := s.Replicas(r), c.Partitions[s.Group()]
	lagging := among(among(replicas.Members, m.Whole), m.Lagging)
	// If a move runs without a copy, its laggard may be a learner. Then a majority is not enough.
	if !blocks(len(lagging), len(replicas.Members)) && (len(replicas.Adding) > 0 || !s.Placement().Moving) {
		lagging = nil
	}
	for _, member := range slices.Concat(replicas.Adding, lagging) {
		if err := c.checkAnswers(r, member); err != nil {
			return err
		} else if c.Spare[member] < 0 {
			return NeedsRoom(PeerByID(r, member).GetName(), room.Lacks(member, 0))
		}
	}
	if len(lagging) > 0 {
		return fmt.Errorf("%s to catch up", namesOf(r, lagging))
	}
	return nil
}

func (c Census) checkAnswers(r *pb.Roster, member uint64) error {
	if _, answers := c.Spare[member]; !answers {
		return fmt.Errorf("%s, which does not answer", PeerByID(r, member).GetName())
	}
	return nil
}

// checkAppends returns an obstacle if the present voters take appends, and the next ones would lack the space.
func (c Census) checkAppends(r *pb.Roster, present, next []uint64) error {
	refuse := func(voters []uint64) bool {
		unable := 0
		for _, member := range voters {
			if _, answers := c.Spare[member]; !answers || slices.Contains(c.Short, member) {
				unable++
			}
		}
		return blocks(unable, len(voters))
	}
	if short := among(next, c.Short); len(short) > 0 && refuse(next) && !refuse(present) {
		return fmt.Errorf("%w on %s, since no majority could take appends without it", ErrRoom, namesOf(r, short))
	}
	return nil
}

// blocks reports whether there is no majority without n of the voters.
func blocks(n, voters int) bool { return 2*n >= voters }

// among returns the ids that are in both lists.
func among(ids, others []uint64) []uint64 {
	return slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return !slices.Contains(others, id) })
}

func namesOf(r *pb.Roster, ids []uint64) string {
	var names []string
	for _, id := range ids {
		names = append(names, PeerByID(r, id).GetName())
	}
	return strings.Join(names, " and ")
}
