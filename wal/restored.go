package wal

import (
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
)

// This file decides what Open does with a log that has the mark of package restoremark.

func isMarked(plan *recovery.Plan) bool { return restoremark.Has(plan.Front, plan.Report.Strays) }

// refuseMarked returns ErrRestored if the caller must not go on from an earlier state.
func (a *admission) refuseMarked(plan *recovery.Plan) error {
	exists := plan.Exists || len(plan.Chain) > 0 // "rm DIR/*" leaves the hidden files
	if !exists || !isMarked(plan) {
		return nil
	}
	if a.refusesRestored {
		return fmt.Errorf("%w: %s. %s", ErrRestored, a.dir, kind.OfPlan(plan).Refusal(a.dir))
	}
	if a.covered < plan.Next || a.owns&owner.Tool != 0 {
		return nil
	}
	isChosen, err := restoremark.IsChosenPoint(a.fs, a.dir)
	if !isChosen {
		return err
	}
	return fmt.Errorf("%w: %s ends at LSN %d, but the program's saved state reaches LSN %d, and would undo that restore. "+
		"Put back the state from that time. To keep the newer state instead, %s", ErrRestored, a.dir, plan.Next-1, a.covered, kind.Accept(a.dir))
}

// keepsMark reports whether the mark outlasts this Open. A tool leaves it to the owner, and some owners end it themselves.
func (a *admission) keepsMark() bool {
	return a.owns&owner.Tool != 0 || kind.OfGrant(a.owns).OnCopy == kind.Adapts
}

// keepMark makes the mark durable in its file, before Open removes the evidence from FRONT or from the newest segment.
// givesUp says that the recovery ends the log at its damage. With CoveredLSN, the caller has those records.
func (a *admission) keepMark(plan *recovery.Plan, givesUp bool) error {
	needsFile := plan.Front.Ended || givesUp && a.covered == 0
	if a.marked || !a.keepsMark() || !needsFile && !plan.Report.EndUnknown {
		return nil
	}
	err := restoremark.Set(a.fs, a.dir)
	if vfs.IsFull(err) && !needsFile { // a damaged queue opens on a full disk, and has the report
		return nil
	}
	if vfs.IsFull(err) {
		return fmt.Errorf("%w: %w", ErrNoSpace, err)
	}
	a.marked = err == nil
	return err
}

// endMark removes the file of the mark from a log that Open has admitted, unless the mark outlasts Open.
func (a *admission) endMark(plan *recovery.Plan) error {
	if a.keepsMark() || !slices.Contains(plan.Report.Strays, restoremark.Mark) {
		return nil
	}
	return restoremark.Clear(a.fs, a.dir)
}
