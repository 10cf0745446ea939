package catalog

import (
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/moves"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/producers"
)

// Edit begins a command that changes placements or the roster. The editor lives only as long as the call of its plan.
// usable reports whether a member answers, and has room.
func (c *Catalog) Edit(usable func(member uint64) bool, census moves.Census) *moves.Editor {
	return moves.NewEditor(c.Logs, c.Roster, c.Version, usable, census)
}

// A Plan checks a change against the catalog, and returns its command. A nil command means that there is nothing to do.
// It runs under the lock of the [State], and may run again. So it does no I/O, and does not change the catalog.
type Plan func(*Catalog) (*pb.Command, error)

// CreateLog returns the plan for a new log. All logs together may then have limit partitions.
// A principal other than "" may use the reserves.
func CreateLog(principal, name string, config *pb.LogConfig, limit int) Plan {
	return func(c *Catalog) (*pb.Command, error) {
		return c.Logs.PlanCreate(principal, name, config, limit)
	}
}

// UpdateLog returns the plan that replaces the settings of a log. If the log grows, all of it counts for the principal.
func UpdateLog(principal, name string, config *pb.LogConfig, limit int) Plan {
	return func(c *Catalog) (*pb.Command, error) {
		return c.Logs.PlanUpdate(principal, name, config, limit)
	}
}

// WithMembers makes a plan for a log ask for the members of each new partition.
func WithMembers(p Plan, members [][]uint64) Plan {
	return func(c *Catalog) (*pb.Command, error) {
		command, err := p(c)
		if err != nil {
			return nil, err
		}
		if err := c.Logs.RequestMembers(ChangedLog(command), members); err != nil {
			return nil, err
		}
		return command, nil
	}
}

// DeleteLog returns the plan that deletes a log, and the offsets that groups have for it.
func DeleteLog(name string) Plan {
	return func(c *Catalog) (*pb.Command, error) {
		return c.Logs.PlanDelete(name)
	}
}

// NextEpoch returns the plan for the next epoch of a named producer. It may fail with [producers.ErrNoRoom].
func NextEpoch(name string) Plan {
	return func(c *Catalog) (*pb.Command, error) {
		return c.Producers.PlanNextEpoch(name, RandomID(), c.Roster.GetIncarnation())
	}
}

// FreeNames returns the plan that frees the names that have not begun another epoch meanwhile. It stores those in freed.
func FreeNames(names []producers.Name, freed *[]producers.Name) Plan {
	return func(c *Catalog) (*pb.Command, error) {
		command, unchanged := c.Producers.PlanFree(names)
		*freed = unchanged
		return command, nil
	}
}
