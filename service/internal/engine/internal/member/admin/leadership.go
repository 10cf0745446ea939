package admin

import (
	"cmp"
	"context"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/takeovers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/decide"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/hosted"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/probe"
	"github.com/tidemark/tidemark/service/internal/engine/internal/peers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/internal/engine/raft"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	resignTimeout   = 3 * time.Second
	electionTimeout = 3 * time.Second  // for the members that Promote can reach to elect leaders
	transferTimeout = 20 * time.Second // for all groups to move to one member
)

// Leadership moves the leadership of all groups. TransferLeadership and Resign are for a cluster that elects
// its leaders, and Promote for one with manual elections.
type Leadership struct {
	host    *replica.Host
	groups  *hosted.Groups
	prober  *probe.Prober
	decider *decide.Decider
}

func NewLeadership(host *replica.Host, groups *hosted.Groups, prober *probe.Prober, decider *decide.Decider) *Leadership {
	return &Leadership{host: host, groups: groups, prober: prober, decider: decider}
}

// TransferLeadership returns once the named member leads all groups in which it votes.
func (l *Leadership) TransferLeadership(ctx context.Context, name string) error {
	if l.host.Options.Manual {
		return reason.New(reason.Invalid, "the cluster has manual elections: use tidemark promote")
	}
	to, err := findMember(ctx, l.host, name)
	if err != nil {
		return err
	}
	if to.Role != pb.Peer_VOTER {
		return reason.New(reason.Invalid, "%s is a learner, and cannot lead: first run tidemark members promote %[1]s", name)
	}
	if !slices.ContainsFunc(l.host.Peers.LivePeers(), func(p *pb.Peer) bool { return p.Id == to.Id }) {
		return reason.New(reason.Conflict, "%s does not answer, and cannot lead", name)
	}
	if withRoom := l.host.Peers.Fit(); len(withRoom) > 0 && !slices.Contains(withRoom, to.Id) {
		return reason.New(reason.Conflict, "%s is short of space, and would refuse appends as the leader", name)
	}

	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	err = l.host.Await(ctx, func() bool {
		l.prober.Claim(ctx, probe.GroupsByMember{to.Id: nil})
		return l.leadsAll(to.Id, nil)
	})
	if err != nil && err != storage.ErrStopping {
		return reason.New(reason.Conflict,
			"%s does not lead all partitions, since it is behind or out of reach: see tidemark status", name)
	}
	return err
}

// Resign hands all groups over, and waits up to resignTimeout until they have other leaders.
func (l *Leadership) Resign(ctx context.Context) {
	if l.host.Options.Manual {
		return
	}
	l.host.Peers.Resigned.Store(true)
	ctx, cancel := context.WithTimeout(ctx, resignTimeout)
	defer cancel()
	l.host.Await(ctx, l.hasHandedOver)
}

// hasHandedOver reports whether each group has another leader, or no live voter that could become one.
func (l *Leadership) hasHandedOver() bool {
	self := l.host.Peers.Self().Id
	live := l.host.Peers.Live() // the others may be stopping too
	couldLead := func(voter uint64) bool {
		member := raft.MemberOf(voter)
		return member != self && slices.Contains(live, member)
	}
	for _, g := range l.host.Loop.Survey() {
		// A successor may need this member's vote, and its first entry ends this member's appends.
		if (g.Leader == self || lacksLeader(g)) && slices.ContainsFunc(g.Seats.Voters, couldLead) {
			return false
		}
	}
	return true
}

// lacksLeader is false for a joining replica, since its leader may not have added it yet.
func lacksLeader(g raft.Standing) bool { return g.Leader == 0 && !g.Joining }

// Promote makes this member the leader of all groups. With req.Force that is a takeover, and it returns what may be lost.
func (l *Leadership) Promote(ctx context.Context, req *pb.PromoteRequest) ([]*pb.Loss, error) {
	self, err := l.checkPromote(req)
	if err != nil {
		return nil, err
	}
	if req.DryRun {
		return l.groups.PreviewTakeover()
	}
	endClaim := l.host.Peers.BeginClaim()
	defer endClaim()
	if req.Force {
		return l.promoteByForce(ctx, self)
	}
	return nil, l.promoteByMajority(ctx, self)
}

