package member

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/moves"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/takeovers"
	"github.com/tidemark/tidemark/service/engine/internal/peers"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	"github.com/tidemark/tidemark/service/engine/raft"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	resignTimeout   = 3 * time.Second
	electionTimeout = 3 * time.Second  // for the members that Promote can reach to elect leaders
	transferTimeout = 20 * time.Second // for all groups to move to one member
)

// Admin has the calls of an operator. The methods of engine.Engine describe them.
type Admin struct{ *Member }

// changeRoster calls change on a copy of the roster, and commits the result.
func (m Admin) changeRoster(ctx context.Context, change func(*pb.Roster) error) error {
	_, err := m.decide(ctx, func(c *catalog.Catalog) (*pb.Command, error) {
		e := m.edit(c, moves.Census{})
		if err := m.editRoster(e, change); err != nil {
			return nil, err
		} else if !e.Roster.Places && c.Roster.Places && c.NeedsPlaces() {
			return nil, reason.New(reason.Unsupported, "the server has an older version, which cannot read the placements of this cluster: upgrade it")
		}
		return e.Command(), nil
	})
	return err
}

// editRoster calls change on the roster of an editor. A member that no longer votes gives up its placed
// partitions in the same step: to the member that replaces it, or else to the others.
func (m Admin) editRoster(e *moves.Editor, change func(*pb.Roster) error) error {
	old := proto.CloneOf(e.Roster)
	if err := change(e.Roster); err != nil || proto.Equal(e.Roster, old) {
		return err
	}
	for i, was := range old.Members {
		if now := e.Roster.Members[i]; now.Role != was.Role && now.Role != pb.Peer_VOTER {
			heir, _ := rosters.PeerByName(e.Roster, now.Name)
			if heir.GetRole() != pb.Peer_VOTER {
				heir = nil
			}
			e.Vacate(now.Id, heir.GetId())
		}
	}
	if len(rosters.Rotation(e.Roster)) > len(rosters.Rotation(old)) {
		e.Refill()
	}
	m.Peers.Prune(e.Roster)
	return nil
}

func (m Admin) AddMember(ctx context.Context, req *pb.AddMemberRequest) error {
	newcomer, err := m.identify(ctx, req)
	if err != nil {
		return err
	} else if !req.Replace && m.Peers.Recognize(newcomer) && m.Coordinator().Peer == nil {
		return nil
	}
	if err := m.Peers.Keys().CheckNewcomer(newcomer); err != nil {
		return err
	}
	return m.changeRoster(ctx, func(r *pb.Roster) error {
		if added, err := rosters.AddMember(r, req, newcomer); !added {
			return err
		}
		if r.Owners && !newcomer.Owners {
			return reason.New(reason.Unsupported, "the server has an older version, which cannot read the producers of this cluster: upgrade it")
		}
		r.Places = r.Places && newcomer.Places
		return m.checkRoster(r)
	})
}

func (m Admin) SetRole(ctx context.Context, name string, role pb.Peer_Role) error {
	census, err := m.censusForPlan(ctx)
	if err != nil {
		return err
	}
	_, _, err = Mover(m).change(ctx, false, census, func(e *moves.Editor) error { return m.editRole(e, name, role) })
	return err
}

// editRole refuses to take the vote of a live member if the others lack room. A lost member must always
// be removable, so its moves wait instead.
func (m Admin) editRole(e *moves.Editor, name string, role pb.Peer_Role) error {
	p, err := rosters.PeerByName(e.Roster, name)
	if err != nil {
		return err
	}
	if role == pb.Peer_LEARNER && p.Role == role { // a cancel may have ended the moves of the first call
		e.Vacate(p.Id, 0)
	}
	err = m.editRoster(e, func(r *pb.Roster) error {
		p.Role = role
		return m.checkRoster(r)
	})
	if err != nil || role == pb.Peer_VOTER || !slices.Contains(m.Peers.Live(), p.Id) {
		return err
	}
	return e.CheckRoom()
}

