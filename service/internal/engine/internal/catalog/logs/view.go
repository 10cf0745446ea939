package logs

import (
	"cmp"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// View is the logs of the catalog at one moment.
type View struct {
	Logs      []*pb.LogCommand // by id; do not change it
	NextLogID uint64
	Version   uint64 // of the catalog
}

// Is reports whether no log has changed between two views of a [Table]. It takes constant time.
func (v View) Is(other View) bool {
	return len(v.Logs) == len(other.Logs) && (len(v.Logs) == 0 || &v.Logs[0] == &other.Logs[0])
}

// ByID returns the log with that id, or nil.
func (v View) ByID(id uint64) *pb.LogCommand {
	if i, found := slices.BinarySearchFunc(v.Logs, id, compareID); found {
		return v.Logs[i]
	}
	return nil
}

// Slots yields all partitions, by the id of their group.
func (v View) Slots(yield func(Slot) bool) {
	for _, c := range v.Logs {
		for n := range partitionsOf(c) {
			if !yield(Slot{Log: c, N: n}) {
				return
			}
		}
	}
}

// Slot returns the partition of a group, and reports whether there is one.
func (v View) Slot(group uint64) (Slot, bool) {
	logID, n := splitGroupID(group)
	s := Slot{Log: v.ByID(logID), N: n}
	return s, s.N < partitionsOf(s.Log)
}

// Check returns an error unless this version can open all logs.
func (v View) Check() error {
	for _, c := range v.Logs {
		if n := c.GetConfig().GetPartitions(); n == 0 || n > MaxPartitionLimit || CheckName(c.Log) != nil {
			return reason.New(reason.Corrupt, "the meta log has a log %.60q with %d partitions", c.Log, n)
		} else if err := CheckConfig(c.Config); err != nil {
			return reason.New(reason.Unsupported, "a newer version has configured log %s: %v", c.Log, err)
		}
	}
	return nil
}

// WithPlacements returns the logs with other placements for some partitions. It skips unknown ones.
// The result has no NextLogID and no Version.
func (v View) WithPlacements(changes []*pb.Placements_Change) View {
	after := slices.Clone(v.Logs)
	for _, change := range changes {
		logID, n := splitGroupID(change.Group)
		i, found := slices.BinarySearchFunc(after, logID, compareID)
		if !found {
			continue
		}
		if after[i] == v.Logs[i] {
			after[i] = withOwnPlacements(after[i])
		}
		if n < len(after[i].Placements) {
			after[i].Placements[n] = cmp.Or(change.To, onAllMembers)
		}
	}
	return View{Logs: after}
}

// AfterMoves returns the logs with each partition on its final members. It is only good for descriptions.
func (v View) AfterMoves() View {
	v.Logs = slices.Clone(v.Logs)
	for i, c := range v.Logs {
		v.Logs[i] = withOwnPlacements(c)
		for n, p := range c.Placements {
			v.Logs[i].Placements[n] = &pb.Placement{Replicas: FinalMembers(p), Factor: p.Factor}
		}
	}
	return v
}

// withOwnPlacements returns a copy of a log in which the caller may replace placements. It shares everything else.
func withOwnPlacements(c *pb.LogCommand) *pb.LogCommand {
	return &pb.LogCommand{
		LogId:      c.LogId,
		Log:        c.Log,
		Config:     c.Config,
		Foundings:  c.Foundings,
		Uuid:       c.Uuid,
		Restores:   c.Restores,
		Principal:  c.Principal,
		Placements: PlacementsOf(c),
	}
}
