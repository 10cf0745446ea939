package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal"
)

var simChores = map[string]func(*actor){
	"add": addMember, "role": changeRole, "remove": removeMember, "replace": replaceMember,
	"transfer": transfer,
}

// operate is the script of a run.
func operate(a *actor) {
	first := a.servers[0]
	first.role, first.bootstrap, first.single = pb.Peer_VOTER, true, a.plan.inPlace
	a.wipe(first)
	if !a.plan.bornPlaced {
		a.beginMainLog(0)
	}
	if first.single {
		a.becomeCluster(first)
	}
	for _, server := range a.servers[1:a.plan.servers] {
		if server.role = pb.Peer_VOTER; !a.plan.votersOnly && (a.oneIn(10) || a.plan.manual && a.oneIn(3)) {
			server.role = pb.Peer_LEARNER
		}
		a.wipe(server)
	}
	if !a.plan.early {
		a.eventually("form", a.reconcile)
	}
	if a.plan.bornPlaced {
		a.beginMainLog(a.plan.factor)
	}
	a.spawn(injectFaults)
	end := a.now() + a.plan.length
	if a.feature.scene != nil {
		a.sleep(a.about(time.Second / 2))
		a.feature.scene(a)
	}
	for a.now() < end {
		if a.sleep(a.about(time.Second / 2)); len(a.plan.chores) > 0 && a.oneIn(2) {
			a.doChore(oneOf(a.sim, a.plan.chores...))
		}
		if len(a.plan.chores) > 0 || a.plan.early {
			a.reconcile()
		}
	}
	if a.heal(); a.ledger.rolledBack {
		a.finishRollback()
	} else {
		a.finish()
	}
}

func (a *actor) doChore(name string) {
	switch name {
	case "promote":
		a.promote(a.candidate())
	case "force":
		for more := true; more; more = a.oneIn(3) {
			force(a)
			a.sleep(a.about(oneOf(a.sim, 50*time.Millisecond, time.Second)))
		}
	default:
		simChores[name](a)
	}
}

// eventually tries again and again, and fails if the goal is not reached in time.
func (a *actor) eventually(goal string, try func() error) {
	deadline := a.now() + 90*time.Second
	for err := try(); err != nil; err = try() {
		a.logf("the operator waits: %v", err)
		a.check(a.now() < deadline, "no progress: the cluster does not %s: %v", goal, err)
		a.sleep(100 * time.Millisecond)
	}
}

func (a *actor) beginMainLog(factor int) {
	a.wishFactor(factor)
	a.eventually("create the log", func() error { return a.createOnce(mainLog, a.mainConfig(factor)) })
	a.startClientsSoon()
}

func (a *actor) mainConfig(factor int) *pb.LogConfig {
	config := &pb.LogConfig{Partitions: a.plan.partitions, SegmentBytes: max(a.plan.segmentBytes, wal.MinSegmentSize), Compact: a.plan.compacts}
	config.DeleteRetentionMs = a.plan.tombstoneLife
	if a.plan.retains {
		config.Delete, config.RetentionBytes = true, 10_000
	}
	if factor > 0 {
		config.ReplicationFactor = new(uint32(factor))
	}
	return config
}

// createOnce returns nil if the log exists afterwards.
func (a *actor) createOnce(name string, config *pb.LogConfig) error {
	p := a.anyProcess()
	err := a.call(p, patience, func(context.Context) error {
		p.creating.Add(1)
		defer p.creating.Add(-1)
		_, err := p.engine.CreateLog(name, config)
		return err
	})
	if reason.Of(err) == reason.LogExists {
		return nil
	}
	return err
}

// becomeCluster lets a single server work for a while, and then restarts it as a cluster.
func (a *actor) becomeCluster(server *simServer) {
	a.sleep(a.about(time.Second))
	a.note("servers that became a cluster", server)
	if server.single = false; server.process.running() {
		oneOf(a.sim, a.stopGently, a.crash)(server.process)
	} else if server.process != nil {
		a.crash(server.process)
	}
}

