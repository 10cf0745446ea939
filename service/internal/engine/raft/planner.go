package raft

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// planner chooses a leader's next change of the configuration. It keeps no state, so any leader can continue a move.
//
//	absent --> learner --> voter --> learner --> absent
//
// A new replica first copies the log as a learner, so no commit waits for it. The voters change only if a
// majority of the next ones can commit at once.
//
// A voter becomes a learner before it is removed. A removed member stops, and the voters that have not learned of
// the commit would wait for its vote. The second change proves that a majority of them knows the first.
type planner struct {
	*membership
	answers    *answersSinceTarget
	isCaughtUp func(id uint64) bool
}

// nextChange returns nil if no change is possible now. The configuration must not be joint.
func (p planner) nextChange() *raftpb.ConfChangeV2 {
	var next *raftpb.ConfChangeV2
	if p.isPlaced() {
		next = p.towardsPlacement()
	} else {
		next = p.towardsRoster()
	}
	if next == nil && p.conf.Epoch != p.target.Placement.GetEpoch() {
		// This change only records the epoch. An older target may still have a change under way on another leader.
		return changeOf(raftpb.ConfChangeAddNode, p.self)
	}
	return next
}

// towardsPlacement swaps all voters in one joint change, once the new ones have caught up. Single steps
// would pass through four voters, and one rack could then have two of them.
func (p planner) towardsPlacement() *raftpb.ConfChangeV2 {
	wanted := p.target.Placement.Replicas
	if unwanted := without(p.conf.Learners, wanted); len(unwanted) > 0 {
		return changeOf(raftpb.ConfChangeRemoveNode, unwanted[0])
	}
	if absent := without(wanted, replicasIn(p.conf)); len(absent) > 0 {
		return changeOf(raftpb.ConfChangeAddLearnerNode, absent[0])
	}
	leaving := without(p.conf.Voters, wanted)
	ready := filter(p.conf.Learners, p.isCaughtUp)
	copying := without(p.conf.Learners, ready)
	lacksReplacement := len(leaving) > 0 && len(copying) > 0
	liveLearnerCopies := slices.ContainsFunc(copying, p.policy.isLive)
	if lacksReplacement || liveLearnerCopies {
		// A repair replaces a voter by a new replica on the same member. It does not wait for the move.
		ready = onMembersOf(ready, p.conf.Voters)
		leaving = onMembersOf(leaving, ready)
	}
	return p.swapVoters(ready, leaving)
}

// onMembersOf returns the ids that share their member with one of the others.
func onMembersOf(ids, others []uint64) []uint64 {
	return filter(ids, func(id uint64) bool {
		return slices.ContainsFunc(others, func(other uint64) bool { return MemberOf(other) == MemberOf(id) })
	})
}

// towardsRoster changes one replica at a time, unless the voters must change together.
func (p planner) towardsRoster() *raftpb.ConfChangeV2 {
	nextVoters := p.votersOfJointChange()
	joint := len(nextVoters) > 0
	coming := p.newVoters()
	if joint && len(filter(coming, p.isCaughtUp)) == len(coming) {
		if swap := p.swapVoters(coming, without(p.conf.Voters, nextVoters)); swap != nil {
			return swap
		}
	}
	for id, wanted := range p.wantedRoles {
		role := p.roleOf(id)
		getsVote := role == pb.Peer_LEARNER && wanted == pb.Peer_VOTER
		isLiveVoter := role == pb.Peer_VOTER && p.policy.isLive(id)
		if joint && (getsVote || isLiveVoter) {
			continue // only a voter that is down may go alone
		}
		if change, ok := p.towardsRole(id, wanted); ok {
			return changeOf(change, id)
		}
	}
	return nil
}

