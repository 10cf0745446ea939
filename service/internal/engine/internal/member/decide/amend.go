package decide

import (
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/rosters"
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
// address, for example.
func (d *Decider) amendment(roster *pb.Roster) *pb.Command {
	return rosters.Amendment(roster, d.host.Peers.Self(), d.host.Dir.Identity().Takeover)
}
