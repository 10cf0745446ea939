package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
)

const maxCopies = 8 // that go to one member at a time

var mainDir = filepath.Join(simDir, "logs", "1")

// planShifts lets the replicas of the main log come and go. It begins on all members, or with its factor.
func (s *sim) planShifts(servers, factor int) {
	s.planScene()
	p := &s.plan
	p.shifts, p.servers, p.factor, p.votersOnly, p.bornPlaced = true, servers, factor, true, factor > 0 && s.oneIn(2)
	p.producers = min(p.producers, 2)
	p.uneven = s.oneIn(2)
}

// drawRack returns the rack of a server. The first three servers have different ones.
func (s *sim) drawRack(server int) string {
	if s.plan.uneven && server >= 3 {
		return fmt.Sprint("rack", oneOf(s, 0, 0, 0, 1, 2, 3))
	}
	return fmt.Sprint("rack", server%3)
}

func planPlaced(s *sim) {
	s.planShifts(oneOf(s, 3, 4, 4, 5), oneOf(s, 1, 2, 3, 3))
	if s.plan.anyFactor = true; s.oneIn(2) {
		s.plan.chores = someOf(s, simChores, 2)
	}
}

// movePartitions changes the placements and the members, and does not wait for the moves.
func movePartitions(a *actor) {
	for end := a.now() + 2*a.plan.length; a.now() < end; a.sleep(a.about(oneOf(a.sim, 20*time.Millisecond, 400*time.Millisecond))) {
		if len(a.plan.chores) > 0 && a.oneIn(3) {
			a.doChore(oneOf(a.sim, a.plan.chores...))
			a.reconcile()
		} else {
			a.shift()
		}
	}
	if a.plan.anyFactor && !a.oneIn(3) {
		a.regret()
	}
}

// regret demotes or drains a member with a replica, and cancels the moves before they can end.
func (a *actor) regret() {
	all, _ := a.placements()
	if all == nil {
		return
	}
	id := oneOf(a.sim, oneOf(a.sim, all...).Members...)
	voters := a.serversWith(pb.Peer_VOTER)
	i := slices.IndexFunc(voters, func(server *simServer) bool { return server.id == id })
	if i < 0 {
		return
	}
	kind := "demotions cancelled"
	if !a.oneIn(3) { // few drains get as far as the cancellation
		kind = "drains cancelled"
		if a.rebalance("drains", &pb.RebalanceRequest{Drain: voters[i].name}) != nil {
			return
		}
	} else {
		voters[i].role = pb.Peer_LEARNER
		a.reconcile()
	}
	if a.cancelMoves() != nil {
		return
	}
	all, _ = a.placements()
	if slices.ContainsFunc(all, func(r engine.Replicas) bool { return r.Placed && slices.Contains(r.Members, id) }) {
		a.note(kind, voters[i])
	}
}

// shift begins or cancels moves.
func (a *actor) shift() {
	factor := a.plan.factor
	if a.plan.anyFactor && a.oneIn(2) {
		factor = 1 + a.IntN(3)
	}
	switch n := a.IntN(10); {
	case n == 0:
		a.cancelMoves()
	case n == 1:
		a.rebalance("rebalances", &pb.RebalanceRequest{BytesPerSecond: oneOf[uint64](a.sim, 0, 64<<10)})
	case n == 2 && a.plan.anyFactor:
		a.rebalance("drains", &pb.RebalanceRequest{Drain: oneOf(a.sim, a.members()...).name})
	case n <= 4:
		a.setFactor(factor)
	default:
		to := a.pick(factor)
		if target := oneOf(a.sim, to...); a.assign(to, a.anyStream().partition) == nil && target.process != nil && a.oneIn(5) {
			a.after(a.downtime()/4, func() { a.cutPower("power losses of a target", []*simServer{target}) })
		}
	}
}

// pick returns up to n voters. With lost racks, each is in another rack.
func (a *actor) pick(n int) (picked []*simServer) {
	voters := a.serversWith(pb.Peer_VOTER)
	if len(voters) == 0 { // the engine will refuse the last demotion
		voters = a.members()
	}
	for _, i := range a.Perm(len(voters)) {
		sameRack := func(other *simServer) bool { return other.rack == voters[i].rack }
		if len(picked) < n && (!a.plan.losesRack || !slices.ContainsFunc(picked, sameRack)) {
			picked = append(picked, voters[i])
		}
	}
	return picked
}

func (a *actor) assign(to []*simServer, partitions ...uint32) error {
	var ids []uint64
	for _, server := range to {
		ids = append(ids, server.id)
	}
	a.wishAssignment(ids, partitions)
	var all []engine.Assignment
	for _, n := range partitions {
		all = append(all, engine.Assignment{Log: mainLog, Partition: n, Members: ids})
	}
	return a.command("assignments", all, func(ctx context.Context, e *engine.Engine) error {
		results, err := engine.PlacementOf(e).Assign(ctx, all)
		return errors.Join(append(results, err)...)
	})
}

