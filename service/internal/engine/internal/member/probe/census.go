package probe

import (
	"context"
	"slices"
	"time"

	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/moves"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

const censusTimeout = 3 * time.Second

// Census asks the live members for their room, and for their replicas of the partitions that move or match.
// Those that move are always needed, since their copies will take some of that room.
func (p *Prober) Census(ctx context.Context, view logs.View, match func(logs.Slot) bool) moves.Census {
	roster, _ := p.host.Peers.Roster()
	live := p.host.Peers.Live()
	withRoom := p.host.Peers.Fit()
	census := moves.Census{
		Spare:      map[uint64]int64{},
		Short:      slices.DeleteFunc(slices.Clone(live), func(id uint64) bool { return slices.Contains(withRoom, id) }),
		Partitions: map[uint64]moves.Measured{},
	}
	asked := GroupsByMember{}
	for s := range view.Slots {
		if !s.Moves() && !match(s) {
			continue
		}
		census.Partitions[s.Group()] = moves.Measured{Held: map[uint64]int64{}, Whole: s.Whole(roster)}
		for _, member := range live {
			if s.ReplicaOn(member) != 0 {
				asked.Add(member, s.Group())
			}
		}
	}

	ctx, cancel := context.WithTimeout(ctx, censusTimeout)
	defer cancel()
	reports := p.Probe(ctx, live, func(member uint64) *peerpb.Probe { return &peerpb.Probe{Groups: asked[member]} })
	for member, report := range reports {
		addReport(&census, member, asked[member], report)
	}
	return census
}

// CensusForPlan is Census for the partitions of the latest catalog that may move. It needs a majority.
func (p *Prober) CensusForPlan(ctx context.Context) (moves.Census, error) {
	if _, err := p.host.Confirm(ctx); err != nil {
		return moves.Census{}, err
	}
	return p.Census(ctx, p.host.Catalog.View(), logs.Slot.MayMove), nil
}

// addReport enters the answer of a member that was asked about some groups.
func addReport(census *moves.Census, member uint64, asked []uint64, report *peerpb.Report) {
	spare := int64(moves.Unlimited)
	if report.Spare != nil {
		spare = *report.Spare
	}
	if slices.Contains(census.Short, member) {
		spare = min(spare, -1)
	}
	census.Spare[member] = spare

	for _, g := range report.Groups {
		measured, wanted := census.Partitions[g.Group]
		if !wanted {
			continue
		}
		measured.Held[member] = int64(g.Bytes)
		measured.Size = max(measured.Size, int64(g.Bytes))
		measured.Lagging = append(measured.Lagging, g.Lagging...)
		census.Partitions[g.Group] = measured
	}
	for _, group := range asked {
		measured := census.Partitions[group]
		_, runs := measured.Held[member]
		if !runs && slices.Contains(measured.Whole, member) { // its leader may not have noticed
			measured.Lagging = append(measured.Lagging, member)
			census.Partitions[group] = measured
		}
	}
}
