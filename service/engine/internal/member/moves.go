package member

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/tidemark/tidemark/service/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/moves"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/engine/internal/logset"
	"github.com/tidemark/tidemark/service/engine/internal/replica"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	advanceTicks = 4  // between two looks at the moves. Those that end meanwhile share a command
	censusTicks  = 20 // between two looks at the moves that cannot begin
	claimTimeout = 5 * time.Second
)

// advanceIfDue ends the moves that have arrived under this leader. The coordinator begins those that wait.
func (m *Member) advanceIfDue(now int) {
	if now%advanceTicks != 0 {
		return
	}
	m.groups.mu.Lock()
	moving, queued := m.groups.mu.moving, m.groups.mu.queued
	resting := now < m.groups.mu.noCensusBeforeTick
	m.groups.mu.Unlock()
	arrived, takeover := map[uint64]uint64{}, m.Dir.Identity().Takeover
	for _, p := range moving {
		if epoch := p.Slot().Placement().Epoch; p.Group.Arrived(epoch) {
			arrived[p.Group.ID] = epoch
		}
	}
	roster, _ := m.Peers.Roster()
	if len(arrived) == 0 && (resting || !m.Coordinator().Here || !queued && !slices.ContainsFunc(roster.GetMembers(), rosters.IsEmptying)) {
		return
	}
	var census moves.Census
	advance := func(c *catalog.Catalog) (*pb.Command, error) {
		if m.Dir.Identity().Takeover != takeover { // the groups may have other seats now
			return nil, nil
		}
		e := m.edit(c, census)
		e.Advance(arrived, func(s logs.Slot) bool {
			p := m.replicaOf(s.Group())
			return p != nil && p.Group.Current() || m.leaders().Of(s.Group(), s.Placement()).Leader != 0
		})
		return e.Command(), nil
	}
	hasWork := func() bool { // that costs no barrier
		command, _, _ := m.Catalog.Plan(advance)
		return command != nil
	}
	m.Once(&m.advancing, func() {
		if !hasWork() {
			return
		}
		census.Spare = map[uint64]int64{} // no copy begins unmeasured
		if queued {
			census = m.census(m.Life, m.Catalog.View(), logs.Slot.Moves)
		}
		if hasWork() {
			m.decide(m.Life, advance) // after an error, a later tick tries again
			return
		}
		m.groups.mu.Lock()
		defer m.groups.mu.Unlock()
		m.groups.mu.noCensusBeforeTick = now + censusTicks
	})
}

// Mover has the calls of an operator for placements. The methods of engine.Placement describe them.
type Mover struct{ *Member }

// change commits an edit, unless dry is set. It returns the logs and the roster after it.
func (m Mover) change(ctx context.Context, dry bool, census moves.Census, edit func(*moves.Editor) error) (after logs.View, roster *pb.Roster, err error) {
	_, err = m.decide(ctx, func(c *catalog.Catalog) (*pb.Command, error) {
		e := m.edit(c, census)
		if err := edit(e); err != nil {
			return nil, err
		} else if after, roster = e.Preview(), e.Roster; dry {
			return nil, nil
		}
		return e.Command(), nil
	})
	return after, roster, err
}

func (m Mover) MayPlace() error {
	roster, _ := m.Peers.Roster()
	return m.mayPlace(roster)
}

func (m Mover) Rebalance(ctx context.Context, req *pb.RebalanceRequest) (*pb.MoveList, error) {
	if n := req.BytesPerSecond; n != 0 && (n < moves.MinRate || n > 1<<50) {
		return nil, reason.New(reason.Invalid, "the rate is %d bytes a second, want %d to 2^50", n, moves.MinRate)
	}
	if req.Remove != "" && (!req.DryRun || req.Drain != "" || req.RateOnly) {
		return nil, reason.New(reason.Invalid, "remove needs dry_run, and goes with neither drain nor rate_only")
	} else if req.RateOnly && (req.BytesPerSecond == 0 || req.Drain != "") {
		return nil, reason.New(reason.Invalid, "rate_only needs a rate, and does not go with drain")
	}
	census, err := m.censusForPlan(ctx)
	if err != nil {
		return nil, err
	}
	var reordered int
	var short []string
	view, roster, err := m.change(ctx, req.DryRun, census, func(e *moves.Editor) error {
		if req.Remove != "" {
			return Admin(m).editRole(e, req.Remove, pb.Peer_REMOVED)
		} else if err := m.mayPlace(e.Roster); err != nil {
			return err
		}
		e.Roster.MoveRate = cmp.Or(req.BytesPerSecond, e.Roster.MoveRate)
		if req.RateOnly {
			return nil
		} else if req.Drain != "" {
			return drain(e, req.Drain)
		}
		e.Roster.Version++ // a new roster ends the effect of a transfer
		reordered = e.Rebalance()
		short = e.StayShort()
		return nil
	})
	if err != nil {
		return nil, err
	}
	list := m.list(ctx, view, roster)
	list.Reordered = uint32(reordered)
	list.Notices = outcome(view, roster)
	for _, id := range rosters.Rotation(roster) {
		if _, answers := census.Spare[id]; !answers && !req.RateOnly {
			list.Notices = append(list.Notices, rosters.PeerByID(roster, id).Name+" has not answered, so the plan may leave it out, or wait for it")
		}
	}
	for _, name := range short {
		list.Notices = append(list.Notices, name+" keeps little room for appends. Only logs with a replication factor can move: set one, add a member in its rack, or trim a log")
	}
	return list, nil
}