func (a *actor) cancelMoves() error {
	a.ledger.wishes.cancelled = true
	return a.command("cancellations", mainLog, func(ctx context.Context, e *engine.Engine) error {
		_, err := engine.PlacementOf(e).CancelMoves(ctx)
		return err
	})
}

func (a *actor) rebalance(kind string, req *pb.RebalanceRequest) error {
	if req.Drain != "" {
		a.wishAway(a.server(req.Drain))
	}
	var plan *pb.MoveList
	err := a.command(kind, req.Drain, func(ctx context.Context, e *engine.Engine) (err error) {
		plan, err = engine.PlacementOf(e).Rebalance(ctx, req)
		return err
	})
	if err == nil {
		a.logf("the plan is %v", plan)
	}
	return err
}

func (a *actor) setFactor(n int) error {
	a.wishFactor(n)
	config := a.mainConfig(n)
	return a.command("factors set", n, func(_ context.Context, e *engine.Engine) error {
		_, err := e.UpdateLog(mainLog, config)
		return err
	})
}

// placements returns where the partitions of the main log are going, and an error if one moves.
func (a *actor) placements() (all []engine.Replicas, err error) {
	p := a.coordinator()
	if p == nil {
		return nil, errors.New("the meta log has no leader")
	} else if _, err := a.ask(p, func(ctx context.Context, e *engine.Engine) error { return e.Barrier(ctx) }); err != nil {
		return nil, err
	}
	log, err := p.engine.Log(mainLog)
	if err != nil {
		return nil, err
	} else if all = log.Replicas(); slices.ContainsFunc(all, func(r engine.Replicas) bool { return r.Moving }) {
		return all, fmt.Errorf("partitions move: %+v", all)
	}
	return all, nil
}

func (a *actor) rest() {
	a.eventually("end its moves", func() error { _, err := a.placements(); return err })
}

// bearsLossOf reports whether each partition keeps a majority without a server.
func (a *actor) bearsLossOf(server *simServer) bool {
	all, err := a.placements()
	return err == nil && !slices.ContainsFunc(all, func(r engine.Replicas) bool { return len(r.Members) < 3 && slices.Contains(r.Members, server.id) })
}

// checkBalance gives the main log another factor. A member whose disk was slow or full asks for no leadership.
func (a *actor) checkBalance() {
	factor := 1 + a.IntN(min(3, len(a.serversWith(pb.Peer_VOTER))))
	a.eventually("end the drains", a.cancelMoves)
	for _, n := range []int{factor%2 + 1, factor} { // only a change overrides an assignment
		a.eventually("take a factor", func() error { return a.setFactor(min(n, len(a.serversWith(pb.Peer_VOTER)))) })
	}
	a.eventually("rebalance", func() error { return a.rebalance("rebalances", new(pb.RebalanceRequest)) })
	a.eventually("balance", func() error {
		all, err := a.placements()
		for n, r := range all {
			if p := a.coordinator(); p != nil { // an UpdateLog without an answer may still have come later
				if log, err := p.engine.Log(mainLog); err == nil {
					factor = int(log.Config.GetReplicationFactor())
				}
			}
			a.check(len(r.Members) == factor, "wrong replicas: partition %d has %+v, want %d", n, r, factor)
			if v := a.leaderOf(stream{mainLog, uint32(n)}); v == nil || v.process.id != r.Members[0] && a.counts["slow disks"]+a.counts["full disks"] == 0 {
				return fmt.Errorf("%v leads, want member %d", v, r.Members[0])
			}
		}
		return err
	})
	a.note("balanced ends")
}

// planCrowd has no faults at first, because a partition without a leader does not count against maxCopies.
func planCrowd(s *sim) {
	s.planShifts(3, 1)
	p := &s.plan
	p.partitions, p.bornPlaced, p.meta, p.dropEvery, p.delayEvery, p.syncTime, s.lull = 15, true, false, 0, 0, time.Millisecond/2, time.Hour
}

// crowd moves all partitions to one member. It must copy at most MaxCopies at a time.
func crowd(a *actor) {
	to := a.pick(1)
	var all []uint32
	for n := range a.plan.partitions {
		all = append(all, n)
	}
	a.takeAppends("before the moves")
	a.eventually("take an assignment", func() error { return a.assign(to, all...) })
	a.eventually("end its moves", func() error {
		copies := len(to[0].copies())
		for _, n := range all {
			if to[0].process.view(stream{mainLog, n}) != nil {
				copies--
			}
		}
		if a.check(copies <= maxCopies, "too many copies: %v gets %d at a time", to, copies); copies == maxCopies {
			a.note("members with the most copies", to)
		}
		_, err := a.placements()
		return err
	})
	a.note("crowds moved")
}

func planRack(s *sim) {
	s.planShifts(oneOf(s, 4, 4, 5, 5, 6, 7), 3)
	s.plan.losesRack, s.plan.meta = true, false
}