func (a *actor) crash(p *process) { p.losePower(a.downtime()) }

// coordinator returns the process that leads the meta log in the newest era, or nil.
func (s *sim) coordinator() (found *process) {
	var epoch uint64
	for _, p := range s.up() {
		if leader := p.engine.Coordinator(); leader.Here && leader.Epoch > epoch && p.era() == s.ledger.newest() && !p.paused() {
			found, epoch = p, leader.Epoch
		}
	}
	return found
}

// reconcile asks for the members that the operator wants. It returns nil if all had settled
// already.
func (a *actor) reconcile() (err error) {
	p := a.coordinator()
	if p == nil {
		return errors.New("the meta log has no leader")
	}
	var status *pb.Status
	var roster []*pb.Peer
	era, err := a.ask(p, func(ctx context.Context, e *engine.Engine) error {
		if err := e.Barrier(ctx); err != nil {
			return err
		}
		status, roster = e.Status(ctx), e.Members()
		return nil
	})
	if err != nil || era != a.ledger.newest() {
		return fmt.Errorf("%v has no status: %v", p, err)
	}
	a.checkKnown(status)
	for _, server := range a.servers {
		var peer *pb.Peer
		if i := slices.IndexFunc(roster, func(m *pb.Peer) bool { return m.Name == server.name }); i >= 0 {
			peer = roster[i]
		}
		seated := slices.ContainsFunc(status.Members, func(m *pb.Member) bool { return m.Id == server.name })
		switch {
		case peer == nil && seated:
		case peer == nil && server.role == pb.Peer_REMOVED:
			a.checkHasLeft(server)
			a.switchOff(server)
		default:
			err = errors.Join(err, a.reconcileOne(server, peer))
		}
	}
	for _, m := range status.Members {
		if err == nil && (!m.Settled || m.Leaving) {
			err = fmt.Errorf("%v says that a member has not settled: %v", p, m)
		}
	}
	return err
}

// reconcileOne returns nil if the roster has the server as the operator wants it. peer may be nil.
func (a *actor) reconcileOne(server *simServer, peer *pb.Peer) error {
	if server.role == pb.Peer_REMOVED {
		server.leaving = true
		return a.setRole(server, peer, "members removed")
	} else if !server.process.running() {
		return fmt.Errorf("%v is down", server)
	}
	self := server.process.engine.Self()
	switch {
	case self.ServerId == peer.GetServerId() && server.role == peer.Role:
		server.listed = server.role == pb.Peer_VOTER
		return nil
	case self.ServerId == peer.GetServerId() && server.role == pb.Peer_VOTER:
		return a.setRole(server, peer, "members promoted")
	case self.ServerId == peer.GetServerId():
		return a.setRole(server, peer, "members demoted")
	case self.Id != 0: // a forced promotion has lost the command that added it
		a.wipe(server)
		return fmt.Errorf("%v was a stranger", server)
	}
	kind, req := "members added", &pb.AddMemberRequest{Id: server.name, PeerAddress: server.address}
	if req.Replace = peer != nil; req.Replace {
		kind = "members replaced"
	} else {
		req.Learner = server.role == pb.Peer_LEARNER
	}
	err := a.command(kind, server, func(ctx context.Context, e *engine.Engine) error { return e.AddMember(ctx, req) })
	return fmt.Errorf("%v was not a member: %v", server, err)
}

func (a *actor) setRole(server *simServer, peer *pb.Peer, kind string) error {
	role := server.role
	if role != pb.Peer_VOTER {
		a.wishAway(server)
	}
	err := a.command(kind, server, func(ctx context.Context, e *engine.Engine) error { return e.SetRole(ctx, server.name, role) })
	// It is the last voter, or the promoted member. Or an earlier try has removed it meanwhile.
	if reason.Of(err) == reason.Invalid && !strings.Contains(err.Error(), "has no member") {
		server.role = peer.Role
	}
	if reason.Of(err) == reason.NoSpace {
		a.note("members kept for lack of room")
	}
	return fmt.Errorf("%v was no %v: %v", server, role, err)
}

