package engine

import (
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/consumers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/single"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
)

// Tenant makes changes for one principal. A log or a group counts for the principal that has last made
// it grow. Each limit has a reserve of one more eighth, for the principals that hold little.
type Tenant struct {
	e         *Engine
	principal string
}

// TenantOf returns the tenant of a principal. The principal "" gets no reserve. An [Engine] embeds its tenant.
func TenantOf(e *Engine, principal string) Tenant {
	return Tenant{e, catalog.StoredPrincipal(principal)}
}

// CreateLog creates a log, and returns once that is durable. A nil config means the defaults. The
// reasons of an error include Invalid, LogExists, and NoSpace. Beyond Options.PartitionLimit, the
// reason is TooLarge.
//
// In a cluster, members may have the ids of the members for each partition.
func (t Tenant) CreateLog(name string, config *pb.LogConfig, members ...[]uint64) (*Log, error) {
	if err := CheckName(name); err != nil {
		return nil, err
	}
	return t.changeLog(name, config, catalog.CreateLog(t.principal, name, config, t.e.options.PartitionLimit), members)
}

// UpdateLog replaces the configuration of a log, and returns once that is durable. The number of
// partitions can only rise, and 0 keeps it. members is for the new partitions, as in [Tenant.CreateLog].
func (t Tenant) UpdateLog(name string, config *pb.LogConfig, members ...[]uint64) (*Log, error) {
	return t.changeLog(name, config, catalog.UpdateLog(t.principal, name, config, t.e.options.PartitionLimit), members)
}

func (t Tenant) changeLog(name string, config *pb.LogConfig, plan catalog.Plan, members [][]uint64) (*Log, error) {
	if members == nil {
		return t.e.mode.ChangeLog(name, config, plan)
	}
	if t.e.member == nil {
		return nil, single.ErrAlone
	}
	return t.e.member.ChangeLog(name, config, catalog.WithMembers(plan, members))
}

// CommitOffsets stores all of the offsets or none, and returns once that is durable. Concurrent
// changes of groups share a sync. If a partition is named twice, the last offset counts. In the
// metadata, U+FFFD replaces bytes that are not UTF-8. An offset may be below the start or above the end of its partition.
//
// Offsets expire only with [Options.ExpireGroups]. DeleteLog drops those of its log.
//
// The reasons of an error include Invalid, NoSuchLog for an unknown log or partition, and TooLarge
// for metadata above MaxOffsetMetadata. A new group also gets TooLarge once all groups together
// take 16 MiB. An existing group may grow up to 18 MiB, and with members up to 20 MiB.
func (t Tenant) CommitOffsets(group string, offsets []*pb.GroupOffset) error {
	if err := t.e.Coordinator().Err(storage.MetaName); err != nil {
		return err
	}
	change, err := t.e.logs.CommitOffsets(group, offsets)
	if err != nil {
		return err
	}
	return t.e.changeGroup(change.For(t.principal))
}

// ChangeMembers stores a change of a modern group, and returns once that is durable. The errors are
// those of [Tenant.SetMembership].
func (t Tenant) ChangeMembers(c *pb.MembersChange) error {
	return t.e.changeGroup(consumers.ChangeMembers(c).For(t.principal))
}

// SetMembership stores a copy of the last stable generation of a group, and returns once that is
// durable. The reasons of an error include TooLarge, as for [Tenant.CommitOffsets], and Invalid if a
// string of m is not UTF-8.
func (t Tenant) SetMembership(group string, m *pb.Membership) error {
	return t.e.changeGroup(consumers.SetMembership(group, m).For(t.principal))
}
