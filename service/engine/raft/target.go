package raft

import (
	"encoding/binary"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// Target says where a group belongs. The zero value follows the roster.
type Target struct {
	Placement *pb.Placement // may be nil; do not change it
	Turn      uint64        // without replicas, it picks the preferred leader from Policy.Rotation
}

// SetTarget gives the group another target.
func (g *Group) SetTarget(t Target) {
	g.loop.turn.Lock()
	defer g.loop.turn.Unlock()
	g.target, g.claims.pause, g.claims.next = t, 0, 0
	g.loop.schedule(g)
}

// Arrived reports whether this member leads, and the seats durably are those of the target with that
// epoch. No leader goes back to an older target after that.
func (g *Group) Arrived(epoch uint64) bool {
	g.loop.turn.Lock()
	defer g.loop.turn.Unlock()
	if !g.leadership.Here || g.seats != g.durableSeats || g.seats.Epoch != epoch || g.target.Placement.GetEpoch() != epoch || !g.knowsTarget() {
		return false
	} else if g.isPlaced() {
		return g.isSeated()
	}
	for id, role := range g.roles { // only a repair moves a group on all members
		if (GenerationOf(id) != 0 || g.isReplaced(id)) && (seatOf(g.seats, id) != role || role == pb.Peer_LEARNER && !g.caughtUp(id)) {
			return false
		}
	}
	return true
}

// ReplicaOn returns the replica that a member should have of a partition that is on all members.
func ReplicaOn(p *pb.Placement, member uint64) uint64 {
	for _, id := range p.GetRenewed() {
		if MemberOf(id) == member {
			return id
		}
	}
	return member
}

func (g *Group) isPlaced() bool { return len(g.target.Placement.GetReplicas()) > 0 }

func (g *Group) roster() *pb.Roster {
	if p := &g.loop.policy; g.ID == 0 && p.MetaRoster != nil {
		return p.MetaRoster
	}
	return g.loop.policy.Roster
}

// knowsTarget reports whether the last change of the seats has followed nothing newer than this member has.
func (g *Group) knowsTarget() bool {
	roster := g.roster()
	return roster != nil && g.target.Placement.GetEpoch() >= g.seats.Epoch && (g.isPlaced() || roster.Version >= g.seats.Roster)
}

// staysVoter reports whether the target leaves a voter as it is.
func (g *Group) staysVoter(id uint64) bool {
	if g.isPlaced() {
		return slices.Contains(g.target.Placement.Replicas, id)
	}
	return !g.isReplaced(id) && !slices.ContainsFunc(g.roster().GetMembers(), func(p *pb.Peer) bool {
		return p.Id == MemberOf(id) && p.Role != pb.Peer_VOTER
	})
}

// isReplaced reports whether a group on all members has a newer replica on the same member.
func (g *Group) isReplaced(id uint64) bool { return id < ReplicaOn(g.target.Placement, MemberOf(id)) }

// isSeated reports whether followTarget has nothing to do.
func (g *Group) isSeated() bool {
	s, p := g.seats, g.target.Placement
	switch {
	case len(s.Outgoing) > 0:
		return false
	case !g.knowsTarget():
		return true
	case s.Epoch != p.GetEpoch():
		return false
	case g.isPlaced():
		return len(s.Learners) == 0 && len(s.Voters) == len(p.Replicas) && without(p.Replicas, s.Voters) == nil
	}
	for id, role := range g.roles {
		if seatOf(s, id) != role {
			return false
		}
	}
	return true
}

// roles yields the role that the roster gives to each replica of a group on all members.
func (g *Group) roles(yield func(id uint64, role pb.Peer_Role) bool) {
	if len(g.target.Placement.GetRenewed()) > 0 {
		for _, id := range seated(g.seats) {
			if g.isReplaced(id) && !yield(id, pb.Peer_REMOVED) {
				return
			}
		}
	}
	for _, p := range g.roster().GetMembers() {
		if !yield(ReplicaOn(g.target.Placement, p.Id), p.Role) {
			return
		}
	}
}

// followTarget takes the next step from the seats towards the target. A new replica first copies the log as a learner.
func (g *Group) followTarget() {
	if len(g.seats.Outgoing) > 0 {
		g.endJointChange()
		return
	} else if !g.knowsTarget() {
		return
	}
	epoch := g.target.Placement.GetEpoch()
	if l, versions := &g.asLeader, [2]uint64{g.roster().Version, epoch}; l.roster != versions {
		l.roster, l.rosterAt, l.witnesses = versions, g.ticks, nil
		l.mark = g.node.BasicStatus().GetCommit() // a group that has slept has an old one
	}
	if g.isSeated() {
		return
	}
	step := g.stepToRoster
	if g.isPlaced() {
		step = g.stepToPlacement
	}
	next := step()
	if next == nil && g.seats.Epoch != epoch { // an older target may still have a change under way on another leader
		next = changeOf(raftpb.ConfChangeAddNode, g.Self)
	}
	if next != nil {
		g.proposeSeats(next, max(g.roster().Version, g.seats.Roster), epoch)
	} else if !g.isPlaced() && !g.staysVoter(g.Self) { // its successor changes the leader's own seat
		g.transfer(g.successor())
	}
}

func changeOf(kind raftpb.ConfChangeType, ids ...uint64) *raftpb.ConfChangeV2 {
	c := new(raftpb.ConfChangeV2)
	for _, id := range ids {
		c.Changes = append(c.Changes, &raftpb.ConfChangeSingle{Type: &kind, NodeId: &id})
	}
	return c
}

func (g *Group) proposeSeats(c *raftpb.ConfChangeV2, roster, epoch uint64) {
	if c.Context = binary.AppendUvarint(nil, roster); epoch != 0 {
		c.Context = binary.AppendUvarint(c.Context, epoch)
	}
	g.asLeader.changing = g.node.ProposeConfChange(c) == nil
}

// stepToRoster changes one seat at a time, except for votersTogether. It returns nil if no change is possible now.
func (g *Group) stepToRoster() *raftpb.ConfChangeV2 {
	next := g.votersTogether()
	if coming := g.newVoters(); next != nil && !slices.ContainsFunc(coming, func(id uint64) bool { return !g.caughtUp(id) }) {
		if swap := g.swapVoters(coming, without(g.seats.Voters, next)); swap != nil {
			return swap
		}
	}
	for id, role := range g.roles {
		seat := seatOf(g.seats, id)
		if next != nil && (seat == pb.Peer_LEARNER && role == pb.Peer_VOTER || seat == pb.Peer_VOTER && g.isLive(id)) {
			continue // only a voter that is down may go alone
		}
		if change, ok := g.stepFor(id, role); ok {
			return changeOf(change, id)
		}
	}
	return nil
}

// stepFor returns the change that brings a replica closer to its role, if one is possible now.
//
// A voter becomes a learner before it is removed. A removed member stops, and the voters that have
// not learned of the commit would wait for its vote. The second change proves that a majority of
// them knows the first. A sound voter also stays until the new voters have their votes.
func (g *Group) stepFor(id uint64, role pb.Peer_Role) (change raftpb.ConfChangeType, ok bool) {
	switch seat := seatOf(g.seats, id); {
	case seat == role, id == g.Self:
		return 0, false
	case seat == pb.Peer_REMOVED:
		return raftpb.ConfChangeAddLearnerNode, true
	case role == pb.Peer_VOTER:
		return raftpb.ConfChangeAddNode, g.caughtUp(id) && g.mayTakeOver(append(slices.Clip(g.seats.Voters), id))
	case seat == pb.Peer_VOTER:
		needed := g.caughtUp(id) && slices.ContainsFunc(g.newVoters(), g.isLive)
		return raftpb.ConfChangeAddLearnerNode, !needed && g.mayTakeOver(without(g.seats.Voters, []uint64{id}))
	default:
		return raftpb.ConfChangeRemoveNode, g.isMajorityOf(g.seats.Voters, g.answers)
	}
}

// stepToPlacement swaps all voters in one joint change, once the new ones have caught up. Single steps
// would pass through four voters, and one rack could then have two of them. The old voters become learners, as in stepFor.
func (g *Group) stepToPlacement() *raftpb.ConfChangeV2 {
	s, wanted := g.seats, g.target.Placement.Replicas
	if unwanted := without(s.Learners, wanted); unwanted != nil {
		return changeOf(raftpb.ConfChangeRemoveNode, unwanted[0])
	} else if unseated := without(wanted, seated(s)); unseated != nil {
		return changeOf(raftpb.ConfChangeAddLearnerNode, unseated[0])
	}
	leaving := without(s.Voters, wanted)
	ready := slices.DeleteFunc(slices.Clone(s.Learners), func(id uint64) bool { return !g.caughtUp(id) })
	if copying := without(s.Learners, ready); leaving != nil && copying != nil || slices.ContainsFunc(copying, g.isLive) { // a repair does not wait for a move
		ready = slices.DeleteFunc(ready, func(id uint64) bool { return g.voterOn(MemberOf(id)) == 0 })
		leaving = slices.DeleteFunc(leaving, func(id uint64) bool {
			return !slices.ContainsFunc(ready, func(fresh uint64) bool { return MemberOf(fresh) == MemberOf(id) })
		})
	}
	return g.swapVoters(ready, leaving)
}

// swapVoters returns a joint change, or nil if it would be empty or the next voters could not commit.
func (g *Group) swapVoters(ready, leaving []uint64) *raftpb.ConfChangeV2 {
	if len(ready)+len(leaving) == 0 || !g.mayTakeOver(append(without(g.seats.Voters, leaving), ready...)) {
		return nil
	}
	swap := changeOf(raftpb.ConfChangeAddNode, ready...)
	swap.Changes = append(swap.Changes, changeOf(raftpb.ConfChangeAddLearnerNode, leaving...).Changes...)
	swap.Transition = raftpb.ConfChangeTransitionJointExplicit.Enum()
	return swap
}

// endJointChange drops the outgoing voters. If the leader is one, it hands over first, so no election is needed.
func (g *Group) endJointChange() {
	if slices.Contains(g.seats.Voters, g.Self) {
		g.proposeSeats(new(raftpb.ConfChangeV2), g.seats.Roster, g.seats.Epoch)
		return
	}
	best := slices.DeleteFunc([]uint64{g.preferred(), g.successor()}, g.isShort)
	for _, id := range append(best, g.seats.Voters...) {
		if g.transfer(id) {
			return
		}
	}
}

// mayTakeOver reports whether the next voters can commit at once, and have room if the present ones do.
func (g *Group) mayTakeOver(next []uint64) bool {
	return g.isMajorityOf(next, g.canCommit) && (g.haveRoom(next) || !g.haveRoom(g.seats.Voters))
}

// newVoters returns the replicas that lack the vote which the roster gives them.
func (g *Group) newVoters() (ids []uint64) {
	for id, role := range g.roles {
		if role == pb.Peer_VOTER && seatOf(g.seats, id) != role {
			ids = append(ids, id)
		}
	}
	return ids
}

// votersTogether returns the next voters, if they must come in one joint change. That is so if the group
// bears the loss of any rack before and afterwards. Single steps could give half of the votes to one rack.
func (g *Group) votersTogether() []uint64 {
	if !g.roster().Places || g.loop.policy.Favorite != 0 || g.target.Placement.GetMoving() { // a repair waits for no other change
		return nil
	}
	staying := slices.DeleteFunc(slices.Clone(g.seats.Voters), func(id uint64) bool { return !g.staysVoter(id) })
	next := append(staying, g.newVoters()...)
	if !g.bearsRackLoss(g.seats.Voters) || !g.bearsRackLoss(next) {
		return nil
	}
	return next
}

// bearsRackLoss reports whether no rack has half of some voters.
func (g *Group) bearsRackLoss(voters []uint64) bool {
	votes, most := map[string]int{}, 0
	for _, p := range g.roster().GetMembers() {
		if slices.Contains(voters, ReplicaOn(g.target.Placement, p.Id)) {
			votes[p.Rack]++
			most = max(most, votes[p.Rack])
		}
	}
	return 2*most < len(voters)
}

// canCommit reports whether a replica would acknowledge the next entry without delay.
func (g *Group) canCommit(id uint64) bool { return g.answers(id) && g.caughtUp(id) }

// Lagging returns the members with a replica that has not caught up. Only a leader knows any.
func (g *Group) Lagging() (members []uint64) {
	g.loop.turn.Lock()
	defer g.loop.turn.Unlock()
	for _, id := range seated(g.seats) {
		if g.leadership.Here && id != g.Self && !g.caughtUp(id) {
			members = append(members, MemberOf(id))
		}
	}
	return members
}

// answers reports whether a replica has answered since the target changed. One that has failed just
// before the operator's command still looks live.
func (g *Group) answers(id uint64) bool {
	return g.isLive(id) && slices.Contains(g.asLeader.witnesses, id)
}

// witness notes that a replica has answered since the target changed. It ignores the first answers,
// because they may have been sent before the change.
func (g *Group) witness(id uint64) {
	if l := &g.asLeader; g.ticks > l.rosterAt && !slices.Contains(l.witnesses, id) {
		l.witnesses = append(l.witnesses, id)
	}
}
