package decide

import (
	"context"
	"slices"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/logs"
	"github.com/tidemark/tidemark/service/internal/engine/internal/catalog/moves"
)

// An Edit changes placements or the roster. As a plan, it may run several times, and must not wait.
type Edit func(*moves.Editor) error

// Outcome is the catalog after an [Edit].
type Outcome struct {
	View   logs.View
	Roster *pb.Roster
}

// Editor returns an editor for a plan. It knows which members answer and have room.
func (d *Decider) Editor(c *catalog.Catalog, census moves.Census) *moves.Editor {
	withRoom := d.host.Peers.Fit()
	return c.Edit(func(member uint64) bool { return slices.Contains(withRoom, member) }, census)
}

// CommitEdit makes an edit durable.
func (d *Decider) CommitEdit(ctx context.Context, census moves.Census, edit Edit) (Outcome, error) {
	return d.runEdit(ctx, census, edit, (*moves.Editor).Command)
}

// PreviewEdit returns what CommitEdit would, and drops the edit.
func (d *Decider) PreviewEdit(ctx context.Context, census moves.Census, edit Edit) (Outcome, error) {
	return d.runEdit(ctx, census, edit, func(*moves.Editor) *pb.Command { return nil })
}

func (d *Decider) runEdit(
	ctx context.Context, census moves.Census, edit Edit, commandOf func(*moves.Editor) *pb.Command,
) (Outcome, error) {
	var outcome Outcome
	_, err := d.Commit(ctx, func(c *catalog.Catalog) (*pb.Command, error) {
		e := d.Editor(c, census)
		if err := edit(e); err != nil {
			return nil, err
		}
		outcome = Outcome{View: e.Preview(), Roster: e.Roster}
		return commandOf(e), nil
	})
	return outcome, err
}
