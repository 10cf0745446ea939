package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
)

// planMove keeps the chores that change members, so that they meet the new addresses.
func planMove(s *sim) {
	s.planScene()
	if s.oneIn(3) {
		s.plan.chores = someOf(s, simChores, 2)
	}
}

// at returns the server that has a peer address, or nil.
func (s *sim) at(address string) *simServer {
	for _, server := range s.servers {
		if server.address == address {
			return server
		}
	}
	return nil
}

// move restarts all members at once, each at another address.
func (a *actor) move(kind string, addresses []string) {
	a.endFaultsSoon()
	a.cutPower(kind, a.members())
	a.moved = a.now()
	for i, server := range a.members() {
		a.logf("%v moves from %s to %s", server, server.address, addresses[i])
		server.address = addresses[i]
	}
}

// swapAddresses gives each member the address of another one. The cluster must recover by itself.
func swapAddresses(a *actor) {
	members := a.members()
	var addresses []string
	for i, by := 0, 1+a.IntN(len(members)-1); i < len(members); i++ {
		addresses = append(addresses, members[(i+by)%len(members)].address)
	}
	a.move("swaps of all addresses", addresses)
	a.takeAppends("after a swap of the addresses")
}

// renewAddresses gives the members addresses that none of them knows. The operator tells only one
// member, and starts again if that one restarts.
func renewAddresses(a *actor) {
	var addresses []string
	for _, server := range a.members() {
		addresses = append(addresses, "new-"+server.name)
	}
	a.move("changes of all addresses", addresses)
	told := oneOf(a.sim, a.members()...)
	a.eventually("learn the new addresses", func() error {
		p := told.process
		if !p.running() {
			return fmt.Errorf("%v is down", told)
		}
		if len(p.engine.Members()) == 1 && len(a.members()) > 1 { // it has only just joined, and has no roster
			told = oneOf(a.sim, a.members()...)
			return fmt.Errorf("%v knows no other member", p)
		}
		var err error
		for _, server := range a.members() {
			if server != told {
				err = errors.Join(err, a.tell(p, server))
			}
		}
		a.sleep(a.about(time.Second / 4))
		return errors.Join(err, a.checkAddresses(p))
	})
	a.takeAppends("at new addresses")
}

func (a *actor) tell(p *process, about *simServer) error {
	req := &pb.AddMemberRequest{Id: about.name, PeerAddress: about.address}
	_, err := a.ask(p, func(ctx context.Context, e *engine.Engine) error { return e.AddMember(ctx, req) })
	if a.logf("%v hears that %v is at %s: %v", p, about, about.address, err); err == nil {
		a.counts["addresses told"]++
	}
	return err
}

// checkAddresses returns nil if the roster of a process has the true addresses.
func (s *sim) checkAddresses(p *process) error {
	for _, peer := range p.engine.Members() {
		if want := s.server(peer.Name).address; peer.PeerAddress != want {
			return fmt.Errorf("%v has %s at %s, want %s", p, peer.Name, peer.PeerAddress, want)
		}
	}
	return nil
}
