package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tidemark/tidemark/service/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/moves"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

const censusTimeout = 3 * time.Second

// census asks the live members for their room, and for their replicas of the partitions that move or match.
func (m *Member) census(ctx context.Context, view logs.View, match func(logs.Slot) bool) moves.Census {
	c := moves.Census{Spare: map[uint64]int64{}, Partitions: map[uint64]moves.Measured{}}
	roster, _ := m.Peers.Roster()
	live, fit, groups := m.Peers.Live(), m.Peers.Fit(), map[uint64][]uint64{}
	c.Short = slices.DeleteFunc(slices.Clone(live), func(id uint64) bool { return slices.Contains(fit, id) })
	for s := range view.Slots {
		if !s.Moves() && !match(s) {
			continue
		}
		c.Partitions[s.Group()] = moves.Measured{Held: map[uint64]int64{}, Whole: s.Whole(roster)}
		for _, id := range live {
			if s.ReplicaOn(id) != 0 {
				groups[id] = append(groups[id], s.Group())
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, censusTimeout)
	defer cancel()
	reports := m.askAll(ctx, live, func(member uint64) *pb.PeerRequest {
		return &pb.PeerRequest{Request: &pb.PeerRequest_Probe{Probe: &pb.Probe{Groups: groups[member]}}}
	})
	for id, report := range reports {
		c.Spare[id] = moves.Unlimited
		if report.Spare != nil {
			c.Spare[id] = *report.Spare
		}
		if slices.Contains(c.Short, id) {
			c.Spare[id] = min(c.Spare[id], -1)
		}
		for _, g := range report.Groups {
			if p, asked := c.Partitions[g.Group]; asked {
				p.Held[id] = int64(g.Bytes)
				p.Size = max(p.Size, int64(g.Bytes))
				p.Lagging = append(p.Lagging, g.Lagging...)
				c.Partitions[g.Group] = p
			}
		}
		for _, group := range groups[id] {
			p := c.Partitions[group]
			if _, runs := p.Held[id]; !runs && slices.Contains(p.Whole, id) { // its leader may not have noticed
				p.Lagging = append(p.Lagging, id)
				c.Partitions[group] = p
			}
		}
	}
	return c
}

// censusForPlan is census for the partitions of the latest catalog that may move.
func (m *Member) censusForPlan(ctx context.Context) (moves.Census, error) {
	if _, err := m.Confirm(ctx); err != nil {
		return moves.Census{}, err
	}
	return m.census(ctx, m.Catalog.View(), logs.Slot.MayMove), nil
}

// waits describes the moves that cannot go on. Those that lack room get a warning, since they need the operator.
func (m *Member) waits(ctx context.Context, view logs.View, roster *pb.Roster) (warnings, notices []string) {
	for s, obstacle := range m.census(ctx, view, logs.Slot.Moves).Moves(view, roster) {
		if obstacle == nil {
			continue
		}
		line := fmt.Sprintf("the move of %s waits for %v", storage.PartitionName(s.Log, s.N), obstacle)
		if errors.Is(obstacle, moves.ErrRoom) {
			warnings = append(warnings, line+": free space, or add a member and run tidemark rebalance")
		} else {
			notices = append(notices, line)
		}
	}
	return abridge(warnings, "more moves wait for room"), abridge(notices, "more moves wait for members")
}

// pauseWarnings names the copies on this member that have run out of room.
func (m *Member) pauseWarnings() (warnings []string) {
	for _, p := range m.groups.logs.Published() {
		if p.CopyIsPaused() {
			warnings = append(warnings, fmt.Sprintf("the copy of %s waits for room on %s, which keeps the rest for appends", p.Name, m.Dir.Name))
		}
	}
	return abridge(warnings, "more copies wait for room on "+m.Dir.Name)
}
