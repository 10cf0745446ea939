package raft

import (
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

const (
	congestedBytes     = 8 << 20   // a link with so many queued bytes is congested
	smallProposalBytes = 256 << 10 // proposals up to this size need no turn, if the group has committed all earlier ones
	smallLagBytes      = 16 << 10  // a follower that lacks no more needs no turn either
)

// link is the way to one member. Raft bounds the bytes in flight for each group, but the groups share the link.
//
//	free       Leaders send as raft allows. The groups that still wait get their turns, oldest first.
//	congested  Leaders read no old entries for its member. They also hold proposals back, unless a majority can
//	           be reached over other links. Such groups wait for a turn, in which each sends about one message.
//
// The meta log and small messages never wait, and may keep a link congested for good. So a congested link
// still gives one turn for each congestedBytes that it carries, and no group starves.
type link struct {
	member         uint64
	queuedBytes    int      // an estimate: the last measurement, plus all that was charged since
	bytesSinceTurn int      // at most congestedBytes
	waiting        []*Group // for a turn, oldest first
}

func (k *link) charge(entries []*raftpb.Entry) {
	for _, e := range entries {
		k.queuedBytes += len(e.GetData())
		k.bytesSinceTurn = min(k.bytesSinceTurn+len(e.GetData()), congestedBytes)
	}
}

func (k *link) isCongested() bool { return k.queuedBytes >= congestedBytes }
func (k *link) mayGiveTurn() bool { return !k.isCongested() || k.bytesSinceTurn == congestedBytes }

// linkTurns is a group's side of the links. A link is in waitingAt if and only if the group is in its list waiting.
type linkTurns struct {
	waitingAt []*link
	current   *link // the link at which it has its turn, or nil
}

func (t *linkTurns) isWaitingAt(k *link) bool { return slices.Contains(t.waitingAt, k) }

func (k *link) enqueue(g *Group) {
	if !g.turns.isWaitingAt(k) {
		k.waiting = append(k.waiting, g)
		g.turns.waitingAt = append(g.turns.waitingAt, k)
	}
}

func (k *link) dequeue() *Group {
	g := k.waiting[0]
	k.waiting = slices.Delete(k.waiting, 0, 1)
	g.turns.waitingAt = slices.DeleteFunc(g.turns.waitingAt, func(other *link) bool { return other == k })
	return g
}

// links has the links of a loop. Each is added at its first use.
type links struct {
	all       []*link
	queuedFor func(member uint64) int // see WatchLinks
}

func (ls *links) to(replica uint64) *link {
	for _, k := range ls.all {
		if k.member == MemberOf(replica) {
			return k
		}
	}
	k := &link{member: MemberOf(replica)}
	ls.all = append(ls.all, k)
	return k
}

// measure corrects the links that seem to have at least so many bytes. Each measurement takes locks of the network.
func (ls *links) measure(minBytes int) {
	for _, k := range ls.all {
		if k.queuedBytes >= minBytes {
			k.queuedBytes = ls.queuedFor(k.member)
		}
	}
}

func (ls *links) areContended() bool {
	return slices.ContainsFunc(ls.all, func(k *link) bool { return k.isCongested() || len(k.waiting) > 0 })
}

// WatchLinks gives the loop a function that returns the bytes that wait for the link to a member. It
// must not block or call the loop. Without it, the loop assumes that none wait.
func (l *Loop) WatchLinks(queued func(member uint64) int) {
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	l.links.queuedFor = queued
}

// giveTurns serves the groups that wait for links. A group that queues again in its turn waits for the next call.
func (l *Loop) giveTurns() {
	for _, k := range l.links.all {
		for range len(k.waiting) {
			if !k.mayGiveTurn() || l.bytesRead >= maxReadPerTick {
				break
			}
			g := k.dequeue()
			if g.running {
				l.touch(g)
				g.try(func() { g.takeTurn(k) })
			}
			k.bytesSinceTurn = 0
		}
	}
}

// takeTurn sends the old entries and the proposals that have waited for a link.
func (g *Group) takeTurn(k *link) {
	before := g.log.bytesRead
	g.turns.current = k
	for _, id := range replicasIn(g.members.conf) {
		if MemberOf(id) == k.member && g.needsOldEntries(id) {
			g.node.Step(heartbeatRespFrom(id))
		}
	}
	g.advance()
	g.turns.current = nil
	g.loop.bytesRead += g.log.bytesRead - before
}

// needsTurnFor reports whether the group must wait before it sends entries to a replica.
func (g *Group) needsTurnFor(id uint64) bool {
	k := g.loop.links.to(id)
	return k.isCongested() && k != g.turns.current && g.ID != metaGroup
}

// proposeOrQueueForLinks passes on the proposals that the links have room for.
func (g *Group) proposeOrQueueForLinks() {
	switch {
	case !g.leadership.Here || !g.loop.links.areContended():
		g.propose(math.MaxInt)
	case !g.proposalsNeedTurn():
		g.propose(maxMessage)
	default:
		for _, id := range g.members.conf.Voters {
			if g.needsTurnFor(id) {
				g.loop.links.to(id).enqueue(g)
			}
		}
	}
}

func (g *Group) proposalsNeedTurn() bool {
	_, size := g.queuedProposals()
	small := size == 0 || size <= smallProposalBytes && g.log.applied.index == g.log.last
	if small || g.turns.current != nil || !slices.ContainsFunc(g.members.conf.Voters, g.needsTurnFor) {
		return false
	}
	isReachable := func(id uint64) bool { return g.policy.hears(id) && !g.needsTurnFor(id) }
	return !g.members.isMajority(isReachable)
}
