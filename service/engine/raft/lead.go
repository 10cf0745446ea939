package raft

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"math/bits"
	"slices"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// Times, in ticks.
const (
	abandonTicks  = 10  // for a former leader to learn the outcome of its proposals
	outcomeTicks  = 60  // the same for commands
	forgetTicks   = 20  // until a follower gives up a silent leader, even if it cannot campaign
	transferTicks = 20  // between two attempts to hand over
	snapshotTicks = 20  // until a leader sends a snapshot again, for each MiB of it
	markTicks     = 10  // a member that lags by at most this has caught up
	slowTicks     = 40  // after a write this slow, a leader hands over
	stuckTicks    = 200 // after a write this slow, the server stops

	// A tick is late if the leader's own disk lacks entries that were committed a tick before. A
	// leader also hands over if lateLimit of the last lateWindow ticks were late. With syncs of
	// 100 ms, only about 16 are, because the disk rests between two rounds.
	lateLimit, lateWindow = 10, 40
)

// leaderState is what a member remembers about its own leadership.
type leaderState struct {
	hurry int // ticks in which it campaigns without the election timeout
	led   int // the last tick in which another member has led it
	left  int // the last tick in which it led; 0 once its proposals are abandoned

	term     uint64 // the fields below belong to this term
	changing bool   // a change of the seats is not applied yet
	rest     int    // no transfer begins before this tick
	resend   int    // in this tick, the snapshots under way count as lost
	mark     uint64 // a recent commit index
	commit   uint64 // at the last tick
	late     uint64 // one bit for each tick: see lateLimit

	backers map[uint64]uint64 // the bond that each member has named last
	backed  bool              // in the last tick
	stalled int               // ticks since the commit index has moved

	roster    [2]uint64 // the versions of the roster and of the placement that it follows
	rosterAt  int       // since this tick
	witnesses []uint64  // the members that have answered since
}

// Hurry lets the member campaign at once. The member that has created a group does that.
func (g *Group) Hurry() {
	g.loop.turn.Lock()
	defer g.loop.turn.Unlock()
	g.asLeader.hurry = electionTicks
}

func (g *Group) tick() {
	g.ticks++
	if g.probed = g.probed[:0]; g.claims.fresh {
		g.beginFirstElection()
	}
	g.tickRaft()
	g.retryReads()
	if g.waiting() >= stuckTicks {
		g.check(fmt.Errorf("the disk has not finished a write for %d ticks", stuckTicks))
	}
	status := g.node.BasicStatus()
	if status.RaftState == etcd.StateLeader {
		g.asLeader.left = g.ticks
		g.tickLeader(status)
		return
	}
	g.queryIfDue(status)
	if status.Lead != 0 && g.ticks-g.asLeader.led >= forgetTicks && !g.trusts() {
		g.node.ForgetLeader()
	}
	patience := abandonTicks
	if g.Forward { // a producer repeats its append, but an operator cannot just repeat a command
		patience = outcomeTicks
	}
	if g.asLeader.left != 0 && g.ticks-g.asLeader.left >= patience {
		g.asLeader.left = 0
		g.machine.Abandon()
	}
	if status.RaftState == etcd.StatePreCandidate && g.ticks%electionTicks == 0 {
		g.askLearners(status.GetTerm())
	}
	g.askLeaderToHandOver(status.Lead)
	hurry := g.asLeader.hurry > 0 || g.loop.policy.Eager || len(g.seats.Voters) == 1 ||
		g.orphan.term == status.GetTerm() && g.ticks < g.orphan.until
	g.asLeader.hurry = max(0, g.asLeader.hurry-1)
	if hurry && status.Lead == 0 && status.RaftState != etcd.StateCandidate && slices.Contains(g.seats.Voters, g.Self) {
		g.node.Campaign() // a pre-vote, which disturbs no leader
	}
}

// noteLeader notes the time of a message that only a leader sends.
func (g *Group) noteLeader(m *raftpb.Message) {
	switch m.GetType() {
	case raftpb.MsgHeartbeat, raftpb.MsgApp, raftpb.MsgSnap:
		g.asLeader.led = g.ticks
	}
}

// askLeaderToHandOver asks for the leadership if the roster no longer lists the leader as a voter.
// That leader may never learn the roster, since the meta log may have removed that member already.
func (g *Group) askLeaderToHandOver(leader uint64) {
	if leader == 0 || g.ticks%transferTicks != 0 || !g.knowsTarget() {
		return
	}
	mayLead := g.staysVoter
	if g.isPlaced() { // it may have been on all members when the leader was removed
		mayLead = g.followsMetaLog
	}
	if !mayLead(leader) && mayLead(g.Self) {
		g.node.TransferLeader(g.Self)
	}
}

// followsMetaLog reports whether the member of a replica still learns of new targets.
func (g *Group) followsMetaLog(id uint64) bool {
	return !slices.ContainsFunc(g.roster().GetMembers(), func(p *pb.Peer) bool {
		return p.Id == MemberOf(id) && p.Role == pb.Peer_REMOVED && !p.Draining
	})
}

// waiting returns the age of the oldest write, in ticks. A paused process has no ticks, so a pause
// does not look like a slow disk.
func (g *Group) waiting() int {
	if len(g.writes) == 0 {
		return 0
	}
	return g.ticks - g.writes[0].began
}

