package mover

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/moves"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/decide"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/probe"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	maxMoveRate  = 1 << 50 // bytes a second
	claimTimeout = 5 * time.Second
)

// ErrNoMove says that a partition has no move that can be cancelled.
var ErrNoMove = errors.New("has no move that can be cancelled")

// Assignment asks for the members of one partition.
type Assignment struct {
	Log       string
	Partition uint32
	Members   []uint64 // ids of voters, the preferred leader first. nil cancels the move of the partition
}

// Planner has the calls of an operator for placements. The methods of engine.Placement describe them in full.
// A change returns once the catalog has its moves, and does not wait for them.
type Planner struct {
	host    *replica.Host
	prober  *probe.Prober
	decider *decide.Decider
}

func NewPlanner(host *replica.Host, prober *probe.Prober, decider *decide.Decider) *Planner {
	return &Planner{host: host, prober: prober, decider: decider}
}

// MayPlace returns nil if a partition may be on only some members.
func (p *Planner) MayPlace() error {
	return p.decider.MayPlace()
}

// Rebalance evens out the members, drains one, sets the rate of moves, or previews a removal.
func (p *Planner) Rebalance(ctx context.Context, req *pb.RebalanceRequest) (*pb.MoveList, error) {
	if err := checkRebalance(req); err != nil {
		return nil, err
	}
	census, err := p.prober.CensusForPlan(ctx)
	if err != nil {
		return nil, err
	}

	var reordered int
	var shortOfSpace []string
	edit := func(e *moves.Editor) error {
		if err := p.decider.MayPlace(); err != nil {
			return err
		}
		e.Roster.MoveRate = cmp.Or(req.BytesPerSecond, e.Roster.MoveRate)
		if req.RateOnly {
			return nil
		}
		if req.Drain != "" {
			return drain(e, req.Drain)
		}
		e.Roster.Version++ // a new roster ends the effect of a transfer
		reordered = e.Rebalance()
		shortOfSpace = e.StayShort()
		return nil
	}
	var outcome decide.Outcome
	switch {
	case req.Remove != "":
		outcome, err = p.decider.PreviewEdit(ctx, census, p.decider.RoleEdit(req.Remove, pb.Peer_REMOVED))
	case req.DryRun:
		outcome, err = p.decider.PreviewEdit(ctx, census, edit)
	default:
		outcome, err = p.decider.CommitEdit(ctx, census, edit)
	}
	if err != nil {
		return nil, err
	}

	list := p.listOutcome(ctx, outcome)
	list.Reordered = uint32(reordered)
	for _, id := range rosters.Eligible(outcome.Roster) {
		if _, answered := census.Spare[id]; !answered && !req.RateOnly {
			name := rosters.PeerByID(outcome.Roster, id).Name
			list.Notices = append(list.Notices, name+" has not answered, so the plan may leave it out, or wait for it")
		}
	}
	for _, name := range shortOfSpace {
		list.Notices = append(list.Notices, name+" keeps little room for appends. "+
			"Only logs with a replication factor can move: set one, add a member in its rack, or trim a log")
	}
	return list, nil
}

func checkRebalance(req *pb.RebalanceRequest) error {
	switch rate := req.BytesPerSecond; {
	case rate != 0 && (rate < moves.MinRate || rate > maxMoveRate):
		return reason.New(reason.Invalid, "the rate is %d bytes a second, want %d to 2^50", rate, moves.MinRate)
	case req.Remove != "" && (!req.DryRun || req.Drain != "" || req.RateOnly):
		return reason.New(reason.Invalid, "remove needs dry_run, and goes with neither drain nor rate_only")
	case req.RateOnly && (rate == 0 || req.Drain != ""):
		return reason.New(reason.Invalid, "rate_only needs a rate, and does not go with drain")
	}
	return nil
}

// drain moves all placed partitions off a member, and keeps new ones away from it.
func drain(e *moves.Editor, name string) error {
	member, err := rosters.PeerByName(e.Roster, name)
	if err != nil {
		return err
	}
	member.Draining = true
	if len(rosters.Eligible(e.Roster)) == 0 {
		return reason.New(reason.Invalid, "%s is the last voter that takes partitions: add a member first", name)
	}
	stuck := e.Vacate(member.Id, 0)
	if stuck != nil {
		return reason.New(reason.Invalid, "%s has no other member to go to: add one, or lower the replication factor",
			storage.PartitionName(stuck.Log, stuck.N))
	}
	return e.CheckRoom()
}

// CancelMoves sends the moving partitions back, and returns the moves that are left.
func (p *Planner) CancelMoves(ctx context.Context) (*pb.MoveList, error) {
	var cancelled *pb.Cancelled
	outcome, err := p.decider.CommitEdit(ctx, moves.Census{}, func(e *moves.Editor) error {
		cancelled = e.CancelAll()
		return nil
	})
	if err != nil {
		return nil, err
	}
	list := p.listOutcome(ctx, outcome)
	list.Cancelled = cancelled
	return list, nil
}

// Assign commits all valid assignments in one command, and returns a result for each.
func (p *Planner) Assign(ctx context.Context, all []Assignment) ([]error, error) {
	results := make([]error, len(all))
	_, err := p.decider.CommitEdit(ctx, moves.Census{}, func(e *moves.Editor) error {
		for i, a := range all {
			results[i] = assign(e, a)
		}
		return p.decider.MayPlace()
	})
	return results, err
}

func assign(e *moves.Editor, a Assignment) error {
	s, err := e.Find(a.Log, a.Partition)
	if err != nil {
		return err
	}
	if a.Members != nil {
		return e.Assign(s, a.Members)
	}
	cancelled := e.Cancel(s)
	if !cancelled {
		return reason.New(reason.Conflict, "%s %w", storage.PartitionName(s.Log, s.N), ErrNoMove)
	}
	return nil
}

// ElectPreferred asks the preferred leaders of some partitions to lead, until they do or claimTimeout has passed.
func (p *Planner) ElectPreferred(ctx context.Context, partitions map[*logset.Log][]uint32) error {
	if err := p.MayPlace(); err != nil {
		return err
	}
	roster, _ := p.host.Peers.Roster()
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	p.host.Await(ctx, func() bool {
		claims := p.openClaims(partitions, roster)
		p.prober.Claim(ctx, claims)
		return len(claims) == 0
	})
	return nil
}

// openClaims returns the groups whose preferred leaders could lead them, and do not.
func (p *Planner) openClaims(partitions map[*logset.Log][]uint32, roster *pb.Roster) probe.GroupsByMember {
	claims := probe.GroupsByMember{}
	withRoom := p.host.Peers.Fit()
	for log, numbers := range partitions {
		for _, n := range numbers {
			s := logset.SlotOf(log, int(n))
			replicas := s.Replicas(roster)
			preferred := replicas.Members[0]
			canLead := slices.Contains(withRoom, preferred) && !slices.Contains(replicas.Adding, preferred)
			if canLead && logset.PartitionsOf(log)[n].Leader().Peer.GetId() != preferred {
				claims.Add(preferred, s.Group())
			}
		}
	}
	return claims
}
