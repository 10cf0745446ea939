package repair

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/format/restoremark"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

const timelineAdvice = "If an archive has the lost records, archiving stops. " +
	"Set Options.NewTimeline or -new-timeline to the number in its error."

// giveUp makes a point-in-time recovery if the accepted range is the one that it costs.
func (r *repairer) giveUp(ctx context.Context) (Result, error) {
	plan, err := recovery.Examine(r.cfg)
	if err != nil {
		return Result{}, err
	}
	if plan.Refusal() == nil {
		return Result{}, errors.New("repair: no durable record is lost, so there is nothing to give up")
	}
	accepted, err := verify.ParseRange(r.opts.AcceptLoss)
	if err != nil {
		return Result{}, fmt.Errorf("repair: -accept-loss: %w", err)
	}
	loss, err := verify.FindLoss(ctx, r.log, r.cfg)
	if err != nil {
		return Result{}, err
	}
	if err := checkLoss(r.log, loss, accepted, r.opts); err != nil {
		return Result{}, fmt.Errorf("repair: no record was given up: %w", err)
	}
	o := wal.Options{FS: r.log.FS, MustExist: true, Recovery: wal.PointInTime, ReuseLSNs: r.opts.ReuseLSNs, Codec: keyring.AsStored}
	if r.opts.DropAll {
		o.CoveredLSN = accepted.Last
	}
	owner.Grant(&o, owner.Tool|loss.Kind.Grant)
	result := Result{Whole: true, Advice: loss.Consequences()}
	if loss.Kind != kind.Plain {
		result.Advice = append(result.Advice, timelineAdvice)
	}
	wasMarked := r.log.Has(restoremark.Mark)
	var marked []string
	err = r.log.GiveUp(func() (err error) {
		marked, err = r.markDependents(loss.Kind)
		if err != nil {
			return err
		}
		log, err := wal.Open(r.log.Path, &o)
		if err != nil {
			return err
		}
		result.Summary = summaryOf(log)
		return log.Close()
	})
	if err == nil || !r.isUnchanged(plan) {
		return result, err
	}
	for _, dir := range marked { // a copy may still repair the log
		err = errors.Join(err, restoremark.Clear(r.log.FS, dir))
	}
	if !wasMarked {
		err = errors.Join(err, r.log.KeepAll())
	}
	return result, err
}

// lacksOnlyMark reports whether an earlier run has given up records, and has then failed, as on a full disk.
func (r *repairer) lacksOnlyMark() bool {
	if !r.log.Has(restoremark.Mark) {
		return false
	}
	plan, err := recovery.Examine(recovery.Config{FS: r.log.FS, Dir: r.log.Path, Full: !r.isSet})
	return err == nil && plan.Refusal() == nil
}

// markDependents marks the logs that lose records together with this one. It returns those that had no mark, also
// after an error.
func (r *repairer) markDependents(k *kind.Kind) (marked []string, err error) {
	if k.Dependents == nil {
		return nil, nil
	}
	dir, err := r.log.FS.Abs(r.log.Path)
	if err != nil {
		return nil, err
	}
	for _, log := range k.Dependents(r.log.FS, dir) {
		if !vfs.HasFile(r.log.FS, filepath.Join(log, restoremark.Mark)) {
			marked = append(marked, log)
		}
		if err := restoremark.Set(r.log.FS, log); err != nil {
			return marked, err
		}
	}
	return marked, nil
}

// isUnchanged reports whether the log still has the damage and the segments of before.
func (r *repairer) isUnchanged(before *recovery.Plan) bool {
	now, err := recovery.Examine(r.cfg)
	return err == nil && now.NextID == before.NextID && now.Refusal() != nil && now.Refusal().Error() == before.Refusal().Error()
}

