package cluster_test

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tidemark/tidemark/internal/vfs"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
)

// Sizes, in bytes.
const (
	reserve  = diskSize / 20 // appends leave it free
	headroom = diskSize / 20 // above the reserve; a plan leaves it for appends
	copySize = 600 << 10     // of a large partition

	emptyMember = 900 << 10 // its ballast, its journal and its meta log
)

// planTight has partitions that are large for their disks, and that nothing shrinks.
func planTight(s *sim) {
	s.planShifts(oneOf(s, 3, 4, 4), oneOf(s, 0, 1, 2, 3, 3))
	s.dropFaults("sync", "full", "slow")
	p := &s.plan
	p.smallDisks = true
	p.bornPlaced = true
	p.scrubs = (p.factor == 0 || p.factor == 3) && s.oneIn(2)
	p.partitions = oneOf[uint32](s, 2, 3)
	p.segmentBytes = oneOf[uint32](s, 0, 256<<10, 64<<20)
	p.padding = 20
	p.trims, p.compacts, p.retains, p.meta, p.earlyKills = false, false, false, false, false
	s.lull = time.Hour
}

// fillPartitions returns when each replica has its records.
func (a *actor) fillPartitions() {
	for n := range a.plan.partitions {
		id, size := stream{mainLog, n}, oneOf(a.sim, copySize, copySize, copySize/4)
		for range 4 {
			a.eventually("take a large append", func() error { return a.appendPadded(id, size/4) })
		}
		end := a.ledger.newest().history(id).end()
		a.eventually("copy the large appends", func() error {
			if slices.ContainsFunc(a.serving(id), func(v *view) bool { return v.bounds.HighWatermark < end }) {
				return fmt.Errorf("a replica of %v is behind", id)
			}
			return nil
		})
	}
}

// leaveFree lets other files take the rest of a disk.
func (s *sim) leaveFree(server *simServer, bytes int64) {
	s.logf("%v uses %d bytes, and has %d left", server, server.disk.Used(), bytes)
	server.setLimit(server.disk.Used() + bytes)
}

// moveOnTightDisks asks for moves and repairs that may not fit. Each member has room for appends, and must keep it.
func moveOnTightDisks(a *actor) {
	a.fillPartitions()
	views := a.serving(a.anyStream())
	for _, server := range a.members() {
		a.leaveFree(server, a.drawRoom())
	}
	if a.plan.factor == 0 || a.oneIn(4) {
		a.addTightMember()
	}
	var w wound
	if a.plan.scrubs {
		w = a.wound(oneOf(a.sim, views...), "bits flipped")
	}
	if w.file != "" { // a lower factor could otherwise keep only the damaged replica
		a.eventually("find damage", func() error {
			if a.counts["damage found"] > 0 {
				a.note("repairs on tight disks")
				return nil
			}
			return w.healed()
		})
	}
	if a.oneIn(2) {
		a.lull = 0
		a.endFaultsSoon()
	}
	for range 1 + a.IntN(3) {
		a.changeSomething()
		a.sleep(a.about(oneOf(a.sim, 20*time.Millisecond, time.Second/2)))
	}
	a.eventually("end its moves, or say why they wait", a.explainsMoves)
	a.takeAppends("on tight disks")
	a.note("changes on tight disks")
	if !a.oneIn(3) {
		a.addMembersForRoom()
	}
	a.freeDisks()
}

// drawRoom returns the free bytes of a disk that takes appends, and up to two large partitions.
func (s *sim) drawRoom() int64 {
	return reserve + headroom + oneOf[int64](s, 0, 0, copySize/2, copySize*5/4, copySize*5/2)
}

// addTightMember adds a voter with a small disk. It copies a log that is on all members without any plan.
func (a *actor) addTightMember() {
	server := a.servers[a.plan.servers]
	server.role = pb.Peer_VOTER
	a.wipe(server)
	server.setLimit(emptyMember + a.drawRoom())
	a.eventually("seat a member, or say why it waits", func() error {
		err := a.reconcile()
		if err != nil && mentions(a.auditStatus(a.anyProcess()).GetWarnings(), "for room on "+server.name) {
			a.note("new members that wait for room")
			return nil
		}
		return err
	})
}