func drain(e *moves.Editor, name string) error {
	p, err := rosters.PeerByName(e.Roster, name)
	if err != nil {
		return err
	}
	if p.Draining = true; len(rosters.Rotation(e.Roster)) == 0 {
		return reason.New(reason.Invalid, "%s is the last voter that takes partitions: add a member first", name)
	} else if s := e.Vacate(p.Id, 0); s != nil {
		return reason.New(reason.Invalid, "%s has no other member to go to: add one, or lower the replication factor", storage.PartitionName(s.Log, s.N))
	}
	return e.CheckRoom()
}

// outcome returns what the status will say about the replicas and the racks once all moves have ended.
func outcome(view logs.View, roster *pb.Roster) []string {
	view = view.AfterMoves()
	warnings, notices := view.Differences(roster)
	return append(abridge(append(warnings, notices...), moreDifferences), view.RackRisks(roster)...)
}

func (m Mover) Moves(ctx context.Context) (*pb.MoveList, error) {
	fresh, cancel := context.WithTimeout(ctx, replica.ReportTimeout)
	defer cancel()
	m.Confirm(fresh) // an operator needs the list without a majority too
	roster, _ := m.Peers.Roster()
	return m.list(ctx, m.Catalog.View(), roster), nil
}

func (m Mover) CancelMoves(ctx context.Context) (*pb.MoveList, error) {
	view, roster, err := m.change(ctx, false, moves.Census{}, func(e *moves.Editor) error {
		e.CancelAll()
		return nil
	})
	if err != nil {
		return nil, err
	}
	list := m.list(ctx, view, roster)
	list.Notices = outcome(view, roster)
	return list, nil
}

// list describes the moves in a view. It asks the members for the sizes of their copies.
func (m Mover) list(ctx context.Context, view logs.View, roster *pb.Roster) *pb.MoveList {
	list := &pb.MoveList{BytesPerSecond: cmp.Or(roster.GetMoveRate(), moves.DefaultRate), ChecksRoom: true}
	census := m.census(ctx, view, logs.Slot.Moves)
	names := func(ids []uint64) (all []string) {
		for _, id := range ids {
			all = append(all, rosters.PeerByID(roster, id).GetName())
		}
		return all
	}
	for s, obstacle := range census.Moves(view, roster) {
		p, r := s.Placement(), s.Replicas(roster)
		move := &pb.Move{Log: s.Log.Log, Partition: uint32(s.N), From: names(logs.MembersBeforeMove(p)), Copying: names(r.Adding), Waiting: len(p.Next) > 0}
		if r.Placed {
			move.To = names(r.Members)
		}
		if obstacle != nil {
			move.WaitsFor = obstacle.Error()
		}
		measured := census.Partitions[s.Group()]
		for _, id := range r.Adding {
			move.Bytes += uint64(measured.Size)
			move.CopiedBytes += uint64(measured.Held[id])
		}
		list.Moves = append(list.Moves, move)
	}
	return list
}

// Assignment asks for the members of one partition.
type Assignment struct {
	Log       string
	Partition uint32
	Members   []uint64 // ids of voters, the preferred leader first. nil cancels the move of the partition
}

// ErrNoMove says that a partition has no move that can be cancelled.
var ErrNoMove = errors.New("has no move that can be cancelled")

func (m Mover) Assign(ctx context.Context, all []Assignment) ([]error, error) {
	results := make([]error, len(all))
	_, _, err := m.change(ctx, false, moves.Census{}, func(e *moves.Editor) error {
		for i, a := range all {
			s, err := e.Find(a.Log, a.Partition)
			if err == nil && a.Members != nil {
				err = e.Assign(s, a.Members)
			} else if err == nil && !e.Cancel(s) {
				err = reason.New(reason.Conflict, "%s %w", storage.PartitionName(s.Log, s.N), ErrNoMove)
			}
			results[i] = err
		}
		return m.mayPlace(e.Roster)
	})
	return results, err
}

func (m Mover) ElectPreferred(ctx context.Context, partitions map[*logset.Log][]uint32) error {
	if err := m.MayPlace(); err != nil {
		return err
	}
	roster, _ := m.Peers.Roster()
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	m.Await(ctx, func() bool {
		claims, fit := map[uint64][]uint64{}, m.Peers.Fit()
		for log, numbers := range partitions {
			for _, n := range numbers {
				s := logset.SlotOf(log, int(n))
				if r := s.Replicas(roster); slices.Contains(fit, r.Members[0]) && !slices.Contains(r.Adding, r.Members[0]) &&
					logset.PartitionsOf(log)[n].Leader().Peer.GetId() != r.Members[0] {
					claims[r.Members[0]] = append(claims[r.Members[0]], s.Group())
				}
			}
		}
		m.askAll(ctx, slices.Sorted(maps.Keys(claims)), func(member uint64) *pb.PeerRequest {
			return &pb.PeerRequest{Request: &pb.PeerRequest_Claim{Claim: &pb.Claim{Groups: claims[member]}}}
		})
		return len(claims) == 0
	})
	return nil
}
