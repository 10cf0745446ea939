package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
)

func planShrink(s *sim) {
	s.planScene()
	s.plan.servers, s.plan.votersOnly = oneOf(s, 2, 3, 3, 4, 4), true
	if s.plan.servers == 3 { // a late packet would make a dead voter look live
		s.plan.delayEvery, s.plan.repeatEvery = 0, 0
	}
}

// shrink removes a voter. It is gone for good as soon as it stops, or the status no longer lists it.
// From then on, any majority of the other voters must be enough.
func shrink(a *actor) {
	voters := a.members()
	leaving, down := oneOf(a.sim, voters...), oneOf(a.sim, voters...)
	staying := slices.DeleteFunc(slices.Clone(voters), func(server *simServer) bool { return server == leaving })
	a.note(fmt.Sprintf("removals from %d voters", len(voters)), leaving)
	a.endFaultsSoon()

	var leader, lost *simServer
	skip, gone := a.IntN(3), false
	a.onPacket = func(p *process, packet engine.Packet) {
		if !changesSeats(packet) {
			return
		}
		leader = p.simServer
		if skip--; skip < 0 && !a.isCut(leader, staying[0]) && a.oneIn(2) {
			a.after(0, func() { a.hideCommit(p.simServer, staying) })
		}
	}
	leaving.role = pb.Peer_REMOVED
	leaving.onLeave = func() {
		gone, a.onPacket = true, nil
		a.cutPower("removals before a power loss", slices.DeleteFunc(slices.Clone(staying), func(server *simServer) bool {
			return server != leader && a.oneIn(2)
		}))
		if len(staying) == 3 && slices.Contains(staying, leader) {
			lost = leader
			a.hold(lost)
		}
	}
	if len(voters) == 3 && a.oneIn(2) {
		a.note("removals with a voter down", down)
		if a.hold(down); down != leaving {
			a.removeTooEarly(leaving)
			a.start(down)
		}
	}
	a.eventually("let a voter go", func() error {
		if err := a.reconcile(); !gone {
			return fmt.Errorf("%v is still there: %v", leaving, err)
		}
		return nil
	})
	a.takeAppends("after a removal")
	if lost != nil {
		a.start(lost)
	}
}

func changesSeats(packet engine.Packet) bool {
	return slices.ContainsFunc(packet.Messages, func(m engine.Message) bool {
		return slices.ContainsFunc(m.GetEntries(), func(e *raftpb.Entry) bool { return e.GetType() == raftpb.EntryConfChangeV2 })
	})
}

// hideCommit lets a leader commit the change that it has just sent. Only the voter that leaves hears
// of that.
func (s *sim) hideCommit(leader *simServer, staying []*simServer) {
	s.note("hidden commits", leader)
	s.cut([]*simServer{leader}, staying, s.about(time.Second))
}

// removeTooEarly removes a voter that the majority needs. The groups must keep it, and go on.
func (a *actor) removeTooEarly(leaving *simServer) {
	a.eventually("take a removal", func() error {
		a.reconcile()
		if p := a.coordinator(); p == nil || len(p.engine.Members()) == 3 {
			return errors.New("the roster has not changed")
		}
		return nil
	})
	a.sleep(a.about(time.Second))
	a.takeAppends("while a voter is down")
	a.check(!leaving.off, "early removal: %v has left, and the majority needs it", leaving)
}
