package cluster_test

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
)

// lag lets a member answer, and get no entries. To the others, that looks like a long catch-up.
func lag(a *actor) {
	p := a.victim()
	a.note("lags", p)
	p.lagsUntil = max(p.lagsUntil, a.now()+a.about(2*time.Second))
	p.metaLags = a.oneIn(2)
}

// unlessLagging returns a packet without the entries and snapshots that the process misses.
func (p *process) unlessLagging(packet engine.Packet) engine.Packet {
	lags, isStale := p.sim.now() < p.lagsUntil, p.sim.now() < p.staleUntil
	if lags || isStale {
		packet.Messages = slices.DeleteFunc(slices.Clone(packet.Messages), func(m engine.Message) bool {
			brings := m.GetType() == raftpb.MsgApp && len(m.GetEntries()) > 0 || m.GetType() == raftpb.MsgSnap
			return brings && (lags && (m.Group != 0 || p.metaLags) || isStale && m.Group == 0)
		})
	}
	return packet
}

// planLag has no other faults at first, so only a change can stop a partition.
func planLag(s *sim) {
	servers := oneOf(s, 3, 3, 4, 5)
	s.planShifts(servers, oneOf(s, 0, 3, 3, servers))
	s.plan.partitions = 2
	s.plan.length = time.Second
	s.lull = time.Hour
}

// changeWhileLagging changes the voters while one member is far behind. All partitions must go on without it.
func changeWhileLagging(a *actor) {
	laggard := oneOf(a.sim, a.members()...)
	a.takeAppends("before a lag")
	a.hold(laggard)
	a.takeAppends("while a member is down")
	laggard.lagsUntil = time.Hour
	a.start(laggard)
	a.sleep(lagTicks * engine.TickEvery)
	for range 1 + a.IntN(3) {
		a.changeSomething()
		a.sleep(a.about(time.Second / 2))
		a.takeAppends("while a member lags")
	}
	a.note("changes while a member lags", laggard)
	laggard.lagsUntil = 0
	a.lull = 0
}

// changeSomething gives one command that changes the voters of the main log. The cluster may refuse it.
func (a *actor) changeSomething() {
	voters := a.serversWith(pb.Peer_VOTER)
	switch n := a.IntN(10); {
	case n < 3 && len(voters) > 2:
		oneOf(a.sim, voters...).role = oneOf(a.sim, pb.Peer_LEARNER, pb.Peer_REMOVED)
		a.reconcile()
	case n == 3:
		addMember(a)
		a.sleep(time.Second / 4)
		a.reconcile()
		a.rebalance("rebalances", new(pb.RebalanceRequest))
	case n == 4:
		a.rebalance("drains", &pb.RebalanceRequest{Drain: oneOf(a.sim, voters...).name})
	case n == 5:
		a.assign(a.pick(oneOf(a.sim, 2, 3)), a.anyStream().partition)
	default:
		a.changeFactor(min(len(voters), oneOf(a.sim, 1, 2, 2, 3, 3, 5)))
	}
}

// changeFactor sometimes cancels the moves, and then repeats the command.
func (a *actor) changeFactor(n int) {
	if a.setFactor(n) != nil || a.oneIn(2) {
		return
	}
	a.sleep(a.about(oneOf(a.sim, time.Millisecond, 300*time.Millisecond)))
	if a.cancelMoves() == nil && a.oneIn(2) {
		a.sleep(a.about(time.Second / 2))
		a.repeatFactor(n)
	}
}

// repeatFactor checks that a command does its work, although the setting has that factor already.
func (a *actor) repeatFactor(n int) {
	if a.setFactor(n) != nil || a.ledger.wishes.unanswered || n > a.ledger.wishes.voters {
		return
	}
	all, _ := a.placements()
	for i, r := range all {
		a.check(len(r.Members) == n || slices.Contains(a.ledger.wishes.assigned, uint32(i)), "wrong replicas: partition %d has %+v after a repeated factor of %d", i, r, n)
		a.note("factors repeated")
	}
}