// towardsRole returns the change that brings a replica closer to a role, and whether it is possible now.
func (p planner) towardsRole(id uint64, wanted pb.Peer_Role) (change raftpb.ConfChangeType, ok bool) {
	role := p.roleOf(id)
	switch {
	case role == wanted, id == p.self:
		return 0, false
	case role == pb.Peer_REMOVED:
		return raftpb.ConfChangeAddLearnerNode, true
	case wanted == pb.Peer_VOTER:
		return raftpb.ConfChangeAddNode, p.isCaughtUp(id) && p.mayTakeOver(append(slices.Clip(p.conf.Voters), id))
	case role == pb.Peer_VOTER:
		// A sound voter stays until the new voters have their votes.
		needed := p.isCaughtUp(id) && slices.ContainsFunc(p.newVoters(), p.policy.isLive)
		return raftpb.ConfChangeAddLearnerNode, !needed && p.mayTakeOver(without(p.conf.Voters, []uint64{id}))
	default:
		return raftpb.ConfChangeRemoveNode, p.isMajorityOf(p.conf.Voters, p.isResponsive)
	}
}

// swapVoters returns a joint change, or nil if it would be empty or the next voters could not commit.
func (p planner) swapVoters(ready, leaving []uint64) *raftpb.ConfChangeV2 {
	if len(ready)+len(leaving) == 0 {
		return nil
	}
	nextVoters := append(without(p.conf.Voters, leaving), ready...)
	if !p.mayTakeOver(nextVoters) {
		return nil
	}
	swap := changeOf(raftpb.ConfChangeAddNode, ready...)
	swap.Changes = append(swap.Changes, changeOf(raftpb.ConfChangeAddLearnerNode, leaving...).Changes...)
	swap.Transition = raftpb.ConfChangeTransitionJointExplicit.Enum()
	return swap
}

// mayTakeOver reports whether the next voters can commit at once, and have room if the present ones do.
func (p planner) mayTakeOver(next []uint64) bool {
	losesRoom := p.policy.majorityHasRoom(p.conf.Voters) && !p.policy.majorityHasRoom(next)
	return !losesRoom && p.isMajorityOf(next, p.canCommit)
}

// canCommit reports whether a replica would acknowledge the next entry without delay.
func (p planner) canCommit(id uint64) bool { return p.isResponsive(id) && p.isCaughtUp(id) }

func (p planner) isResponsive(id uint64) bool { return p.policy.isLive(id) && p.answers.has(id) }

// newVoters returns the replicas that lack the vote which the roster gives them.
func (p planner) newVoters() (ids []uint64) {
	for id, wanted := range p.wantedRoles {
		if wanted == pb.Peer_VOTER && p.roleOf(id) != wanted {
			ids = append(ids, id)
		}
	}
	return ids
}

// votersOfJointChange returns the next voters, if they must come in one joint change. That is so if the group
// survives the loss of any rack before and afterwards. Single steps could give half of the votes to one rack.
func (p planner) votersOfJointChange() []uint64 {
	if p.policy.Favorite != 0 {
		return nil
	}
	if p.target.Placement.GetMoving() { // a repair waits for no other change
		return nil
	}
	next := append(filter(p.conf.Voters, p.staysVoter), p.newVoters()...)
	if !p.survivesRackLoss(p.conf.Voters) || !p.survivesRackLoss(next) {
		return nil
	}
	return next
}

// survivesRackLoss reports whether no rack has half of some voters.
func (p planner) survivesRackLoss(voters []uint64) bool {
	votes := map[string]int{}
	most := 0
	for _, peer := range p.roster().GetMembers() {
		if slices.Contains(voters, ReplicaOn(p.target.Placement, peer.Id)) {
			votes[peer.Rack]++
			most = max(most, votes[peer.Rack])
		}
	}
	return 2*most < len(voters)
}

func changeOf(kind raftpb.ConfChangeType, ids ...uint64) *raftpb.ConfChangeV2 {
	c := new(raftpb.ConfChangeV2)
	for _, id := range ids {
		c.Changes = append(c.Changes, &raftpb.ConfChangeSingle{Type: &kind, NodeId: &id})
	}
	return c
}