// checkPromote returns the member that the request names. It must be this one.
func (l *Leadership) checkPromote(req *pb.PromoteRequest) (*pb.Peer, error) {
	roster, _ := l.host.Peers.Roster()
	listed, err := rosters.PeerByName(roster, req.Id)
	hello, _ := l.host.Peers.Heard(listed.GetId())
	switch {
	case !l.host.Options.Manual && !hello.GetManual(): // for a forced promotion, only that member may run with manual elections
		return nil, reason.New(reason.Invalid,
			"this server elects leaders by itself: use tidemark transfer, or start it with --elect manual")
	case req.DryRun && !req.Force:
		return nil, reason.New(reason.Invalid, "a dry run needs force, since no other promotion can lose a record")
	case err != nil:
		return nil, err
	}
	p := cmp.Or(l.host.Peers.Peer(listed.Id), listed)
	if p.Id != l.host.Peers.Self().Id {
		err := reason.New(reason.NotLeader, "only %s can promote itself; it was last seen at %s", p.Name, p.ClientAddress)
		err.Info.LeaderId = p.Name
		err.Info.LeaderAddress = p.ClientAddress
		return nil, err
	}
	return p, nil
}

// promoteByMajority notes in the roster that this member is meant to lead, and waits until it does.
func (l *Leadership) promoteByMajority(ctx context.Context, self *pb.Peer) error {
	err := l.decider.ChangeRoster(ctx, func(roster *pb.Roster) error {
		p, err := rosters.PeerByName(roster, self.Name)
		if err != nil || p.Id != self.Id {
			return reason.New(reason.Invalid, "%s %w", self.Name, peers.ErrRemoved)
		}
		old := rosters.PeerByID(roster, roster.Promoted)
		if p.Role == pb.Peer_LEARNER && old.GetRole() == pb.Peer_VOTER { // the two swap their roles
			old.Role = pb.Peer_LEARNER
		}
		p.Role = pb.Peer_VOTER
		roster.Promoted = p.Id
		return nil
	})
	if reason.Of(err) == reason.NotLeader {
		return reason.New(reason.Conflict, "%s reaches no majority of the voters. Start more of them. "+
			"If their addresses have changed, run tidemark members add NAME NEWADDRESS for each. "+
			"If they are lost, see what tidemark promote %[1]s --force --dry-run says", self.Name)
	}
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	err = l.host.Await(ctx, func() bool { return l.leadsAll(self.Id, nil) })
	if err != nil {
		return reason.New(reason.Conflict,
			"%s is promoted, and leads each partition once it has caught up there: see tidemark status", self.Name)
	}
	return nil
}

// promoteByForce takes over, unless the members that this one reaches can elect leaders.
func (l *Leadership) promoteByForce(ctx context.Context, self *pb.Peer) ([]*pb.Loss, error) {
	known := l.host.Dir.Identity().Takeover
	hasMajority := l.awaitMajority(ctx)
	if hasMajority {
		return nil, reason.New(reason.Conflict,
			"a majority answers, so nothing need be lost: promote %s without --force", self.Name)
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	losses, err := l.groups.TakeOver(known)
	if err != nil {
		return nil, err
	}

	// The takeover is durable, so the caller gets the losses even if this wait fails.
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	l.host.Await(ctx, func() bool { return l.leadsAll(self.Id, l.host.Dir.Identity().Takeover) })
	return losses, nil
}

// awaitMajority reports whether no replica has diverged, and all groups have leaders within electionTimeout.
func (l *Leadership) awaitMajority(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, electionTimeout)
	defer cancel()
	_, err := l.host.Confirm(ctx)
	if err != nil || len(l.groups.Diverged()) > 0 {
		return false
	}
	err = l.host.Await(ctx, func() bool { return !slices.ContainsFunc(l.host.Loop.Survey(), lacksLeader) })
	return err == nil
}

// leadsAll reports whether a member leads all groups in which it should vote. If coveredBy is not nil, only the
// groups that this takeover has covered count.
func (l *Leadership) leadsAll(member uint64, coveredBy *pb.Takeover) bool {
	groups, complete := l.groups.Survey()
	roster, _ := l.host.Peers.Roster()
	shouldLead := func(g raft.Standing) bool {
		switch {
		case takeovers.ForkOf(coveredBy, g.Group).GetAbsent():
			return false
		case g.Group == 0:
			return rosters.PeerByID(rosters.MetaRoster(roster), member).GetRole() == pb.Peer_VOTER
		case g.Placed:
			return raft.Seat(g.Seats, member) == pb.Peer_VOTER
		}
		return true
	}
	for _, g := range groups {
		if g.Leader != member && shouldLead(g) {
			return false
		}
	}
	return complete
}
