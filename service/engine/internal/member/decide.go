package member

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/tidemark/tidemark/service/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/moves"
	"github.com/tidemark/tidemark/service/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/engine/internal/logset"
	"github.com/tidemark/tidemark/service/engine/internal/partition"
	"github.com/tidemark/tidemark/service/engine/internal/peers"
	"github.com/tidemark/tidemark/service/engine/internal/storage"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

const leaderPatience = 2 * time.Second // how long CreateLog and UpdateLog wait for elections

// Decide makes a change of the catalog durable, and returns its command. The files follow.
func (m *Member) Decide(p catalog.Plan) (*pb.Command, error) {
	return m.decide(context.Background(), p)
}

// decide commits the command of a plan, and returns it. If another command overtakes it, it makes the plan again.
func (m *Member) decide(ctx context.Context, p catalog.Plan) (*pb.Command, error) {
	return m.decideWith(ctx, moves.Census{}, p)
}

// decideWith is decide for a plan that may move the partitions of a log that it updates.
func (m *Member) decideWith(ctx context.Context, census moves.Census, p catalog.Plan) (*pb.Command, error) {
	for {
		l, err := m.Confirm(ctx)
		if err != nil {
			return nil, err
		}
		var amends bool
		command, version, err := m.Catalog.Plan(func(c *catalog.Catalog) (*pb.Command, error) {
			command := m.amendment(c.Roster)
			if amends = command != nil; amends {
				return command, nil
			}
			command, err := p(c)
			if command.GetFreeNames() != nil {
				err = m.versions().CheckAllFreeNames(c.Roster)
			} else if log := catalog.ChangedLog(command); log != nil && err == nil {
				err = m.place(c, log, l.Group.State().Seats, census)
			}
			return command, err
		})
		if command == nil || err != nil {
			return nil, err
		}
		payload, err := catalog.Encode(command)
		if err == nil {
			err = l.Propose(ctx, 0, version, payload)
		}
		switch {
		case err == nil && (command.GetNamedProducer() != nil || command.GetFreeNames() != nil): // names wait for no files
			return command, nil
		case err == nil && !amends:
			m.groups.awaitPublished(ctx) // the change is durable, even if this member fails now
			return command, nil
		case err != nil && err != catalog.ErrOvertaken:
			return nil, err
		}
	}
}

// GroupWriter implements catalog.GroupLog. Only the leader changes consumer groups. So the
// timers of a former coordinator change nothing.
func (m *Member) GroupWriter() (func([][]byte) error, uint64, error) {
	if m.closed {
		return nil, 0, storage.ErrStopping
	} else if err := m.Coordinator().Err(storage.MetaName); err != nil {
		return nil, 0, err
	}
	l, err := m.Confirm(context.Background())
	if err != nil {
		return nil, 0, err
	}
	lead := l.Leadership()
	version, _ := m.Catalog.Current()
	return func(payloads [][]byte) error {
		size := 0
		for _, payload := range payloads {
			size += len(payload)
		}
		if err := m.Peers.AdmitBytes(storage.MetaName, int64(size), &pb.LogConfig{IgnoreReserve: true}, l.Group.Voters); err != nil { // keep room for a deletion
			return err
		}
		return l.Propose(context.Background(), lead.Term, version, payloads...)
	}, lead.Term, m.Leader(lead).Err(storage.MetaName)
}

// ChangeLog is Decide for the plan that creates or updates a log. It gives new partitions a moment
// to elect leaders, so that the first append finds one.
func (m *Member) ChangeLog(name string, config *pb.LogConfig, p catalog.Plan) (*logset.Log, error) {
	// This member needs room for the new partitions. CheckFit looks at the others.
	if want, have := max(config.GetPartitions(), 1), m.Catalog.Find(name).GetConfig().GetPartitions(); want > have && want <= logs.MaxPartitionLimit {
		if err := m.Dir.Space.Take("log "+name, int64(want-have)*storage.NewPartitionSize, config); err != nil {
			return nil, err
		}
	}
	var census moves.Census
	if config.GetReplicationFactor() > 0 {
		if _, err := m.Confirm(context.Background()); err != nil {
			return nil, err
		} else if moves.Replans(m.Catalog.Find(name), config) {
			census = m.census(m.Life, m.Catalog.View(), func(s logs.Slot) bool { return s.Log.Log == name })
		}
	}
	if _, err := m.decideWith(context.Background(), census, p); err != nil {
		return nil, err
	}
	log, err := m.set.Get(name)
	if err != nil {
		return nil, reason.New(reason.UnknownOutcome, "log %s was changed, but this server does not have it: %w", name, err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), leaderPatience)
	defer cancel()
	m.Await(ctx, func() bool {
		return !slices.ContainsFunc(logset.PartitionsOf(log), func(p partition.Managed) bool { return p.Leader().Peer == nil })
	})
	return log, nil
}