// planSpread is planPlaced with an operator who always asks for three replicas in three racks.
func planSpread(s *sim) {
	s.planShifts(oneOf(s, 4, 5, 6), 3)
	s.plan.partitions = 2
	s.plan.losesRack = true
	s.plan.chores = someOf(s, simChores, 2)
}

// spread rebalances while a partition has two of its three replicas in a rack. A plan passes over the members that are down.
func (a *actor) spread() {
	crowded := false
	a.eventually("spread over the racks", func() error {
		all, err := a.placements()
		if all == nil {
			return err
		}
		for _, r := range all {
			racks := map[string]bool{}
			for _, server := range a.members() {
				if slices.Contains(r.Members, server.id) {
					racks[server.rack] = true
				}
			}
			if len(racks) < 3 {
				crowded = true
				return fmt.Errorf("a partition has %+v: %v", r, a.rebalance("rebalances for racks", new(pb.RebalanceRequest)))
			}
		}
		return nil
	})
	if crowded {
		a.rest()
	}
}

// loseRack switches a rack off, often just when a leader changes the seats. Each group must go on.
func loseRack(a *actor) {
	a.endFaultsSoon()
	a.eventually("take a factor", func() error { return a.setFactor(3) })
	if a.plan.uneven || a.plan.servers == 4 { // a log on all members may need one rack
		a.rest()
	}
	idle, rack := a.oneIn(4), oneOf(a.sim, a.members()...).rack
	if a.spread(); idle {
		a.rest()
	} else {
		a.shift()
		a.spread()
		a.assign(a.pick(3), 0)
		skip := a.IntN(15)
		a.wait(a.about(time.Second), func(wake func()) {
			a.onPacket = func(_ *process, packet engine.Packet) {
				if changesSeats(packet) {
					if skip--; skip == -1 {
						a.note("racks lost in a move")
						wake()
					}
				}
			}
		})
	}
	lost := slices.DeleteFunc(a.members(), func(server *simServer) bool { return server.rack != rack })
	a.cutPower("racks lost", lost)
	a.hold(lost...)
	a.onPacket = nil
	a.takeAppends("without a rack")
	if idle {
		a.eventually("take an assignment", func() error { return a.assign(a.pick(3), 0) })
		a.eventually("cancel", a.cancelMoves)
	} else {
		a.eventually("take a command without a rack", func() error { return oneOf(a.sim, a.cancelMoves, func() error { return a.setFactor(3) })() })
	}
	forGood := a.oneIn(3)
	for _, server := range lost {
		if forGood {
			a.note("members of a rack replaced", server)
			a.wipe(server)
		} else {
			a.start(server)
		}
	}
}

// copies returns the replicas and the marks of the main log. Half a mark may stay as long as its directory.
func (server *simServer) copies() (names []string) {
	list, _ := server.disk.ReadDir(mainDir)
	for _, file := range list {
		if dir, half := strings.CutSuffix(file.Name(), markSuffix+".tmp"); filepath.Ext(file.Name()) != ".kept" && !(half && slices.Contains(names, dir)) {
			names = append(names, file.Name())
		}
	}
	for _, n := range slices.Sorted(maps.Keys(server.fileless())) {
		if !slices.Contains(names, fmt.Sprint(n)) {
			names = append(names, fmt.Sprint(n))
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, votesFile) || strings.HasPrefix(name, listFile) })
}

// copyDir returns the directory of a replica of the main log.
func copyDir(partition uint32, replica uint64) string {
	return filepath.Join(mainDir, strings.TrimSuffix(fmt.Sprint(partition, ".", raft.GenerationOf(replica)), ".0"))
}

// noteSeats keeps the newest seats that a leader has stored.
func (v *view) noteSeats() {
	stored, err := v.stored()
	state, all := new(pb.ReplicaState), v.process.sim.ledger.seats
	if err == nil && proto.Unmarshal(stored.AppState, state) == nil && state.Seats.GetIndex() >= all[v.stream].GetIndex() {
		all[v.stream] = state.Seats
	}
}

// Rename is the first step of the removal of a directory. Its replica must have no seat by then.
func (d slowFiles) Rename(from, to string) error {
	err := d.FS.Rename(from, to)
	if p, s := d.p, d.p.sim; err == nil && filepath.Dir(from) == mainDir && strings.HasSuffix(to, ".gone") {
		s.post(p, "rename", func() {
			number, _, _ := strings.Cut(filepath.Base(from), ".")
			n, _ := strconv.Atoi(number)
			if seats := s.ledger.seats[stream{mainLog, uint32(n)}]; seats != nil && !s.ledger.forced && !p.ended() {
				for _, id := range slices.Concat(seats.Voters, seats.Outgoing, seats.Learners) {
					s.check(raft.MemberOf(id) != p.id || copyDir(uint32(n), id) != from, "early removal: %v removes %s, and the seats are %v", p, from, seats)
				}
				p.lost[from] = p.starts
				s.note("replicas removed", p, from)
			}
		})
	}
	return err
}
