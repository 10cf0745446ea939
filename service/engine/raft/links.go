package raft

import (
	"math"
	"slices"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

const (
	crowdedBytes = 8 << 20   // wait for a link that is crowded
	quietBytes   = 256 << 10 // of proposals need no turn, if the group has committed all earlier ones
	fewBytes     = 16 << 10  // a follower that lacks no more needs no turn either
)

// link is the way to one member. Raft bounds the bytes in flight for each group, but the groups share the link.
//
// While a link is crowded, leaders read no old entries for its member. They also hold proposals back,
// unless a majority is behind other links. Such groups line up, and each sends about one message in its turn.
// The meta log never waits.
type link struct {
	member    uint64
	queued    int // bytes: as last measured, and all that were booked since
	sinceTurn int // bytes that were sent after the last turn
	line      []*Group
}

// WatchLinks gives the loop a function that returns the bytes that wait for the link to a member. It
// must not block or call the loop. Without it, the loop assumes that none wait.
func (l *Loop) WatchLinks(queued func(member uint64) int) {
	l.turn.Lock()
	defer l.turn.Unlock()
	l.queuedFor = queued
}

func (l *Loop) linkTo(replica uint64) *link {
	for _, k := range l.links {
		if k.member == MemberOf(replica) {
			return k
		}
	}
	k := &link{member: MemberOf(replica)}
	l.links = append(l.links, k)
	return k
}

func (k *link) book(entries []*raftpb.Entry) {
	for _, e := range entries {
		k.queued += len(e.GetData())
		k.sinceTurn = min(k.sinceTurn+len(e.GetData()), crowdedBytes)
	}
}

func (k *link) isCrowded() bool { return k.queued >= crowdedBytes }
func (k *link) hasLine() bool   { return len(k.line) > 0 }

// measureLinks corrects the links that seem to have at least so many bytes. Each takes locks of the network.
func (l *Loop) measureLinks(least int) {
	for _, k := range l.links {
		if k.queued >= least {
			k.queued = l.queuedFor(k.member)
		}
	}
}

// giveTurns serves the lines of the links that have room. Groups that need no turn may keep a link
// crowded for good. So its line also moves once they have sent crowdedBytes.
func (l *Loop) giveTurns() {
	for _, k := range l.links {
		for left := len(k.line); left > 0 && (!k.isCrowded() || k.sinceTurn == crowdedBytes) && l.read < maxReadPerTick; left-- {
			g := k.line[0]
			k.line = slices.Delete(k.line, 0, 1)
			g.lines = slices.DeleteFunc(g.lines, func(other *link) bool { return other == k })
			if g.running {
				l.touch(g)
				g.try(func() { g.useLink(k) })
			}
			k.sinceTurn = 0
		}
	}
}

func (g *Group) useLink(k *link) {
	before := g.read
	g.turnAt = k
	for _, id := range seated(g.seats) {
		if MemberOf(id) == k.member && g.progress(id).Next <= g.applied.index {
			g.node.Step(nudge(id))
		}
	}
	g.advance()
	g.turnAt = nil
	g.loop.read += g.read - before
}

// mustWaitFor reports whether the group needs a turn to send to a replica.
func (g *Group) mustWaitFor(id uint64) bool {
	k := g.loop.linkTo(id)
	return k.isCrowded() && k != g.turnAt && g.ID != 0
}

func (g *Group) lineUpFor(id uint64) {
	if k := g.loop.linkTo(id); !slices.Contains(g.lines, k) {
		k.line = append(k.line, g)
		g.lines = append(g.lines, k)
	}
}

// proposeInTurn passes on the proposals that the links have room for.
func (g *Group) proposeInTurn() {
	if !g.leadership.Here || !slices.ContainsFunc(g.loop.links, func(k *link) bool { return k.isCrowded() || k.hasLine() }) {
		g.propose(math.MaxInt)
		return
	}
	g.mu.Lock()
	size := g.mu.proposed
	g.mu.Unlock()
	quiet := size == 0 || size <= quietBytes && g.applied.index == g.last
	isFree := func(id uint64) bool { return g.hears(id) && !g.mustWaitFor(id) }
	if quiet || g.turnAt != nil || !slices.ContainsFunc(g.seats.Voters, g.mustWaitFor) || g.isMajority(isFree) {
		g.propose(maxMessage)
		return
	}
	for _, id := range g.seats.Voters {
		if g.mustWaitFor(id) {
			g.lineUpFor(id)
		}
	}
}

// rationed is a storage that returns no entries for a follower that must wait. Raft then sends a
// message without entries, or none.
type rationed struct{ storage }

func (s rationed) Entries(lo, hi, maxSize uint64) ([]*raftpb.Entry, error) {
	if lo > s.applied.index || s.node.BasicStatus().RaftState != etcd.StateLeader {
		return s.storage.Entries(lo, hi, maxSize)
	}
	// Raft reads applied entries only for a follower. It does not say for which, but lo is its next index.
	var taker *link
	s.node.WithProgress(func(id uint64, _ etcd.ProgressType, p tracker.Progress) {
		switch {
		case id == s.Self || p.Next != lo || p.IsPaused():
		case p.State == tracker.StateProbe && s.probeAt(id, lo-1).isUnderWay():
		case s.mustWaitFor(id) && (slices.Contains(s.lines, s.loop.linkTo(id)) || !s.areFew(lo, hi)):
			s.lineUpFor(id)
		default:
			taker = s.loop.linkTo(id)
		}
	})
	if taker == nil {
		return nil, nil
	}
	entries, err := s.storage.Entries(lo, hi, maxSize)
	taker.book(entries) // the step may read for many groups before it sends
	return entries, err
}

// areFew reports whether some entries have at most fewBytes.
func (s rationed) areFew(lo, hi uint64) bool {
	entries, _ := s.storage.Entries(lo, hi, fewBytes)
	return uint64(len(entries)) == hi-lo && bulkOf(entries) <= fewBytes
}