func (s *sim) freeDisks() {
	for _, server := range s.servers {
		if server.disk != nil {
			s.leaveFree(server, diskSize)
		}
	}
}

// explainsMoves returns nil if each move that is left waits for room, and the status says so.
func (a *actor) explainsMoves() error {
	var list *pb.MoveList
	var status *pb.Status
	_, err := a.ask(a.anyProcess(), func(ctx context.Context, e *engine.Engine) (err error) {
		if err := e.Barrier(ctx); err != nil {
			return err
		}
		status = e.Status(ctx)
		list, err = engine.PlacementOf(e).Moves(ctx)
		return err
	})
	if err != nil || len(list.Moves) == 0 {
		return err
	}
	unexplained := func(m *pb.Move) bool {
		name := strings.TrimSuffix(fmt.Sprintf("log %s, partition %d", m.Log, m.Partition), ", partition 0")
		return m.WaitsFor == "" && !mentions(status.Warnings, name+" waits for room")
	}
	if !mentions(status.Warnings, "for room") || slices.ContainsFunc(list.Moves, unexplained) {
		return fmt.Errorf("the moves are %v, and the warnings %q", list.Moves, status.Warnings)
	}
	a.note("moves that wait for room", list.Moves)
	return nil
}

func planRelief(s *sim) {
	planTight(s)
	s.plan.servers = 3
	s.plan.spares = 3
	s.plan.factor = max(s.plan.factor, 1)
	s.plan.uneven = false // each rack needs an empty member
	s.plan.scrubs = false
	s.plan.dropEvery, s.plan.delayEvery = 0, 0 // a plan passes over a member that does not answer
}

// relieve adds empty members to those that have only their reserve left. One rebalance must bring the appends back.
func relieve(a *actor) {
	a.fillPartitions()
	for _, server := range a.members() {
		a.leaveFree(server, oneOf[int64](a.sim, reserve*9/10, reserve/2))
	}
	for _, server := range a.servers[a.plan.servers:][:a.plan.factor] {
		server.role = pb.Peer_VOTER
		a.wipe(server)
	}
	a.eventually("add members to full ones", a.reconcile)
	a.sleep(time.Second / 2) // all members hear the new ones
	a.eventually("rebalance", func() error { return a.rebalance("rebalances", new(pb.RebalanceRequest)) })
	a.takeAppends("after a rebalance to empty members")
	a.note("full members relieved")
	a.freeDisks()
}

// checkRoom makes a call of a write-ahead log. If that is a copy without a vote, it must leave room for appends.
func (p *process) checkRoom(c vfs.Call, do func(int) (int, error)) (int, error) {
	used := p.disk.Used()
	n, err := p.countDescriptors(c, do)
	free, _, _ := p.space("")
	if dir := filepath.Dir(filepath.Dir(c.Name)); p.disk.Used() > used && free < reserve+headroom/8 && filepath.Dir(dir) == mainDir {
		p.sim.post(p, "room", func() {
			p.sim.check(p.ended() || !p.isCopy(dir), "no room for appends: %v has %d bytes above its reserve after %v of %s", p, free-reserve, c.Op, c.Name)
		})
	}
	return n, err
}

// isCopy reports whether the replica in a directory is a learner that waits for its first vote.
func (p *process) isCopy(dir string) bool {
	for n := range p.sim.plan.partitions {
		q := p.sim.ledger.quorum(1<<16 | uint64(n))
		for _, id := range q.seats.GetLearners() {
			if raft.MemberOf(id) == p.id && copyDir(n, id) == dir {
				return !slices.Contains(slices.Concat(q.former...), id) && (raft.GenerationOf(id) > 0 || p.role == pb.Peer_VOTER && !p.unwanted)
			}
		}
	}
	return false
}
