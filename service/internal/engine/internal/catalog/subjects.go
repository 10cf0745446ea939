package catalog

import (
	"cmp"
	"fmt"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/consumers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/producers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/takeovers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/transactors"
	"github.com/tidemark/tidemark/service/internal/entry"
)

// subjects has all durable state of the meta log.
type subjects struct {
	// The lock of the State guards the catalog.
	catalog Catalog

	// Changes of these need that lock too, but reads do not. So appends do not wait for a plan.
	groups      *consumers.Table
	transactors *transactors.Table
	epochs      *producers.Epochs // catalog.Producers keeps them up to date
}

// Catalog is the part of the state that a [Plan] sees. Its messages are replaced, never changed.
type Catalog struct {
	Logs      *logs.Table
	Producers *producers.Table
	Roster    *pb.Roster // nil on a single server
	Version   uint64     // see State
}

func newSubjects() *subjects {
	epochs := new(producers.Epochs)
	return &subjects{
		catalog:     Catalog{Logs: logs.NewTable(), Producers: producers.NewTable(epochs)},
		groups:      consumers.NewTable(),
		transactors: transactors.NewTable(),
		epochs:      epochs,
	}
}

// raisesVersion reports whether a command of a cluster makes the plans that are under way run again.
func raisesVersion(command *pb.Command) bool {
	switch command.Command.(type) {
	case *pb.Command_CommitOffsets, *pb.Command_DeleteOffsets, *pb.Command_DeleteGroup,
		*pb.Command_SetMembership, *pb.Command_ChangeMembers, *pb.Command_ChangeTransactor:
		return false // no plan can see the groups or the transactions
	case *pb.Command_Snapshot:
		return false // it has its own version
	}
	return true
}

// apply passes a committed command to its subject. A subject cannot refuse it, since all checks came before the commit.
func (s *subjects) apply(command *pb.Command) error {
	switch c := command.Command.(type) {
	case *pb.Command_CreateLog:
		s.catalog.Logs.Create(c.CreateLog)
	case *pb.Command_UpdateLog:
		s.catalog.Logs.Set(c.UpdateLog)
	case *pb.Command_DeleteLog:
		s.catalog.Logs.Delete(c.DeleteLog.Log)
		s.groups.DropLog(c.DeleteLog.Log)
		s.transactors.DropLog(c.DeleteLog.Log)
	case *pb.Command_SetPlacements:
		s.catalog.Logs.SetPlacements(c.SetPlacements.Changes)
		s.catalog.Roster = cmp.Or(c.SetPlacements.Roster, s.catalog.Roster)

	case *pb.Command_CommitOffsets:
		s.groups.Apply(c.CommitOffsets.Group, command)
	case *pb.Command_DeleteOffsets:
		s.groups.Apply(c.DeleteOffsets.Group, command)
	case *pb.Command_SetMembership:
		s.groups.Apply(c.SetMembership.Group, command)
	case *pb.Command_ChangeMembers:
		s.groups.Apply(c.ChangeMembers.Group, command)
	case *pb.Command_DeleteGroup:
		s.groups.Apply(c.DeleteGroup.Group, command)

	case *pb.Command_ChangeTransactor:
		s.transactors.Apply(c.ChangeTransactor, s.commitPending)

	case *pb.Command_NamedProducer:
		s.catalog.Producers.Set(c.NamedProducer)
	case *pb.Command_FreeNames:
		s.catalog.Producers.Free(c.FreeNames.Names)

	case *pb.Command_SetRoster:
		s.catalog.Roster = c.SetRoster
		s.transactors.FollowRoster(c.SetRoster.Incarnation)
		if c.SetRoster.Places { // the stored commands of the release 2797597 count on without a gap
			s.catalog.Version = max(s.catalog.Version, takeovers.FirstVersion(c.SetRoster.Incarnation))
		}

	case *pb.Command_Snapshot:
		s.restore(c.Snapshot)
	default:
		return fmt.Errorf("%w: an unknown command", entry.ErrVersion)
	}
	return nil
}

// commitPending stores the offsets of a transaction that commits.
func (s *subjects) commitPending(t *pb.Transactor, pending *pb.PendingOffsets) {
	commit := &pb.Command_CommitOffsets{CommitOffsets: &pb.CommitOffsetsRequest{Group: pending.Group, Offsets: pending.Offsets}}
	s.groups.Apply(pending.Group, &pb.Command{Command: commit, TimeMs: t.UsedMs, Principal: t.Principal})
}

func (s *subjects) save() *pb.MetaState {
	snapshot := &pb.MetaState{Version: s.catalog.Version, Roster: s.catalog.Roster}
	s.catalog.Logs.Save(snapshot)
	s.catalog.Producers.Save(snapshot)
	s.groups.Save(snapshot)
	s.transactors.Save(snapshot)
	return snapshot
}

func (s *subjects) restore(snapshot *pb.MetaState) {
	s.catalog.Version = snapshot.Version
	s.catalog.Roster = snapshot.Roster
	s.catalog.Logs.Restore(snapshot)
	s.catalog.Producers.Restore(snapshot)
	s.groups.Restore(snapshot)
	s.transactors.Restore(snapshot)
}
