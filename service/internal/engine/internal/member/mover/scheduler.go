package mover

import (
	"slices"
	"sync/atomic"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/moves"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/decide"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/hosted"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/probe"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
)

const (
	advanceTicks = 4  // between two looks at the moves. Those that end meanwhile share a command
	censusTicks  = 20 // between two looks at the moves that cannot begin
)

// Scheduler begins and ends moves: steps 2 and 5 in the comment of the package. It ends repairs too.
//
// Each member has one. Only a partition's leader knows that the group has arrived, so each member ends the moves
// that it leads. The same command begins those that then have their turn. Without an arrival, only the coordinator acts.
type Scheduler struct {
	host    *replica.Host
	groups  *hosted.Groups
	prober  *probe.Prober
	decider *decide.Decider

	advancing          atomic.Bool  // the goroutine runs
	noCensusBeforeTick atomic.Int64 // it sets this after a census that has let no move begin
}

// observation is what a Scheduler has seen in one tick.
type observation struct {
	tick       int
	takeover   *pb.Takeover
	arrived    map[uint64]uint64 // by group: the epoch of the placement that it has reached
	anyWaiting bool
}

func NewScheduler(host *replica.Host, groups *hosted.Groups, prober *probe.Prober, decider *decide.Decider) *Scheduler {
	return &Scheduler{host: host, groups: groups, prober: prober, decider: decider}
}

// Tick starts a goroutine if a move may begin or end.
func (s *Scheduler) Tick(now int) {
	if now%advanceTicks != 0 {
		return
	}
	seen := s.observe(now)
	if len(seen.arrived) > 0 || s.shouldCoordinate(seen) {
		s.host.GoIfIdle(&s.advancing, func() { s.advance(seen) })
	}
}

func (s *Scheduler) observe(now int) observation {
	published := s.groups.Moves()
	seen := observation{
		tick:       now,
		takeover:   s.host.Dir.Identity().Takeover,
		arrived:    map[uint64]uint64{},
		anyWaiting: published.AnyWaiting,
	}
	for _, p := range published.Running {
		if epoch := p.Slot().Placement().Epoch; p.Group.Arrived(epoch) {
			seen.arrived[p.Group.ID] = epoch
		}
	}
	return seen
}

// shouldCoordinate reports whether this member should try to begin a move, or to note that a former voter is empty.
func (s *Scheduler) shouldCoordinate(seen observation) bool {
	if int64(seen.tick) < s.noCensusBeforeTick.Load() || !s.host.Coordinator().Here {
		return false
	}
	roster, _ := s.host.Peers.Roster()
	return seen.anyWaiting || slices.ContainsFunc(roster.GetMembers(), rosters.IsEmptying)
}

// advance commits one command for all moves that can take a step. A census and a commit both cost calls to other
// members, so it tries the plan on its own catalog before each.
func (s *Scheduler) advance(seen observation) {
	if !s.hasCommand(s.plan(seen, moves.Census{})) { // the zero census holds no move back
		return
	}
	census := moves.Census{Spare: map[uint64]int64{}} // no member has answered, so no copy begins unmeasured
	if seen.anyWaiting {
		census = s.prober.Census(s.host.Life, s.host.Catalog.View(), logs.Slot.Moves)
	}
	plan := s.plan(seen, census)
	if !s.hasCommand(plan) {
		s.noCensusBeforeTick.Store(int64(seen.tick + censusTicks))
		return
	}
	s.decider.Commit(s.host.Life, plan) // after an error, a later tick tries again
}

func (s *Scheduler) plan(seen observation, census moves.Census) catalog.Plan {
	return func(c *catalog.Catalog) (*pb.Command, error) {
		if s.host.Dir.Identity().Takeover != seen.takeover { // the groups may have other voters since then
			return nil, nil
		}
		e := s.decider.Editor(c, census)
		e.Advance(seen.arrived, s.hasLeader)
		return e.Command(), nil
	}
}

func (s *Scheduler) hasCommand(plan catalog.Plan) bool {
	command, _, _ := s.host.Catalog.Plan(plan)
	return command != nil
}

func (s *Scheduler) hasLeader(slot logs.Slot) bool {
	if p := s.groups.Replica(slot.Group()); p != nil && p.Group.Current() {
		return true
	}
	return s.host.AnnouncedLeader(slot).Leader != 0
}
