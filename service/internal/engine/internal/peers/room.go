package peers

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
)

// Each member tells the others in its hello what it can still hold. So a request is refused before
// its commit. New partitions need room on all their members. An append needs it on the leader and on a
// majority: a full follower falls behind, and stops no other member.

const handOverTicks = 20 // a leader hands over once its disk has been full, or short of space, so long

// outlook says what the disks of the voters allow.
type outlook struct {
	short, full string // if no majority has room, the voters that are short of space, or full
	spareSelf   bool   // a majority has room without this member
	tight       bool   // some live voter is short of space
}

// measureRoom notes the room of this member, and adds the room of all to the policy of a tick. The caller holds mu.
func (t *Table) measureRoom(p *raft.Policy, g storage.Gauge, known bool, trouble error) {
	own := &peerpb.Room{NewPartitions: logs.MaxPartitionLimit}
	if known {
		p.Spare = cmp.Or(g.SpareToFinish(), -1)
		own.Disk, own.NewPartitions = g.Level(), uint32(min(max(0, g.Free-g.Reserve)/storage.NewPartitionSize, logs.MaxPartitionLimit))
	}
	if trouble != nil {
		own.Trouble = reason.Text(trouble.Error())
	}
	if !proto.Equal(own, t.mu.room) {
		t.mu.room = own
	}
	t.mu.fullFor++
	if own.Disk != peerpb.Room_FULL {
		t.mu.fullFor = 0
	}
	t.mu.shortFor++
	if own.Disk == peerpb.Room_ROOMY {
		t.mu.shortFor = 0
	}
	var voters []uint64
	for _, peer := range t.mu.roster.GetMembers() {
		if peer.Role == pb.Peer_VOTER {
			voters = append(voters, peer.Id)
		}
	}
	v, ballast, self := t.judge(voters, p.Live), &t.dir.Space.Ballast, t.Self().Id
	t.outlook.Store(v)
	for _, id := range p.Live {
		if v.short == "" && t.roomOf(id).GetDisk() == peerpb.Room_FULL && (id != self || t.mu.fullFor >= handOverTicks) {
			p.Full = append(p.Full, id)
		}
		if t.roomOf(id).GetDisk() != peerpb.Room_ROOMY && (id != self || t.mu.shortFor >= handOverTicks) {
			p.Short = append(p.Short, id)
		}
	}
	needed := t.Placed.Load() && slices.ContainsFunc(voters, func(id uint64) bool { // some partition may have few others
		return id != self && (!slices.Contains(p.Live, id) || t.roomOf(id).GetDisk() != peerpb.Room_ROOMY)
	})
	if free := g.Free + ballast.Missing(); known && v.spareSelf && !needed {
		p.Room = cmp.Or(g.Free-g.Floor/2, -1)
		p.CommandRoom = cmp.Or(free+ballast.Above(storage.ForMaintenance), -1) // the rest is for a snapshot
	} else if known { // a trim cannot be committed before the records that the leader has accepted
		p.Room = cmp.Or(free+ballast.Above(storage.ForRecords), -1)
	}
}

// IsShort reports whether this member had at most its reserve left in the last tick.
func (t *Table) IsShort() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.room.GetDisk() != peerpb.Room_ROOMY
}

// roomOf returns the last room that a member has told, or nil. The caller holds mu.
func (t *Table) roomOf(id uint64) *peerpb.Room {
	if id == t.Self().Id {
		return t.mu.room
	} else if c := t.mu.contacts[id]; c != nil {
		return c.heard.GetRoom()
	}
	return nil
}

