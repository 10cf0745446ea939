package logs

import (
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// PlanCreate returns the command for a new log. All logs together may then have limit partitions.
func (t *Table) PlanCreate(principal, name string, config *pb.LogConfig, limit int) (*pb.Command, error) {
	if t.Find(name) != nil {
		return nil, reason.New(reason.LogExists, "log %s exists already", name)
	}
	c := &pb.LogCommand{LogId: t.nextID, Log: name, Config: WithPartitions(config, 1), Principal: principal}
	return &pb.Command{Command: &pb.Command_CreateLog{CreateLog: c}}, t.check(c, uint64(limit))
}

// PlanUpdate returns the command for new settings. The limit applies only if they add partitions.
// In a cluster, moves.Editor.PlaceLog completes this command and that of PlanCreate.
func (t *Table) PlanUpdate(principal, name string, config *pb.LogConfig, limit int) (*pb.Command, error) {
	old := t.Find(name)
	if old == nil {
		return nil, NoSuchLog(name)
	}
	have := old.Config.Partitions
	c := &pb.LogCommand{
		LogId:      old.LogId,
		Log:        name,
		Config:     WithPartitions(config, have),
		Uuid:       old.Uuid,
		Restores:   old.Restores,
		Placements: old.Placements,
		Principal:  old.Principal,
	}
	if c.Config.Partitions < have {
		return nil, reason.New(reason.Invalid, "log %s has %d partitions, and cannot have fewer", name, have)
	}
	if c.Config.GetReplicationFactor() == 0 {
		c.Config.ReplicationFactor = old.Config.ReplicationFactor
	}
	if c.Config.Partitions > have || sizeOf(c) > sizeOf(old) {
		c.Principal = principal
	}
	return &pb.Command{Command: &pb.Command_UpdateLog{UpdateLog: c}}, t.check(c, uint64(limit))
}

// PlanDelete returns the command that deletes a log.
func (t *Table) PlanDelete(name string) (*pb.Command, error) {
	log := t.Find(name)
	if log == nil {
		return nil, NoSuchLog(name)
	}
	return &pb.Command{Command: &pb.Command_DeleteLog{DeleteLog: log}}, nil
}

// RequestMembers notes the members for each new partition of a planned log, in Placement.next.
func (t *Table) RequestMembers(c *pb.LogCommand, members [][]uint64) error {
	added, _ := t.Growth(c)
	if int(added) != len(members) {
		return reason.New(reason.Invalid, "log %s gets %d partitions, and the assignment has %d", c.Log, added, len(members))
	}
	c.Placements = PlacementsOf(c)[:partitionsOf(c)-len(members)]
	for _, ids := range members {
		c.Placements = append(c.Placements, &pb.Placement{Next: ids})
	}
	return nil
}
