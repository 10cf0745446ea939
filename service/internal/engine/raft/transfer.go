package raft

import (
	"log/slog"
	"math"
	"math/bits"

	etcd "go.etcd.io/raft/v3"
)

// A leader hands over if the policy or a follower asks for it, if its disk is slow or lacks room, or if it
// loses its vote. Each of these ends in Group.transfer.

// Times, in ticks.
const (
	transferTicks = 20  // between two attempts to hand over
	slowTicks     = 40  // after a write this slow, a leader hands over
	stuckTicks    = 200 // after a write this slow, the server stops

	// A leader also hands over if lateLimit of the last lateWindow ticks were late. With syncs of
	// 100 ms, only about 16 are, because the disk rests between two rounds.
	lateLimit  = 10
	lateWindow = 40
)

// diskLag notices a leader's disk that is steadily slower than those of its followers. It has one bit for
// each tick, the newest lowest. A tick is late if the leader's own disk lacks entries that were committed a tick before.
type diskLag uint64

func (d *diskLag) noteLateTick() { *d = *d<<1 | 1 }

// skip adds ticks that were not late.
func (d *diskLag) skip(ticks int) { *d <<= ticks }

func (d *diskLag) isTooHigh() bool { return bits.OnesCount64(uint64(*d)<<(64-lateWindow)) >= lateLimit }

// requestLead asks the leader to hand over to this replica.
func (g *Group) requestLead() {
	if g.leader != g.Self {
		g.node.TransferLeader(g.Self) // raft passes it on to the leader
	}
}

// transfer begins to hand the leadership over, if mayTransfer allows it. It reports whether it did.
func (g *Group) transfer(to uint64) (begun bool) {
	if !g.mayTransfer(to) {
		return false
	}
	g.tenure.noTransferBeforeTick = g.clock.now + transferTicks
	g.announceNoLeader(g.tenure.term)
	g.propose(math.MaxInt) // the machine has given these their offsets
	g.node.TransferLeader(to)
	return true
}

func (g *Group) mayTransfer(to uint64) bool {
	status := g.node.BasicStatus()
	switch {
	case status.RaftState != etcd.StateLeader || status.GetTerm() != g.tenure.term:
		return false
	case g.clock.now < g.tenure.noTransferBeforeTick:
		return false
	case to == g.Self || !g.members.isVoter(to):
		return false
	case g.tenure.confChangePending && !g.members.staysVoter(to): // it may be a learner when it is told to campaign
		return false
	}
	return g.isCaughtUp(to) // raft takes no proposals during a transfer, so it must be short
}

// successor returns the other voter that is best suited to lead, or 0.
func (g *Group) successor() (best uint64) {
	for _, id := range g.members.conf.Voters {
		if id == g.Self || !g.isCaughtUp(id) || !g.members.staysVoter(id) || g.policy.isFull(id) {
			continue
		}
		if best == 0 || g.leadsBetter(id, best) {
			best = id
		}
	}
	return best
}

// leadsBetter prefers room for appends, and then the longer log.
func (g *Group) leadsBetter(id, other uint64) bool {
	if g.policy.isShort(id) != g.policy.isShort(other) {
		return g.policy.isShort(other)
	}
	return g.progress(id).Match > g.progress(other).Match
}

func (g *Group) handOverIfDue() {
	switch {
	case g.policy.Favorite != 0:
		g.transfer(g.members.voterOn(g.policy.Favorite))
	case g.policy.Resign:
		g.transfer(g.successor())
	case g.hasSlowDisk() && !g.loop.isBusyWithFiles():
		begun := g.transfer(g.successor())
		if begun {
			g.loop.noteSlowDisk(g.Logger)
		}
	}
}

// hasSlowDisk compares the leader's disk with the others. If all disks are slow, another leader would not help.
func (g *Group) hasSlowDisk() bool {
	if g.tenure.diskLag.isTooHigh() {
		return true
	}
	return g.writes.age(g.clock.now) >= slowTicks && g.progress(g.successor()).Match > g.progress(g.Self).Match
}

// noteSlowDisk keeps the member from claiming its groups back. They share the disk, so one warning stands for all.
func (l *Loop) noteSlowDisk(logger *slog.Logger) {
	l.claimScan.suspend(l.clock.now)
	if l.clock.now >= l.noDiskWarningBeforeTick {
		l.noDiskWarningBeforeTick = l.clock.now + stuckTicks
		logger.Warn("the disk is slow; handing the leadership over")
	}
}

func (g *Group) handOverIfOutOfRoom() {
	if g.policy.Favorite == 0 && g.lacksRoomToLead() {
		g.transfer(g.successor())
	}
}

// lacksRoomToLead reports whether this member refuses appends that another leader would take.
func (g *Group) lacksRoomToLead() bool {
	if g.policy.isFull(g.Self) {
		return true
	}
	if g.ID == metaGroup { // commands may use the reserve
		return false
	}
	if !g.policy.isShort(g.Self) || g.policy.Favorite != 0 {
		return false
	}
	next := g.successor()
	return next != 0 && !g.policy.isShort(next) && g.policy.majorityHasRoom(g.members.conf.Voters)
}