// identify asks the server that a request names who it is.
func (m Admin) identify(ctx context.Context, req *pb.AddMemberRequest) (*pb.Identify, error) {
	if err := rosters.CheckName(req.Id); err != nil {
		return nil, err
	}
	address := req.PeerAddress
	if address == "" && req.Replace {
		old, err := m.named(ctx, req.Id)
		if err != nil {
			return nil, err
		}
		address = old.PeerAddress
	}
	who, err := m.Peers.WhoIs(ctx, &pb.Peer{Name: req.Id, PeerAddress: address})
	if err != nil {
		return nil, reason.New(reason.Invalid, "%s does not answer at %.100q: %v; start it first, and give its peer address", req.Id, address, err)
	} else if p := who.GetPeer(); p.GetName() != req.Id || p.ServerId == "" {
		return nil, reason.New(reason.Invalid, "the server at %s has the name %.60q, want %q", address, p.GetName(), req.Id)
	}
	return who, nil
}

// named returns a member of the latest roster.
func (m Admin) named(ctx context.Context, name string) (*pb.Peer, error) {
	if _, err := m.Confirm(ctx); err != nil {
		return nil, err
	}
	roster, _ := m.Peers.Roster()
	return rosters.PeerByName(roster, name)
}

// checkRoster refuses a roster under which the cluster cannot work.
func (m Admin) checkRoster(r *pb.Roster) error {
	err := rosters.Check(r)
	if promoted := rosters.PeerByID(r, r.Promoted); err == nil && m.Options.Manual && promoted.GetRole() != pb.Peer_VOTER {
		return reason.New(reason.Invalid, "%s is meant to lead, so it must vote: first run tidemark promote for another member", promoted.Name)
	} else if err == nil && r.Places && len(rosters.Rotation(r)) == 0 {
		return reason.New(reason.Invalid, "all other voters are drained, so none could take a partition: first add a member, or run tidemark rebalance --cancel")
	}
	return err
}

