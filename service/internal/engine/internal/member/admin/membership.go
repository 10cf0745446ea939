// Package admin has the calls of an operator for the members of a cluster: [Membership] adds and removes them,
// [Leadership] chooses the leaders, and a [Reporter] describes them. The methods of engine.Engine describe the calls in full.
//
// None of the three has state of its own, so their methods are safe for concurrent use.
package admin

import (
	"context"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/decide"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/probe"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
)

// Membership changes the roster. The raft groups then follow it by themselves.
type Membership struct {
	host    *replica.Host
	prober  *probe.Prober
	decider *decide.Decider
}

func NewMembership(host *replica.Host, prober *probe.Prober, decider *decide.Decider) *Membership {
	return &Membership{host: host, prober: prober, decider: decider}
}

// AddMember adds or replaces a member, or learns its new address.
func (m *Membership) AddMember(ctx context.Context, req *pb.AddMemberRequest) error {
	newcomer, err := m.identify(ctx, req)
	if err != nil {
		return err
	}
	if newcomer.Peer.Level < rosters.Level {
		return rosters.TooOld(req.Id)
	}
	if !req.Replace {
		isMember := m.host.Peers.Recognize(newcomer)
		if isMember && m.host.Coordinator().Peer == nil { // the roster gets its address once there is a leader
			return nil
		}
	}
	if err := m.host.Peers.Keys().CheckNewcomer(newcomer); err != nil {
		return err
	}
	if err := m.host.Peers.Access().CheckNewcomer(newcomer); err != nil {
		return err
	}
	return m.decider.ChangeRoster(ctx, func(roster *pb.Roster) error {
		added, err := rosters.AddMember(roster, req, newcomer)
		if !added {
			return err
		}
		return m.decider.CheckRoster(roster)
	})
}

// SetRole makes a member a voter or a learner, or removes it.
func (m *Membership) SetRole(ctx context.Context, name string, role pb.Peer_Role) error {
	census, err := m.prober.CensusForPlan(ctx)
	if err != nil {
		return err
	}
	_, err = m.decider.CommitEdit(ctx, census, m.decider.RoleEdit(name, role))
	return err
}

// identify asks the server that a request names who it is.
func (m *Membership) identify(ctx context.Context, req *pb.AddMemberRequest) (*peerpb.Identify, error) {
	if err := rosters.CheckName(req.Id); err != nil {
		return nil, err
	}
	address := req.PeerAddress
	if address == "" && req.Replace {
		old, err := findMember(ctx, m.host, req.Id)
		if err != nil {
			return nil, err
		}
		address = old.PeerAddress
	}
	who, err := m.host.Peers.WhoIs(ctx, &pb.Peer{Name: req.Id, PeerAddress: address})
	if err != nil {
		return nil, reason.New(reason.Invalid,
			"%s does not answer at %.100q: %v; start it first, and give its peer address", req.Id, address, err)
	}
	if p := who.GetPeer(); p.GetName() != req.Id || p.ServerId == "" {
		return nil, reason.New(reason.Invalid, "the server at %s has the name %.60q, want %q", address, p.GetName(), req.Id)
	}
	return who, nil
}

// findMember returns a member of the latest roster. It needs a majority.
func findMember(ctx context.Context, host *replica.Host, name string) (*pb.Peer, error) {
	if _, err := host.Confirm(ctx); err != nil {
		return nil, err
	}
	roster, _ := host.Peers.Roster()
	return rosters.PeerByName(roster, name)
}
