package decide

import (
	"context"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

// AmendIfDue begins to commit an amendment, if one is due and the meta log has a leader. It does not wait.
func (d *Decider) AmendIfDue() {
	roster, _ := d.host.Peers.Roster()
	if d.host.Meta().Leadership().Leader == 0 || d.amendment(roster) == nil {
		return
	}
	emptyPlan := func(*catalog.Catalog) (*pb.Command, error) { return nil, nil }
	d.host.GoIfIdle(&d.amending, func() {
		d.Commit(d.host.Life, emptyPlan) // it amends first; after an error, the next tick tries again
	})
}

// amendment returns a change of the roster that is due without a caller, or nil. This member may have a new
// address, for example, or all members may have been upgraded.
func (d *Decider) amendment(roster *pb.Roster) *pb.Command {
	id := d.host.Dir.Identity()
	command := rosters.Amendment(roster, d.host.Peers.Self(), id.Takeover, rosters.Level(id.Level))
	if command != nil {
		return command
	}
	if !roster.GetPlaces() && d.versions.AreUpgraded(roster) {
		return rosters.Upgrade(roster)
	}
	return d.allowOwners(roster)
}

// allowOwners returns the command that lets entries have owners, or nil if it is not due.
func (d *Decider) allowOwners(roster *pb.Roster) *pb.Command {
	if roster == nil || roster.Owners || !d.set.HasTenants.Load() || !d.versions.AllHaveOwners(roster) {
		return nil
	}
	next := proto.CloneOf(roster)
	next.Owners = true
	return rosters.NextVersion(next)
}

// UseLevel returns once the roster says that the cluster uses a level.
func (d *Decider) UseLevel(level rosters.Level) error {
	if _, roster := d.host.Catalog.Current(); rosters.Level(roster.GetLevel()) >= level {
		return nil
	}
	meta, err := d.host.Confirm(context.Background())
	if err != nil {
		return err
	}
	heard := func(id uint64) *peerpb.Hello {
		hello, _ := d.host.Peers.Heard(id)
		return hello
	}
	_, err = d.Decide(func(c *catalog.Catalog) (*pb.Command, error) {
		return rosters.UseLevel(c.Roster, level, meta.Group.State().Seats, heard)
	})
	return err
}