var errManual = reason.New(reason.Invalid, "with --elect manual, one member leads all partitions, so all members have all of them")

// place gives a log that is being created or updated its placements, and checks that its members can
// take it. Until then, a Placement.next in the command asks for those members.
func (m *Member) place(all *catalog.Catalog, c *pb.LogCommand, meta *pb.Seats, census moves.Census) error {
	old, voters := all.Logs.Find(c.Log), len(rosters.Rotation(all.Roster))
	have := int(old.GetConfig().GetPartitions())
	var assigned [][]uint64
	for _, p := range c.Placements[min(have, len(c.Placements)):] {
		assigned = append(assigned, p.Next)
	}
	c.Placements = old.GetPlacements()
	switch factor := c.Config.GetReplicationFactor(); {
	case assigned == nil && (factor == 0 || factor == old.GetConfig().GetReplicationFactor()):
		if old == nil && c.Config.ReplicationFactor == nil && m.Options.ReplicationFactor > 0 && !m.Options.Manual {
			c.Config.ReplicationFactor = new(uint32(m.Options.ReplicationFactor))
		}
	case m.mayPlace(all.Roster) != nil:
		return m.mayPlace(all.Roster)
	case int(factor) > voters:
		return reason.New(reason.Invalid, "log %s: replication_factor is %d, and the cluster has %d voters that take partitions", c.Log, factor, voters)
	}
	added, total := all.Logs.Growth(c)
	if err := m.edit(all, census).PlaceLog(c, m.founders(all.Roster, meta), assigned); err != nil {
		return err
	}
	return cmp.Or(m.set.CheckVersions(c), all.Logs.CheckSize(c), m.Peers.CheckFit(c, int(added), int(total)))
}

// mayPlace returns nil if a partition may be on only some members.
func (m *Member) mayPlace(r *pb.Roster) error {
	if m.Options.Manual {
		return errManual
	} else if !r.GetPlaces() {
		return reason.New(reason.Unsupported, "all members have all partitions until all of them are upgraded, and have answered")
	}
	return nil
}

func (m *Member) edit(all *catalog.Catalog, census moves.Census) *moves.Editor {
	fit := m.Peers.Fit()
	return all.Edit(func(member uint64) bool { return slices.Contains(fit, member) }, census)
}

// founders returns the first voters of a new partition on all members. They are the voters that the meta log
// has seated. A member that is still catching up joins later, so it cannot hold up the new groups.
func (m *Member) founders(r *pb.Roster, meta *pb.Seats) []uint64 {
	voters := slices.DeleteFunc(slices.Clone(meta.Voters), func(id uint64) bool { return rosters.PeerByID(r, id).GetRole() != pb.Peer_VOTER })
	live := slices.DeleteFunc(m.Peers.Live(), func(id uint64) bool { return !slices.Contains(voters, id) })
	if 2*len(live) <= len(voters) { // the meta log still needs a voter that is leaving
		return meta.Voters
	}
	if capped := rosters.MetaRoster(r); capped != r {
		for _, p := range m.Peers.InSync() {
			if !slices.Contains(voters, p.Id) && rosters.PeerByID(r, p.Id).GetRole() == pb.Peer_VOTER && slices.Contains(meta.Learners, p.Id) {
				voters = append(voters, p.Id)
			}
		}
	}
	return voters
}

func (m *Member) amendment(old *pb.Roster) *pb.Command {
	command := rosters.Amendment(old, m.Peers.Self(), m.Dir.Identity().Takeover)
	if command == nil && !old.GetPlaces() && m.versions().AreUpgraded(old) {
		command = rosters.Upgrade(old)
	}
	return cmp.Or(command, m.allowOwners(old))
}

func (m *Member) versions() peers.Versions { return peers.Versions{Table: m.Peers} }
func (m *Member) leaders() peers.Leaders   { return peers.Leaders{Table: m.Peers} }