// tickLeader is the work of a leader in each tick.
func (g *Group) tickLeader(status etcd.BasicStatus) {
	l, policy := &g.asLeader, &g.loop.policy
	if l.term != status.GetTerm() {
		*l = leaderState{left: g.ticks, resend: l.resend, term: status.GetTerm(), backers: map[uint64]uint64{}}
	}
	if g.ticks%markTicks == 0 || l.mark == 0 {
		l.mark = status.GetCommit()
	}
	l.late <<= 1
	if l.commit > g.applied.index && len(g.writes) > 0 {
		l.late |= 1
	}
	l.commit = status.GetCommit()
	if l.resend != 0 && g.ticks >= l.resend {
		l.resend = 0
		for _, id := range seated(g.seats) {
			g.node.ReportSnapshot(id, etcd.SnapshotFailure) // raft ignores it unless one is under way
		}
	}

	// If all disks are slow, another leader would not help.
	slow := g.waiting() >= slowTicks && g.progress(g.successor()).Match > g.progress(g.Self).Match ||
		bits.OnesCount64(l.late<<(64-lateWindow)) >= lateLimit
	switch {
	case policy.Favorite != 0:
		g.transfer(g.voterOn(policy.Favorite))
	case policy.Resign:
		g.transfer(g.successor())
	case slow && g.transfer(g.successor()):
		if g.loop.shy = g.loop.ticks + shyTicks; g.loop.ticks >= g.loop.quiet {
			g.loop.quiet = g.loop.ticks + stuckTicks
			g.Logger.Warn("the disk is slow; handing the leadership over")
		}
	}
	if g.leadership.Here && !l.changing {
		g.followTarget()
	}
}

// progress returns what a leader knows about a member.
func (g *Group) progress(member uint64) (found tracker.Progress) {
	g.node.WithProgress(func(id uint64, _ etcd.ProgressType, p tracker.Progress) {
		if id == member {
			found = p
		}
	})
	return found
}

// postpones reports whether a leader drops the answer of a member that lags. Such an answer makes
// raft read and send entries. After a network partition, hundreds arrive at once, and would stall
// the loop. Dropping is safe, because the answer to a later heartbeat has the same effect.
func (g *Group) postpones(m *raftpb.Message) bool {
	heartbeat, spent := m.GetType() == raftpb.MsgHeartbeatResp, g.loop.read >= maxReadPerTick
	if m.GetTerm() != g.leadership.Term || !heartbeat && !spent {
		return false
	}
	switch p := g.progress(m.GetFrom()); {
	case spent && p.Next <= g.applied.index:
		return true
	case !heartbeat || p.State != tracker.StateProbe:
		return false
	case slices.Contains(g.probed, m.GetFrom()): // raft sends a probe for each answer
		return true
	}
	g.probed = append(g.probed, m.GetFrom())
	return false
}

func (g *Group) caughtUp(id uint64) bool {
	p := g.progress(id)
	return p.State == tracker.StateReplicate && p.Match >= g.asLeader.mark && g.isLive(id)
}

func (g *Group) isLive(id uint64) bool { return slices.Contains(g.loop.policy.Live, MemberOf(id)) }

// successor returns the other voter that is best suited to lead, or 0.
func (g *Group) successor() (best uint64) {
	for _, id := range g.seats.Voters {
		if id != g.Self && g.caughtUp(id) && g.staysVoter(id) && !g.isFull(id) && (best == 0 || g.leadsBetter(id, best)) {
			best = id
		}
	}
	return best
}

func (g *Group) leadsBetter(id, other uint64) bool {
	if g.isShort(id) != g.isShort(other) {
		return g.isShort(other)
	}
	return g.progress(id).Match > g.progress(other).Match
}

func (g *Group) requestTransfer(to uint64) {
	if g.leader == g.Self {
		g.transfer(to)
	} else {
		g.node.TransferLeader(to) // raft passes it on to the leader
	}
}

// transfer begins to transfer the leadership, and reports whether it did. Raft takes no proposals
// during a transfer, so the new leader must have caught up first.
func (g *Group) transfer(to uint64) bool {
	status := g.node.BasicStatus()
	if status.RaftState != etcd.StateLeader || status.GetTerm() != g.asLeader.term || g.ticks < g.asLeader.rest ||
		to == g.Self || !slices.Contains(g.seats.Voters, to) || !g.caughtUp(to) {
		return false
	}
	if g.asLeader.changing && !g.staysVoter(to) { // it may be a learner when it is told to campaign
		return false
	}
	g.asLeader.rest = g.ticks + transferTicks
	g.announce(Leadership{Term: status.GetTerm()})
	g.propose(math.MaxInt) // the machine has given these their offsets
	g.node.TransferLeader(to)
	return true
}

// observe tells the machine who leads.
func (g *Group) observe() {
	status := g.node.BasicStatus()
	l := Leadership{Term: status.GetTerm(), Leader: status.Lead}
	if status.RaftState == etcd.StateLeader {
		g.asLeader.left = max(g.ticks, 1)
		g.pinIfClaimed(l.Term)
		if l.Here = status.LeadTransferee == 0 && g.applied.term == l.Term; !l.Here {
			l.Leader = 0
		}
	}
	g.announce(l)
}

// announce gets the leader as the id of a replica.
func (g *Group) announce(l Leadership) {
	if g.leader, l.Leader = l.Leader, MemberOf(l.Leader); l == g.leadership {
		return
	}
	level := slog.LevelDebug // thousands of groups may change at once: see Loop.Count
	if g.ID == 0 {
		level = slog.LevelInfo
	}
	if g.leadership.Here || l.Here {
		g.loop.elected++
	}
	if g.leadership.Here {
		g.loop.leads--
	}
	if l.Here {
		g.loop.leads++
		g.Logger.Log(context.Background(), level, "leading", "epoch", l.Term)
	} else if g.leadership.Here && g.running {
		g.Logger.Log(context.Background(), level, "no longer leading", "epoch", g.leadership.Term)
	}
	g.leadership = l
	g.machine.Lead(l)
	if l.Leader != 0 {
		for _, r := range g.reads {
			g.ask(r)
		}
	}
}
