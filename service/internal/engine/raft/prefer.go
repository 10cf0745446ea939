package raft

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// Each partition has a preferred leader. That member claims the group: it asks the leader to hand over, since only
// it knows whether it is fit to lead. Its request has a context, which sets it apart from that of an operator.
//
// A member claims nothing unless Policy.Willing is true. That is false just after its start, with manual elections, and
// while it is short of space. Nor does it claim a group in which it lags, or hears no majority.
//
// A member also claims groups that sleep, so all times in this file are ticks of the loop.

const (
	scannedPerTick = 256 // groups that a member looks at
	claimsPerTick  = 4   // and that it claims. Each transfer holds up appends for a round trip
)

// Times, in ticks.
const (
	minClaimTicks = 20 // between two claims of one group
	maxClaimTicks = 1200
	noClaimTicks  = 12_000 // after the member has handed over for its slow disk
	pinTicks      = 40     // after a call of Claim, in which a new leadership is the operator's choice
)

// claimScan goes round the groups of a loop, a few in each tick.
type claimScan struct {
	cursor             int // the index in Loop.groups that it has looked at last
	noClaimsBeforeTick int
}

func (s *claimScan) suspend(now int) { s.noClaimsBeforeTick = now + noClaimTicks }

// tick calls claim with the indexes of the next groups. claim reports whether it has sent a request.
func (s *claimScan) tick(now, groups int, claim func(i int) bool) {
	if now < s.noClaimsBeforeTick {
		return
	}
	claims := 0
	for range min(groups, scannedPerTick) {
		s.cursor = (s.cursor + 1) % groups
		claimed := claim(s.cursor)
		if claimed {
			claims++
		}
		if claims == claimsPerTick {
			return
		}
	}
}

// claimBackoff spaces the claims of one group. The pauses double, so a leadership that does not last is
// no nuisance. They begin again with a new roster or target, or if no claim was needed for a long time.
type claimBackoff struct {
	notBeforeTick int
	pauseTicks    int    // the last pause
	roster        uint64 // the version to which the pauses belong
}

func (b *claimBackoff) reset() {
	b.notBeforeTick = 0
	b.pauseTicks = 0
}

func (b *claimBackoff) resetIfStale(roster uint64, now int) {
	if b.roster != roster || now >= b.notBeforeTick+maxClaimTicks {
		*b = claimBackoff{roster: roster}
	}
}

func (b *claimBackoff) noteClaim(now int) {
	b.pauseTicks = min(max(2*b.pauseTicks, minClaimTicks), maxClaimTicks)
	b.notBeforeTick = now + b.pauseTicks
}

// pin keeps the leadership where an operator has put it. Otherwise the preferred leader would claim it back at once.
//
//	none       The leader hands over to the preferred leader.
//	requested  The operator has called Claim. The replica becomes pinned if it leads within pinTicks.
//	pinned     The leader ignores the preferred leader, until the next election or the next roster.
type pin struct {
	requestedUntil int
	term, roster   uint64 // it is pinned in this term, under this version of the roster
}

func (p *pin) request(now int) { p.requestedUntil = now + pinTicks }

func (p *pin) noteLeading(term, roster uint64, now int) {
	if now < p.requestedUntil {
		*p = pin{term: term, roster: roster}
	}
}

func (p *pin) holds(term, roster uint64) bool { return p.term == term && p.roster == roster }

// Claim asks for the leadership of the groups in which this member votes, for an operator. nil means
// all groups.
func (l *Loop) Claim(groups []uint64) {
	groups = slices.Sorted(slices.Values(groups))
	l.run(func() {
		for _, g := range slices.Clone(l.groups) { // try may remove a group
			_, named := slices.BinarySearch(groups, g.ID)
			wanted := named || len(groups) == 0
			if !wanted || !g.members.isVoter(g.Self) {
				continue
			}
			l.touch(g)
			if g.members.preferredLeader() != g.Self {
				g.pin.request(l.clock.now)
			}
			if !g.leadership.Here {
				g.try(g.requestLead)
			}
		}
	})
}

// claimPreferredGroups claims some of the groups that prefer this member. The scan itself wakes no group.
func (l *Loop) claimPreferredGroups() {
	if !l.policy.Willing {
		return
	}
	l.claimScan.tick(l.clock.now, len(l.groups), func(i int) bool {
		return l.groups[i].claimIfPreferred(l.clock.now)
	})
}

func (g *Group) claimIfPreferred(now int) (claimed bool) {
	g.claim.resetIfStale(g.policy.Roster.GetVersion(), now)
	follows := g.leader != 0 && g.leader != g.Self
	if !follows || now < g.claim.notBeforeTick || g.members.preferredLeader() != g.Self {
		return false
	}
	fitToLead := g.members.isVoter(g.Self) && g.Current() && g.members.isMajority(g.policy.hears)
	if !fitToLead {
		return false
	}
	g.claim.noteClaim(now)
	g.send(&raftpb.Message{Type: raftpb.MsgTransferLeader.Enum(), From: &g.Self, To: new(g.leader), Context: []byte{1}})
	return true
}

// refusesClaim reports whether a MsgTransferLeader is the preferred leader's claim, and this leader is pinned.
func (g *Group) refusesClaim(m *raftpb.Message) bool {
	return len(m.GetContext()) > 0 && g.pin.holds(g.leadership.Term, g.policy.Roster.GetVersion())
}
