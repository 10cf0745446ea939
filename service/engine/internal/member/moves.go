package member

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/tidemark/tidemark/service/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/engine/internal/logset"
	"github.com/tidemark/tidemark/service/engine/internal/replica"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	advanceTicks = 4 // between two looks at the moves. Those that end meanwhile share a command
	claimTimeout = 5 * time.Second
)

// advanceIfDue ends the moves that have arrived under this leader. The coordinator begins those that wait.
func (m *Member) advanceIfDue(now int) {
	if now%advanceTicks != 0 {
		return
	}
	m.groups.mu.Lock()
	moving, queued := m.groups.mu.moving, m.groups.mu.queued
	m.groups.mu.Unlock()
	arrived, takeover := map[uint64]uint64{}, m.Dir.Identity().Takeover
	for _, p := range moving {
		if epoch := p.Slot().Placement().Epoch; p.Group.Arrived(epoch) {
			arrived[p.Group.ID] = epoch
		}
	}
	roster, _ := m.Peers.Roster()
	if len(arrived) == 0 && (!m.Coordinator().Here || !queued && !slices.ContainsFunc(roster.GetMembers(), catalog.IsEmptying)) {
		return
	}
	advance := func(c *catalog.Catalog) (*pb.Command, error) {
		if m.Dir.Identity().Takeover != takeover { // the groups may have other seats now
			return nil, nil
		}
		e := m.edit(c)
		e.Advance(arrived, func(s catalog.Slot) bool {
			p := m.replicaOf(s.Group())
			return p != nil && p.Group.Current() || m.leaders().Of(s.Group(), s.Placement()).Leader != 0
		})
		return e.Command(), nil
	}
	m.Once(&m.advancing, func() {
		if command, _, _ := m.Catalog.Plan(advance); command != nil { // that costs no barrier
			m.decide(m.Life, advance) // after an error, a later tick tries again
		}
	})
}

// Mover has the calls of an operator for placements. The methods of engine.Placement describe them.
type Mover struct{ *Member }

// change commits an edit, unless dry is set. It returns the logs and the roster after it.
func (m Mover) change(ctx context.Context, dry bool, edit func(*catalog.Editor) error) (after catalog.View, roster *pb.Roster, err error) {
	_, err = m.decide(ctx, func(c *catalog.Catalog) (*pb.Command, error) {
		e := m.edit(c)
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
	if n := req.BytesPerSecond; n != 0 && (n < catalog.MinMoveRate || n > 1<<50) {
		return nil, reason.New(reason.Invalid, "the rate is %d bytes a second, want %d to 2^50", n, catalog.MinMoveRate)
	}
	var reordered int
	view, roster, err := m.change(ctx, req.DryRun, func(e *catalog.Editor) error {
		if err := m.mayPlace(e.Roster); err != nil {
			return err
		} else if e.Roster.MoveRate = cmp.Or(req.BytesPerSecond, e.Roster.MoveRate); req.Drain != "" {
			return drain(e, req.Drain)
		}
		e.Roster.Version++ // a new roster ends the effect of a transfer
		reordered = e.Rebalance()
		return nil
	})
	if err != nil {
		return nil, err
	}
	list := m.list(ctx, view, roster)
	list.Reordered = uint32(reordered)
	return list, nil
}

func drain(e *catalog.Editor, name string) error {
	p, err := catalog.PeerByName(e.Roster, name)
	if err != nil {
		return err
	}
	if p.Draining = true; len(catalog.Rotation(e.Roster)) == 0 {
		return reason.New(reason.Invalid, "%s is the last voter that takes partitions: add a member first", name)
	} else if s := e.Vacate(p.Id, 0); s != nil {
		return reason.New(reason.Invalid, "%s has no other member to go to: add one, or lower the replication factor", storage.PartitionName(s.Log, s.N))
	}
	return nil
}

func (m Mover) Moves(ctx context.Context) (*pb.MoveList, error) {
	fresh, cancel := context.WithTimeout(ctx, replica.ReportTimeout)
	defer cancel()
	m.Confirm(fresh) // an operator needs the list without a majority too
	roster, _ := m.Peers.Roster()
	return m.list(ctx, m.Catalog.View(), roster), nil
}

func (m Mover) CancelMoves(ctx context.Context) (*pb.MoveList, error) {
	view, roster, err := m.change(ctx, false, func(e *catalog.Editor) error {
		e.CancelAll()
		return nil
	})
	if err != nil {
		return nil, err
	}
	return m.list(ctx, view, roster), nil
}

// list describes the moves in a view. It asks the members for the sizes of their copies.
func (m Mover) list(ctx context.Context, view catalog.View, roster *pb.Roster) *pb.MoveList {
	list := &pb.MoveList{BytesPerSecond: cmp.Or(roster.GetMoveRate(), catalog.DefaultMoveRate)}
	live, groups := m.Peers.Live(), map[uint64][]uint64{}
	var slots []catalog.Slot
	for s := range view.Slots {
		if p := s.Placement(); p.Moving || len(p.Next) > 0 {
			slots = append(slots, s)
			for _, id := range live {
				if s.ReplicaOn(id) != 0 {
					groups[id] = append(groups[id], s.Group())
				}
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, electionTimeout)
	defer cancel()
	sizes := m.probe(ctx, groups, false)
	names := func(ids []uint64) (all []string) {
		for _, id := range ids {
			all = append(all, catalog.PeerByID(roster, id).GetName())
		}
		return all
	}
	for _, s := range slots {
		p, r := s.Placement(), s.Replicas(roster)
		move := &pb.Move{Log: s.Log.Log, Partition: uint32(s.N), From: names(catalog.Before(p)), Copying: names(r.Adding), Waiting: len(p.Next) > 0}
		if r.Placed {
			move.To = names(r.Members)
		}
		var size uint64
		for _, id := range live {
			size = max(size, sizes[[2]uint64{id, s.Group()}].GetBytes())
		}
		for _, id := range r.Adding {
			move.Bytes, move.CopiedBytes = move.Bytes+size, move.CopiedBytes+sizes[[2]uint64{id, s.Group()}].GetBytes()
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
	_, _, err := m.change(ctx, false, func(e *catalog.Editor) error {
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
