package raft

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// Each partition has a preferred leader. That member asks the leader to hand over, since only it knows
// whether it is fit to lead. Its request has a context, which sets it apart from that of an operator.
// A leader that the operator has chosen is pinned: it ignores such requests until the next election, or the next roster.
//
// A member does not ask in the first 5 s after its start, or with manual elections. Nor does it ask while it is behind, is short of
// space, or hears no majority.

const (
	sweptPerTick  = 256 // groups that a member looks at
	claimsPerTick = 4   // and that it asks for. Each transfer holds up appends for a round trip
)

// Times, in ticks.
const (
	minClaimTicks, maxClaimTicks = 20, 1200 // between two requests for one group
	shyTicks                     = 12_000   // without requests, after the member has handed over for its slow disk
	pinTicks                     = 40       // after a call of Claim, in which a new leadership is the operator's choice
	foundTicks                   = 20       // the preferred leader of a new group has this long to campaign first
)

// claims is the state of a replica's wish to lead.
type claims struct {
	next, pause int    // a tick of the loop before which it does not ask; the last pause
	roster      uint64 // the version at the last request

	wanted int       // until this tick of the loop: see pinTicks
	pinned [2]uint64 // a term, and a version of the roster

	fresh   bool   // see Found
	founded uint64 // the first term,
	yield   int    // in which it does not campaign before this tick
}

// preferred returns the replica that should lead, or 0.
func (g *Group) preferred() uint64 {
	switch turns := g.loop.policy.Rotation; {
	case len(turns) == 0 || g.ID == 0:
		return 0
	case g.isPlaced():
		return g.target.Placement.Replicas[0]
	default:
		return ReplicaOn(g.target.Placement, turns[g.target.Turn%uint64(len(turns))])
	}
}

// Found says that the group is new. Its preferred leader then campaigns first, whoever has called Hurry.
func (g *Group) Found() {
	g.loop.turn.Lock()
	defer g.loop.turn.Unlock()
	g.claims.fresh = true
}

// beginFirstElection runs in the first tick of a new group, which has the latest policy.
func (g *Group) beginFirstElection() {
	g.claims.fresh = false
	switch first := g.preferred(); {
	case !slices.Contains(g.seats.Voters, first):
	case first == g.Self:
		g.asLeader.hurry = 2 * foundTicks
	case g.hears(first):
		g.asLeader.hurry, g.claims.founded, g.claims.yield = 0, g.node.BasicStatus().GetTerm(), g.ticks+foundTicks
	}
}

// reclaim asks for some of the groups that prefer this member. It wakes no other group.
func (l *Loop) reclaim() {
	if !l.policy.Willing || l.ticks < l.shy {
		return
	}
	for left, asked := min(len(l.groups), sweptPerTick), 0; left > 0 && asked < claimsPerTick; left-- {
		if l.swept = (l.swept + 1) % len(l.groups); l.groups[l.swept].reclaim() {
			asked++
		}
	}
}

// reclaim reports whether it has asked. The pauses double, so a leadership that does not last is no nuisance.
func (g *Group) reclaim() bool {
	c, now, roster := &g.claims, g.loop.ticks, g.loop.policy.Roster.GetVersion()
	if c.roster != roster || now >= c.next+maxClaimTicks {
		c.next, c.pause, c.roster = 0, 0, roster
	}
	if g.leader == 0 || g.leader == g.Self || now < c.next || g.preferred() != g.Self ||
		!slices.Contains(g.seats.Voters, g.Self) || !g.Current() || !g.isMajority(g.hears) {
		return false
	}
	c.pause = min(max(2*c.pause, minClaimTicks), maxClaimTicks)
	c.next = now + c.pause
	g.send(&raftpb.Message{Type: raftpb.MsgTransferLeader.Enum(), From: &g.Self, To: new(g.leader), Context: []byte{1}})
	return true
}

// Claim asks for the leadership of the groups in which this member votes, for an operator. nil means
// all groups.
func (l *Loop) Claim(groups []uint64) {
	groups = slices.Sorted(slices.Values(groups))
	l.run(func() {
		for _, g := range slices.Clone(l.groups) {
			if _, named := slices.BinarySearch(groups, g.ID); !named && len(groups) > 0 || !slices.Contains(g.seats.Voters, g.Self) {
				continue
			}
			l.touch(g)
			if g.preferred() != g.Self {
				g.claims.wanted = l.ticks + pinTicks
			}
			if !g.leadership.Here {
				g.try(func() { g.requestTransfer(g.Self) })
			}
		}
	})
}

func (g *Group) pinIfClaimed(term uint64) {
	if g.loop.ticks < g.claims.wanted {
		g.claims.pinned, g.claims.wanted = [2]uint64{term, g.loop.policy.Roster.GetVersion()}, 0
	}
}

func (g *Group) isPinned() bool {
	return g.claims.pinned == [2]uint64{g.leadership.Term, g.loop.policy.Roster.GetVersion()}
}
