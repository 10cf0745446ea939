package engine

import (
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/consumers"
	"github.com/tidemark/tidemark/service/internal/engine/internal/storage"
)

// Tenant makes changes for one principal. A log or a group counts for the principal that has last made
// it grow. Each limit has a reserve of one more eighth, for the principals that hold little.
type Tenant struct {
	e         *Engine
	principal string
}

// TenantOf returns the tenant of a principal. The principal "" gets no reserve, like the methods of [Engine].
func TenantOf(e *Engine, principal string) Tenant {
	return Tenant{e, catalog.StoredPrincipal(principal)}
}

// CreateLog is [Engine.CreateLog] if members is nil, and otherwise [Placement.CreateLog].
func (t Tenant) CreateLog(name string, config *pb.LogConfig, members [][]uint64) (*Log, error) {
	if err := CheckName(name); err != nil {
		return nil, err
	}
	return t.changeLog(name, config, catalog.CreateLogFor(t.principal, name, config, t.e.options.PartitionLimit), members)
}

// UpdateLog is [Engine.UpdateLog] if members is nil, and otherwise [Placement.UpdateLog].
func (t Tenant) UpdateLog(name string, config *pb.LogConfig, members [][]uint64) (*Log, error) {
	return t.changeLog(name, config, catalog.UpdateLogFor(t.principal, name, config, t.e.options.PartitionLimit), members)
}

func (t Tenant) changeLog(name string, config *pb.LogConfig, plan catalog.Plan, members [][]uint64) (*Log, error) {
	if members != nil {
		return PlacementOf(t.e).changeLog(name, config, plan, members)
	}
	return t.e.mode.ChangeLog(name, config, plan)
}

// CommitOffsets is [Engine.CommitOffsets].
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
// those of [Engine.SetMembership].
func (t Tenant) ChangeMembers(c *pb.MembersChange) error {
	return t.e.changeGroup(consumers.ChangeMembers(c).For(t.principal))
}

// SetMembership is [Engine.SetMembership].
func (t Tenant) SetMembership(group string, m *pb.Membership) error {
	return t.e.changeGroup(consumers.SetMembership(group, m).For(t.principal))
}