// judge counts the live voters with room. The caller holds mu.
func (t *Table) judge(voters, live []uint64) *outlook {
	var up, roomySelf int
	var short, full []string
	for _, id := range voters {
		if !slices.Contains(live, id) {
			continue
		}
		disk := t.roomOf(id).GetDisk()
		up++
		if disk != peerpb.Room_ROOMY {
			short = append(short, t.peer(id).GetName())
		} else if id == t.Self().Id {
			roomySelf = 1
		}
		if disk == peerpb.Room_FULL {
			full = append(full, t.peer(id).GetName())
		}
	}
	majority := len(voters)/2 + 1
	v := &outlook{spareSelf: up-len(short)-roomySelf >= majority, tight: short != nil}
	if up-len(short) < majority {
		v.short = strings.Join(short, ", ")
	}
	if up-len(full) < majority {
		v.full = strings.Join(full, ", ")
	}
	return v
}

// AdmitBytes books size bytes for an append, or refuses it. voters returns the replicas that vote now.
func (t *Table) AdmitBytes(where string, size int64, config *pb.LogConfig, voters func() []uint64) error {
	v, err := t.outlook.Load(), t.dir.Space.Take(where, size, config)
	if v != nil && (v.tight || err != nil) {
		members := logs.MembersOf(voters())
		t.mu.Lock()
		v = t.judge(members, t.live())
		t.mu.Unlock()
	}
	switch {
	case v == nil:
	case err != nil && v.spareSelf && !t.options.Manual:
		if g, known := t.dir.Space.Gauge(); known && g.Level() == peerpb.Room_FULL {
			return reason.New(reason.NotLeader, "%s: the disk of %s is full, and another member takes over", where, t.dir.Name)
		}
	case err == nil && v.full != "":
		return reason.New(reason.NoSpace, "%s: no majority has room, since the disk is full on %s; %s", where, v.full, storage.RoomAdviceFor(config))
	case err == nil && v.short != "" && !config.GetIgnoreReserve():
		return reason.New(reason.NoSpace, "%s: no majority has room, since only the reserve is left on %s; %s", where, v.short, storage.RoomAdviceFor(config))
	}
	return err
}

// Shortages returns a warning for each member that lacks space or descriptors. Engine.Full has the disk of this member.
func (t *Table) Shortages() (warnings []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range t.live() {
		room, name := t.roomOf(id), t.peer(id).GetName()
		if disk := room.GetDisk(); disk == peerpb.Room_FULL && id != t.Self().Id {
			warnings = append(warnings, fmt.Sprintf("the disk of %s is full", name))
		} else if disk == peerpb.Room_SHORT && id != t.Self().Id {
			warnings = append(warnings, fmt.Sprintf("only the reserve is left on the disk of %s", name))
		}
		if room.GetTrouble() != "" {
			warnings = append(warnings, fmt.Sprintf("on %s, %s", name, room.Trouble))
		}
	}
	return warnings
}

// CheckFit refuses the added partitions of log c, unless each live member has the space.
func (t *Table) CheckFit(c *pb.LogCommand, added int) error {
	if added == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	live, gets := t.live(), map[uint64]int{}
	for n := max(int(c.Config.Partitions)-added, 0); n < len(c.Placements); n++ {
		for _, id := range c.Placements[n].Replicas {
			gets[id]++
		}
	}
	var noSpace error
	for _, p := range t.mu.roster.GetMembers() {
		room := t.roomOf(p.Id)
		if len(gets) > 0 {
			added = gets[p.Id]
		}
		if room == nil || p.Role == pb.Peer_REMOVED || p.Id == t.Self().Id || added == 0 {
			continue
		}
		short := int(room.NewPartitions) < added && !c.Config.IgnoreReserve
		if (short || room.Disk == peerpb.Room_FULL) && slices.Contains(live, p.Id) {
			noSpace = reason.New(reason.NoSpace, "log %s: the disk of member %s has room for %d more partitions, want %d; %s",
				c.Log, p.Name, room.NewPartitions, added, storage.RoomAdvice)
		}
	}
	return noSpace
}

// Fit returns the live members that have room, and so should get new partitions.
func (t *Table) Fit() []uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.DeleteFunc(t.live(), func(id uint64) bool { return t.roomOf(id).GetDisk() != peerpb.Room_ROOMY })
}
