package moves

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
)

// A draft has the placements that one command changes. Its methods are the transitions that the package comment describes.
type draft struct {
	changed map[uint64]*pb.Placement // by group
	epoch   uint64                   // the version of the catalog after the command
}

// get returns the placement of a partition, with the changes so far. The caller must not change it.
func (d *draft) get(s logs.Slot) *pb.Placement { return cmp.Or(d.changed[s.Group()], s.Placement()) }

// edit is get for a caller that changes the placement.
func (d *draft) edit(s logs.Slot) *pb.Placement {
	if !d.hasChanged(s) {
		d.changed[s.Group()] = proto.CloneOf(s.Placement())
	}
	return d.changed[s.Group()]
}

func (d *draft) hasChanged(s logs.Slot) bool { return d.changed[s.Group()] != nil }

func (d *draft) changes() (all []*pb.Placements_Change) {
	for _, group := range slices.Sorted(maps.Keys(d.changed)) {
		all = append(all, &pb.Placements_Change{Group: group, To: d.changed[group]})
	}
	return all
}

func (d *draft) finalMembers(s logs.Slot) []uint64 { return logs.FinalMembers(d.get(s)) }

// factor returns how many replicas a partition should have; 0: one on each member.
func (d *draft) factor(s logs.Slot) int { return logs.FactorOf(s.Log, d.get(s)) }

// queue makes some members the final ones of a partition. It replaces a move that waits.
func (d *draft) queue(s logs.Slot, members []uint64) {
	if slices.Equal(members, d.finalMembers(s)) {
		return
	}
	p := d.edit(s)
	existing := make([]uint64, len(members))
	for i, member := range members {
		existing[i] = logs.ReplicaAmong(p.Replicas, member)
	}
	onlyReorders := len(members) == len(p.Replicas) && !slices.Contains(existing, 0)
	if onlyReorders {
		p.Replicas = existing
		p.Next = nil
	} else {
		p.Next = members
	}
}

// begin starts the move that waits. It may redirect one that runs. A member that runs a replica keeps it.
func (d *draft) begin(s logs.Slot, roster *pb.Roster) {
	p := d.edit(s)
	running := slices.Concat(p.Replicas, p.Leaving)
	if len(p.Replicas) == 0 { // all members have the partition
		for _, m := range roster.Members {
			running = append(running, raft.ReplicaOn(p, m.Id))
		}
	} else if len(p.Origin) == 0 { // a redirection keeps the first origin
		p.Origin = p.Replicas
	}
	target := make([]uint64, len(p.Next))
	for i, member := range p.Next {
		target[i] = cmp.Or(logs.ReplicaAmong(running, member), raft.ReplicaID(member, d.epoch))
	}
	d.runTo(p, target, running)
}

// runTo makes p a running move to the replicas of target. All other running replicas leave.
func (d *draft) runTo(p *pb.Placement, target, running []uint64) {
	p.Replicas = target
	p.Leaving = without(running, target)
	p.Next = nil
	p.Renewed = nil
	p.Epoch = d.epoch
	p.Moving = true
}

// finish ends a running move or repair. Once that is committed, the members delete the replicas that have left.
func (d *draft) finish(s logs.Slot) {
	p := d.edit(s)
	p.Moving = false
	p.Leaving = nil
	p.Origin = nil
}

// cancel drops the move that waits, and turns one that runs around. back are the replicas before the move.
func (d *draft) cancel(s logs.Slot, back []uint64) {
	p := d.edit(s)
	if len(p.Origin) > 0 {
		d.runTo(p, slices.Clone(back), slices.Concat(p.Replicas, p.Leaving))
	}
	p.Next = nil
	if p.Factor != 0 {
		p.Factor = uint32(len(back))
	}
}

// renew begins a repair. The damaged replica must not run again, so it stays in neither Leaving nor Origin.
func (d *draft) renew(s logs.Slot, damaged uint64, roster *pb.Roster) {
	p := d.edit(s)
	fresh := raft.ReplicaID(raft.MemberOf(damaged), d.epoch)
	if len(p.Replicas) == 0 { // all members have the partition, and Renewed lists the replicas with a generation
		p.Renewed = slices.DeleteFunc(p.Renewed, func(id uint64) bool {
			return id == damaged || rosters.PeerByID(roster, raft.MemberOf(id)) == nil
		})
		p.Renewed = append(p.Renewed, fresh)
	}
	replace(p.Replicas, damaged, fresh)
	replace(p.Origin, damaged, fresh)
	p.Epoch = d.epoch
	p.Moving = true
}