// command makes a call on the coordinator, or sometimes on another member.
func (a *actor) command(kind string, about any, f func(context.Context, *engine.Engine) error) error {
	p := a.anyProcess()
	if leader := a.coordinator(); leader != nil && (p.era() != leader.era() || p.engine.Self().Id == 0 || !a.oneIn(3)) {
		p = leader
	}
	err := a.call(p, patience, func(ctx context.Context) error { return f(ctx, p.engine) })
	if err == nil {
		a.note(kind, about, "on", p)
	} else {
		a.logf("%s: %v on %v fails: %v", kind, about, p, err)
	}
	if err == errNoAnswer || reason.Of(err) == reason.UnknownOutcome {
		a.ledger.wishes.unanswered = true
	}
	return err
}

// hold ends the processes of servers, and starts no new ones.
func (s *sim) hold(servers ...*simServer) {
	for _, server := range servers {
		if server.starts++; server.process != nil { // that cancels a restart
			s.logf("%v is switched off", server)
			server.process.end()
		}
	}
}

func (s *sim) switchOff(server *simServer) {
	s.hold(server)
	server.off = true
	if left := server.onLeave; left != nil {
		server.onLeave = nil
		left()
	}
}

func (s *sim) serversWith(roles ...pb.Peer_Role) []*simServer {
	return slices.DeleteFunc(slices.Clone(s.servers), func(server *simServer) bool { return !slices.Contains(roles, server.role) })
}

func (s *sim) members() []*simServer { return s.serversWith(pb.Peer_VOTER, pb.Peer_LEARNER) }

func addMember(a *actor) {
	for _, server := range a.serversWith(pb.Peer_REMOVED) {
		if server.off {
			server.role = oneOf(a.sim, pb.Peer_VOTER, pb.Peer_VOTER, pb.Peer_LEARNER)
			a.wipe(server)
			return
		}
	}
}

func changeRole(a *actor) {
	if server := oneOf(a.sim, a.members()...); server.role == pb.Peer_LEARNER {
		server.role = pb.Peer_VOTER
	} else {
		server.role = pb.Peer_LEARNER
	}
}

func removeMember(a *actor) {
	if members := a.members(); len(members) > 2 {
		oneOf(a.sim, members...).role = pb.Peer_REMOVED
	}
}

// replaceMember destroys a disk, if the cluster can bear that.
func replaceMember(a *actor) {
	server := oneOf(a.sim, a.members()...)
	if a.reconcile() != nil || server.role == pb.Peer_VOTER && (a.plan.manual || len(a.serversWith(pb.Peer_VOTER)) < 3) {
		return
	} else if !a.plan.shifts || a.bearsLossOf(server) {
		a.wipe(server)
	}
}

func transfer(a *actor) {
	to := oneOf(a.sim, a.members()...)
	a.command("transfers", to, func(ctx context.Context, e *engine.Engine) error { return e.TransferLeadership(ctx, to.name) })
}

// candidate returns a member that runs, or nil.
func (s *sim) candidate() *process {
	if p := oneOf(s, s.members()...).process; p.running() && !p.paused() && !p.leaving && p.engine.Self().Id != 0 {
		return p
	}
	return nil
}

func (a *actor) promote(p *process) {
	if !p.running() {
		return
	}
	a.unsure = p.simServer
	err := a.call(p, a.about(patience), func(ctx context.Context) error {
		_, err := p.engine.Promote(ctx, &pb.PromoteRequest{Id: p.name})
		return err
	})
	if a.logf("promote %v: %v", p, err); err == nil {
		a.counts["promotions"]++
		p.role, a.unsure = pb.Peer_VOTER, nil
	}
}
