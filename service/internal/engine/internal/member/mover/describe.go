package mover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/moves"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/decide"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/probe"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/reason"
)

const moreDifferences = "more differences between settings and replicas"

// Moves lists the moves and the repairs that run or wait.
func (p *Planner) Moves(ctx context.Context) (*pb.MoveList, error) {
	brief, cancel := context.WithTimeout(ctx, replica.ReportTimeout)
	defer cancel()
	p.host.Confirm(brief) // an operator needs the list without a majority too
	roster, _ := p.host.Peers.Roster()
	return p.list(ctx, p.host.Catalog.View(), roster), nil
}

// listOutcome is list. Its notices are what the status will say about the replicas and the racks once all moves have ended.
func (p *Planner) listOutcome(ctx context.Context, outcome decide.Outcome) *pb.MoveList {
	list := p.list(ctx, outcome.View, outcome.Roster)
	final := outcome.View.AfterMoves()
	warnings, notices := final.Differences(outcome.Roster)
	list.Notices = probe.Abridge(append(warnings, notices...), moreDifferences)
	list.Notices = append(list.Notices, final.RackRisks(outcome.Roster)...)
	return list
}

// list describes the moves in a view. It asks the members for the sizes of their copies.
func (p *Planner) list(ctx context.Context, view logs.View, roster *pb.Roster) *pb.MoveList {
	list := &pb.MoveList{BytesPerSecond: cmp.Or(roster.GetMoveRate(), moves.DefaultRate)}
	census := p.prober.Census(ctx, view, logs.Slot.Moves)
	for s, obstacle := range census.Moves(view, roster) {
		replicas := s.Replicas(roster)
		move := &pb.Move{
			Log:       s.Log.Log,
			Partition: uint32(s.N),
			From:      namesOf(roster, logs.MembersBeforeMove(s.Placement())),
			Copying:   namesOf(roster, replicas.Adding),
			Waiting:   len(s.Placement().Next) > 0,
		}
		if replicas.Placed {
			move.To = namesOf(roster, replicas.Members)
		}
		if obstacle != nil {
			move.WaitsFor = obstacle.Error()
		}
		measured := census.Partitions[s.Group()]
		for _, id := range replicas.Adding {
			move.Bytes += uint64(measured.Size)
			move.CopiedBytes += uint64(measured.Held[id])
		}
		list.Moves = append(list.Moves, move)
	}
	return list
}

func namesOf(roster *pb.Roster, members []uint64) (names []string) {
	for _, id := range members {
		names = append(names, rosters.PeerByID(roster, id).GetName())
	}
	return names
}

// Status returns a status with only the warnings and notices about replicas, moves and racks.
func (p *Planner) Status(ctx context.Context) *pb.Status {
	roster, _ := p.host.Peers.Roster()
	view := p.host.Catalog.View()
	status := new(pb.Status)
	if roster == nil {
		return status
	}
	if Count(view) > 0 {
		status.Warnings, status.Notices = p.obstacles(ctx, view, roster)
	}
	warnings, notices := view.Differences(roster)
	status.Warnings = append(status.Warnings, probe.Abridge(warnings, "more logs lack replicas")...)
	status.Notices = slices.Concat(status.Notices, probe.Abridge(notices, moreDifferences), view.RackRisks(roster))
	if err := p.MayPlace(); err != nil && len(warnings)+len(notices) > 0 {
		status.Notices = append(status.Notices, "the cluster refuses a rebalance and a new factor for now: "+reason.InfoOf(err).Message)
	}
	return status
}

// obstacles describes the moves that cannot go on. Those that lack room get a warning, since they need the operator.
func (p *Planner) obstacles(ctx context.Context, view logs.View, roster *pb.Roster) (warnings, notices []string) {
	census := p.prober.Census(ctx, view, logs.Slot.Moves)
	for s, obstacle := range census.Moves(view, roster) {
		if obstacle == nil {
			continue
		}
		line := fmt.Sprintf("the move of %s waits for %v", storage.PartitionName(s.Log, s.N), obstacle)
		switch {
		case !errors.Is(obstacle, moves.ErrRoom):
			notices = append(notices, line)
		case s.Replicas(roster).Placed:
			warnings = append(warnings, line+": free space, or add a member in that rack and run tidemark rebalance")
		default: // all members have the partition, so no plan takes it from one
			warnings = append(warnings, line+": free space")
		}
	}
	return probe.Abridge(warnings, "more moves wait for room"), probe.Abridge(notices, "more moves wait for members")
}

// Count returns the number of moves and repairs that run or wait.
func Count(view logs.View) (n uint32) {
	for s := range view.Slots {
		if s.Moves() {
			n++
		}
	}
	return n
}
