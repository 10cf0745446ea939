package decide

import (
	"cmp"
	"context"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/moves"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/partition"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
	"github.com/tidemark/tidemark/service/reason"
)

const electionWait = 2 * time.Second // for the partitions of a log that has changed

var errManual = reason.New(reason.Invalid,
	"with --elect manual, one member leads all partitions, so all members have all of them")

// ChangeLog is Decide for the plan that creates or updates a log. It gives new partitions a moment
// to elect leaders, so that the first append finds one.
func (d *Decider) ChangeLog(name string, config *pb.LogConfig, plan catalog.Plan) (*logset.Log, error) {
	if err := d.takeRoom(name, config); err != nil {
		return nil, err
	}
	census, err := d.censusFor(name, config)
	if err != nil {
		return nil, err
	}
	if _, err := d.commit(context.Background(), census, plan); err != nil {
		return nil, err
	}
	log, err := d.set.Get(name)
	if err != nil {
		return nil, reason.New(reason.UnknownOutcome, "log %s was changed, but this server does not have it: %w", name, err)
	}

	ctx, cancel := context.WithTimeout(context.Background(), electionWait)
	defer cancel()
	lacksLeader := func(p partition.Managed) bool { return p.Leader().Peer == nil }
	d.host.Await(ctx, func() bool { return !slices.ContainsFunc(logset.PartitionsOf(log), lacksLeader) })
	return log, nil
}

// takeRoom books the space for the new partitions of a log on this member. place looks at the other members.
func (d *Decider) takeRoom(name string, config *pb.LogConfig) error {
	want := max(config.GetPartitions(), 1)
	have := d.host.Catalog.Find(name).GetConfig().GetPartitions()
	if want <= have || want > logs.MaxPartitionLimit { // the plan refuses too many
		return nil
	}
	return d.host.Dir.Space.Take("log "+name, int64(want-have)*storage.NewPartitionSize, config)
}

// checkRoomToMove refuses more placed partitions without files, if those of this member would then not fit on an equal
// disk. A move gives each of them files, and the replacement of a member moves them all.
func (d *Decider) checkRoomToMove(log *pb.LogCommand, firstNew int) error {
	gauge, known := d.host.Dir.Space.Gauge()
	if !known || len(log.Placements) == 0 || log.Config.IgnoreReserve {
		return nil
	}
	var fileless int64
	for _, p := range log.Placements[min(firstNew, len(log.Placements)):] {
		if slices.Contains(p.Replicas, d.host.Peers.Self().Id) {
			fileless++
		}
	}
	for _, other := range d.set.All() {
		for n, p := range logset.PartitionsOf(other) {
			if own, runs := p.(*replica.Replica); runs && own.IsFileless() && logset.SlotOf(other, n).IsPlaced() {
				fileless++
			}
		}
	}
	if fit := max(0, gauge.Spare()) / storage.NewPartitionSize; fileless > fit {
		return reason.New(reason.NoSpace, "log %s: member %s would have %d empty partitions with a replication factor, and a disk like its own "+
			"has room to move %d; use fewer partitions, or delete a log", log.Log, d.host.Dir.Name, fileless, fit)
	}
	return nil
}

// censusFor measures the partitions of a log if its new settings may move them. Otherwise the census is empty.
func (d *Decider) censusFor(name string, config *pb.LogConfig) (moves.Census, error) {
	if config.GetReplicationFactor() == 0 {
		return moves.Census{}, nil
	}
	if _, err := d.host.Confirm(context.Background()); err != nil {
		return moves.Census{}, err
	}
	if !moves.Replans(d.host.Catalog.Find(name), config) {
		return moves.Census{}, nil
	}
	isOfLog := func(s logs.Slot) bool { return s.Log.Log == name }
	return d.prober.Census(d.host.Life, d.host.Catalog.View(), isOfLog), nil
}

// MayPlace returns nil if a partition may be on only some members.
func (d *Decider) MayPlace() error {
	if d.host.Options.Manual {
		return errManual
	}
	return nil
}

// place gives a log that is being created or updated its placements, and checks that its members can
// take it. Until then, a Placement.Next in the command asks for those members.
func (d *Decider) place(c *catalog.Catalog, log *pb.LogCommand, metaGroup *pb.Seats, census moves.Census) error {
	old := c.Logs.Find(log.Log)
	have := int(old.GetConfig().GetPartitions())
	var assigned [][]uint64
	for _, p := range log.Placements[min(have, len(log.Placements)):] {
		assigned = append(assigned, p.Next)
	}
	log.Placements = old.GetPlacements()

	factor := log.Config.GetReplicationFactor()
	hasNewFactor := factor != 0 && factor != old.GetConfig().GetReplicationFactor()
	hasDefault := d.host.Options.ReplicationFactor > 0 && !d.host.Options.Manual
	switch {
	case assigned != nil || hasNewFactor:
		if err := d.MayPlace(); err != nil {
			return err
		}
		if voters := len(rosters.Eligible(c.Roster)); int(factor) > voters {
			return reason.New(reason.Invalid,
				"log %s: replication_factor is %d, and the cluster has %d voters that take partitions", log.Log, factor, voters)
		}
	case old == nil && log.Config.ReplicationFactor == nil && hasDefault:
		log.Config.ReplicationFactor = new(uint32(d.host.Options.ReplicationFactor))
	}

	added, _ := c.Logs.Growth(log)
	e := d.Editor(c, census)
	if err := e.PlaceLog(log, d.firstVoters(c.Roster, metaGroup), assigned); err != nil {
		return err
	}
	if d.host.Dir.IsWorthFileless(int(added)) {
		if err := d.checkRoomToMove(log, have); err != nil {
			return err
		}
	}
	return cmp.Or(c.Logs.CheckSize(log), d.host.Peers.CheckFit(log, int(added)))
}

// firstVoters returns the first voters of a new partition on all members. They are the roster's voters that already
// vote in the meta log. A member that is still catching up joins later, so it cannot hold up the new groups.
func (d *Decider) firstVoters(roster *pb.Roster, metaGroup *pb.Seats) []uint64 {
	shouldVote := func(id uint64) bool { return rosters.PeerByID(roster, id).GetRole() == pb.Peer_VOTER }
	voters := slices.DeleteFunc(slices.Clone(metaGroup.Voters), func(id uint64) bool { return !shouldVote(id) })
	live := slices.DeleteFunc(d.host.Peers.Live(), func(id uint64) bool { return !slices.Contains(voters, id) })
	if 2*len(live) <= len(voters) { // the meta log still needs a voter that is leaving
		return metaGroup.Voters
	}
	if rosters.MetaRoster(roster) == roster {
		return voters
	}
	// In a large cluster, some voters stay learners of the meta log. They count once they have caught up.
	for _, p := range d.host.Peers.InSync() {
		if !slices.Contains(voters, p.Id) && shouldVote(p.Id) && slices.Contains(metaGroup.Learners, p.Id) {
			voters = append(voters, p.Id)
		}
	}
	return voters
}
