// Package decide changes the catalog of a cluster: its logs, their placements, and the roster.
//
// Any member may do so, and no lock keeps two members apart. A change is a compare-and-swap instead:
//
//  1. A barrier brings the member's catalog up to date.
//  2. A plan looks at that catalog, and returns a command.
//  3. The member proposes the command for that version of the catalog.
//  4. If another command has raised the version first, this one does nothing, and the member starts again.
//
// So a plan may run several times. It must not wait, since the catalog is locked meanwhile. A caller
// that needs facts from other members takes a census first.
package decide

import (
	"context"
	"sync/atomic"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/moves"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/engine/internal/member/probe"
	"github.com/tidemark/tidemark/service/internal/engine/internal/replica"
)

// Decider commits changes of the catalog. Its methods are safe for concurrent use.
type Decider struct {
	host   *replica.Host
	set    *logset.Set
	prober *probe.Prober

	amending atomic.Bool // the goroutine of AmendIfDue runs
}

func New(host *replica.Host, set *logset.Set, prober *probe.Prober) *Decider {
	return &Decider{host: host, set: set, prober: prober}
}

// Decide is Commit for a caller without a context.
func (d *Decider) Decide(plan catalog.Plan) (*pb.Command, error) {
	return d.Commit(context.Background(), plan)
}

// Commit makes the command of a plan durable, and returns it. It returns nil if the plan has none. It also waits
// until callers on this member find the changed logs, unless ctx or the member ends first.
func (d *Decider) Commit(ctx context.Context, plan catalog.Plan) (*pb.Command, error) {
	return d.commit(ctx, moves.Census{}, plan)
}

// commit is Commit. If the plan updates a log, the census says where its partitions may move.
func (d *Decider) commit(ctx context.Context, census moves.Census, plan catalog.Plan) (*pb.Command, error) {
	for {
		meta, err := d.host.Confirm(ctx)
		if err != nil {
			return nil, err
		}
		var amendment *pb.Command // goes first, so that each plan sees a roster that is up to date
		command, version, err := d.host.Catalog.Plan(func(c *catalog.Catalog) (*pb.Command, error) {
			amendment = d.amendment(c.Roster)
			if amendment != nil {
				return amendment, nil
			}
			return d.planForCluster(c, plan, meta, census)
		})
		if command == nil || err != nil {
			return nil, err
		}
		payload, err := catalog.Encode(command)
		if err != nil {
			return nil, err
		}

		err = meta.Propose(ctx, replica.AnyTerm, version, payload)
		if err == catalog.ErrOvertaken {
			continue
		}
		if err != nil {
			return nil, err
		}
		if amendment != nil {
			continue
		}
		if command.GetNamedProducer() == nil && command.GetFreeNames() == nil { // names wait for no files
			d.host.Backlog.AwaitPublished(ctx) // the change is durable, even if this member fails here
		}
		return command, nil
	}
}

// planForCluster runs a plan, which may be one that a single server uses too. It gives the partitions of a log their members.
func (d *Decider) planForCluster(
	c *catalog.Catalog, plan catalog.Plan, meta *replica.Meta, census moves.Census,
) (*pb.Command, error) {
	command, err := plan(c)
	if log := catalog.ChangedLog(command); log != nil && err == nil {
		err = d.place(c, log, meta.Group.State().Seats, census)
	}
	return command, err
}