func (m Admin) TransferLeadership(ctx context.Context, name string) error {
	if m.Options.Manual {
		return reason.New(reason.Invalid, "the cluster has manual elections: use tidemark promote")
	}
	to, err := m.named(ctx, name)
	if err != nil {
		return err
	} else if to.Role != pb.Peer_VOTER {
		return reason.New(reason.Invalid, "%s is a learner, and cannot lead: first run tidemark members promote %[1]s", name)
	} else if !slices.ContainsFunc(m.Peers.LivePeers(), func(p *pb.Peer) bool { return p.Id == to.Id }) {
		return reason.New(reason.Conflict, "%s does not answer, and cannot lead", name)
	} else if fit := m.Peers.Fit(); len(fit) > 0 && !slices.Contains(fit, to.Id) {
		return reason.New(reason.Conflict, "%s is short of space, and would refuse appends as the leader", name)
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	err = m.Await(ctx, func() bool {
		m.ask(ctx, to.Id, &pb.PeerRequest{Request: &pb.PeerRequest_Claim{Claim: new(pb.Claim)}})
		m.Loop.Transfer(to.Id) // an older version knows no claim
		return m.leadsAll(to.Id, false)
	})
	if err != nil && err != storage.ErrStopping {
		return reason.New(reason.Conflict, "%s does not lead all partitions, since it is behind or out of reach: see tidemark status", name)
	}
	return err
}

func (m Admin) Resign(ctx context.Context) {
	if m.Options.Manual {
		return
	}
	m.Peers.Resigned.Store(true)
	self := m.Peers.Self().Id
	ctx, cancel := context.WithTimeout(ctx, resignTimeout)
	defer cancel()
	m.Await(ctx, func() bool {
		live := m.Peers.Live() // the others may be stopping too
		successor := func(id uint64) bool { return raft.MemberOf(id) != self && slices.Contains(live, raft.MemberOf(id)) }
		// A successor may need this member's vote, and its first entry ends this member's appends.
		return !slices.ContainsFunc(m.Loop.Survey(), func(g raft.Standing) bool {
			return (g.Leader == self || g.Leader == 0 && !g.Joining) && slices.ContainsFunc(g.Seats.Voters, successor)
		})
	})
}

func (m Admin) Promote(ctx context.Context, req *pb.PromoteRequest) ([]*pb.Loss, error) {
	roster, _ := m.Peers.Roster()
	p, err := rosters.PeerByName(roster, req.Id)
	switch hello, _ := m.Peers.Heard(p.GetId()); {
	case !m.Options.Manual && !hello.GetManual(): // for a forced promotion, only that member may run with manual elections
		return nil, reason.New(reason.Invalid, "this server elects leaders by itself: use tidemark transfer, or start it with --elect manual")
	case req.DryRun && !req.Force:
		return nil, reason.New(reason.Invalid, "a dry run needs force, since no other promotion can lose a record")
	}
	if err != nil {
		return nil, err
	} else if p = cmp.Or(m.Peers.Peer(p.Id), p); p.Id != m.Peers.Self().Id {
		err := reason.New(reason.NotLeader, "only %s can promote itself; it was last seen at %s", p.Name, p.ClientAddress)
		err.Info.LeaderId, err.Info.LeaderAddress = p.Name, p.ClientAddress
		return nil, err
	}
	if req.DryRun {
		m.groups.changing.Lock()
		defer m.groups.changing.Unlock()
		_, losses, err := m.groups.ends(m.groups.uncovered())
		return losses, err
	}

	defer m.Peers.BeginClaim()()
	var losses []*pb.Loss
	if req.Force {
		losses, err = m.force(ctx)
	} else {
		err = m.designate(ctx)
	}
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	if err := m.Await(ctx, func() bool { return m.leadsAll(p.Id, req.Force) }); err != nil && !req.Force {
		return nil, reason.New(reason.Conflict, "%s is promoted, and leads each partition once it has caught up there: see tidemark status", p.Name)
	}
	return losses, nil
}

// leadsAll reports whether a member leads all groups in which it should vote. After force, those are the ones that the takeover has covered.
func (m Admin) leadsAll(id uint64, forced bool) bool {
	groups, complete := m.groups.survey()
	roster, _ := m.Peers.Roster()
	meta := rosters.PeerByID(rosters.MetaRoster(roster), id).GetRole() == pb.Peer_VOTER
	return complete && !slices.ContainsFunc(groups, func(g raft.Standing) bool {
		if forced && takeovers.ForkOf(m.Dir.Identity().Takeover, g.Group).GetAbsent() {
			return false
		}
		return g.Leader != id && (g.Group != 0 || meta) && (!g.Placed || raft.Seat(g.Seats, id) == pb.Peer_VOTER)
	})
}

// designate notes in the roster that this member is meant to lead.
func (m Admin) designate(ctx context.Context) error {
	self := m.Peers.Self()
	err := m.changeRoster(ctx, func(r *pb.Roster) error {
		p, err := rosters.PeerByName(r, self.Name)
		if err != nil || p.Id != self.Id {
			return reason.New(reason.Invalid, "%s %w", self.Name, peers.ErrRemoved)
		}
		if old := rosters.PeerByID(r, r.Promoted); p.Role == pb.Peer_LEARNER && old.GetRole() == pb.Peer_VOTER {
			old.Role = pb.Peer_LEARNER
		}
		p.Role, r.Promoted = pb.Peer_VOTER, p.Id
		return nil
	})
	if reason.Of(err) == reason.NotLeader {
		return reason.New(reason.Conflict, "%s reaches no majority of the voters. Start more of them. "+
			"If their addresses have changed, run tidemark members add NAME NEWADDRESS for each. "+
			"If they are lost, see what tidemark promote %[1]s --force --dry-run says", self.Name)
	}
	return err
}
