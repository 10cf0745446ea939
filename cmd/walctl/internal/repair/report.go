package repair

import (
	"context"
	"errors"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/recovery"
)

// report says what is left to do after that many repairs.
func (r *repairer) report(ctx context.Context, repairs int) (Result, error) {
	plan, err := recovery.Examine(r.cfg)
	if err != nil {
		return Result{}, err
	}
	result := Result{Whole: plan.Refusal() == nil}
	remedy, ownerErr := r.log.OwnerFinding(ctx, plan)
	switch {
	case !result.Whole && r.opts.DryRun && repairs > 0:
		return Result{Summary: "the log is damaged; run repair without -n, which then says whether records stay lost"}, nil
	case !result.Whole && !r.isSet:
		return r.reportLoss(ctx)
	case ownerErr != nil:
		result = Result{Summary: ownerErr.Error(), Advice: []string{remedy}}
	case verify.HidesRecords(r.cfg, plan):
		return Result{Summary: verify.SurplusSummary(plan), Advice: verify.SurplusAdvice(r.log, plan)}, nil
	case plan.Report.Tail == recovery.TailAmbiguous:
		result.Summary = "nothing is left to repair here; the next Open will cut off the end, " +
			"which is an interrupted write or damaged records"
	case plan.Report.Tail != recovery.TailClean:
		result.Summary = "nothing is left to repair here; the next Open will cut off an interrupted write"
	default:
		result.Summary = "the log is whole"
	}
	if r.isSet {
		return r.reportSet(ctx, plan, result)
	}
	var snapshot *content.SnapshotError
	if result.Whole && errors.As(content.CheckSnapshot(r.cfg, plan), &snapshot) {
		return Result{Summary: snapshot.Reason, Advice: []string{snapshot.Advice()}}, nil
	}
	return result, nil
}

// reportLoss is report for a log that is still damaged.
func (r *repairer) reportLoss(ctx context.Context) (Result, error) {
	loss, err := verify.FindLoss(ctx, r.log, r.cfg)
	if err != nil {
		return Result{}, err
	}
	result := Result{Summary: loss.Summary(), Advice: loss.AdviceAfterRepair(), opens: loss.Opens()}
	if loss.EndRefusal() == nil {
		result.Loss = loss.Range.String()
	}
	return result, nil
}

// reportSet is report for a set, with the result for its log. It gives up lost changes if the options say so.
func (r *repairer) reportSet(ctx context.Context, plan *recovery.Plan, ofLog Result) (Result, error) {
	set, err := verify.CheckSet(ctx, r.log, r.cfg)
	switch {
	case r.log.Keys.CannotDecode(err) && !r.opts.AcceptLostChanges:
		ofLog.Advice = []string{content.UncheckedNote(err)}
		if !ofLog.Whole {
			ofLog.Summary = "the log of the set of streams is damaged"
		}
		return ofLog, nil
	case err != nil:
		return Result{}, err
	case ofLog.Whole && set.IsWhole():
		return ofLog, nil
	case set.HasLostChanges() && r.opts.AcceptLostChanges:
		return r.giveUpChanges(set)
	}
	return Result{Summary: set.Summary(), Advice: set.Advice(plan), opens: set.Opens()}, nil
}