// checkLoss returns an error unless the operator has named the loss, and the owner opens what is left.
func checkLoss(log content.Log, loss verify.Loss, accepted verify.Range, o Options) error {
	refusal := loss.EndRefusal()
	switch {
	case refusal != nil:
		return fmt.Errorf("%s has %s: %s. %s, or see what walctl verify says",
			log.Path, loss.Kind.Name, words.Plain(refusal), loss.Kind.Restore)
	case accepted != loss.Range:
		return fmt.Errorf("-accept-loss is %s, but the recovery would give up %s", o.AcceptLoss, loss.Range)
	case o.DropAll && accepted.Last == recovery.Unknown:
		return errors.New("-drop-all: nothing says which LSN was the last one; use -reuse-lsns")
	case o.DropAll && loss.DropAllRefusal() != nil:
		return fmt.Errorf("-drop-all would delete records that %s needs; use -reuse-lsns", loss.Kind.Name)
	}
	return nil
}

// summaryOf describes a log after a point-in-time recovery.
func summaryOf(log *wal.Log) string {
	summary := "the log has " + words.Span(log.Bounds())
	if old := log.Recovery().Quarantined; len(old) > 0 {
		summary += fmt.Sprintf("; %s renamed to *%s, and can be deleted later", words.Count(len(old), "file"), segment.QuarantinedExt)
	}
	return summary
}

// giveUpInStream ends the stream of a machine before its damage, if the accepted range is what that costs.
func (r *repairer) giveUpInStream() (result Result, err error) {
	var o streams.Options
	owner.Grant(&o.Log, owner.Tool|owner.Machines)
	set, err := r.openSet(o)
	if err != nil {
		return result, err
	}
	result, err = r.endMachine(set)
	if err := errors.Join(err, set.Close()); err != nil {
		return result, fmt.Errorf("repair: %w", err)
	}
	return result, nil
}

func (r *repairer) endMachine(set *streams.Set) (result Result, err error) {
	st, err := r.log.StreamNamed(set, r.opts.Stream)
	if err != nil {
		return result, err
	}
	if !machinefmt.IsRoot(st.Meta()) {
		return result, fmt.Errorf("stream %q has no state machine: let its program truncate it", st.Name())
	}
	end, err := content.LastWhole(st)
	cost := verify.Range{First: end + 1, Last: st.LastLSN()}
	switch {
	case err != nil:
		return result, fmt.Errorf("%w. %s", err, kind.Machine.Restore)
	case end == cost.Last:
		return result, errors.New("the machine has lost no record, so there is nothing to give up")
	case r.opts.AcceptLoss != cost.String():
		return result, fmt.Errorf("-accept-loss is %s, but the machine would give up %s: no record was given up",
			r.opts.AcceptLoss, cost)
	}
	summary := fmt.Sprintf("stream %q has %s", st.Name(), words.Span(st.FirstLSN(), end))
	return Result{Whole: true, Summary: summary}, st.TruncateBack(end)
}

// giveUpChanges lets a set go on without the changes that check has found lost.
func (r *repairer) giveUpChanges(check *verify.SetCheck) (Result, error) {
	o := streams.Options{AcceptLoss: true}
	owner.Grant(&o.Log, owner.Tool)
	result := Result{Accepted: true}
	err := r.log.GiveUp(func() error {
		set, err := r.openSet(o)
		if err != nil {
			return err
		}
		result.Summary = "the set opens again, without " + words.Count(set.Stats().LostChanges, "change")
		for _, st := range set.Streams() {
			result.Advice = append(result.Advice, fmt.Sprintf("stream %q has %s", st.Name(), words.Span(st.Bounds())))
		}
		return set.Close()
	})
	result.Advice = slices.Concat(result.Advice, check.Consequences(),
		[]string{"To list those of these records that cannot be read: walctl verify " + r.log.Operands()})
	return result, err
}

// checkKeys refuses keys that would encrypt a set, and so lock its program out.
func (r *repairer) checkKeys() error {
	front, _, err := r.log.ReadFront()
	opensSet := r.opts.Stream != "" || r.opts.AcceptLostChanges
	if err == nil && opensSet && r.log.Keys.HasKeys() && front.Codecs&segment.CodecEncrypted == 0 {
		return fmt.Errorf("repair: %s is not encrypted: leave -keys out", r.log.Path)
	}
	return nil
}

// openSet opens the set for writing.
func (r *repairer) openSet(o streams.Options) (*streams.Set, error) {
	set, err := r.log.OpenSet(o)
	return set, r.log.Explain(err)
}
