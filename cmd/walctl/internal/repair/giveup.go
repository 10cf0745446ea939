package repair

import (
	"errors"
	"fmt"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/keyring"
	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/kind"
	"github.com/tidemark/tidemark/internal/machinefmt"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
)

const timelineAdvice = "If an archive has the lost records, archiving stops. " +
	"Set Options.NewTimeline or -new-timeline to the number in its error."

// giveUp makes a point-in-time recovery if the accepted range is the one that it costs.
func (r *repairer) giveUp() (Result, error) {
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
	loss, err := verify.FindLoss(r.cfg)
	switch {
	case err != nil:
		return Result{}, err
	case loss.IsQueue():
		return Result{}, errors.New("repair: in a queue, -accept-loss would give up sound items too: see \"walctl verify\"")
	case accepted != loss.Range:
		return Result{}, fmt.Errorf("repair: -accept-loss is %s, but the recovery would give up %s: no record was given up",
			r.opts.AcceptLoss, loss.Range)
	case r.opts.DropAll && accepted.Last == recovery.Unknown:
		return Result{}, errors.New("repair: -drop-all: nothing says which LSN was the last one; use -reuse-lsns")
	case loss.RuinsMachine():
		return Result{}, errors.New("repair: no record was given up. " + loss.MachineAdvice())
	case r.opts.DropAll && loss.DropAllRuinsMachine():
		return Result{}, errors.New("repair: -drop-all would delete the whole state of the machine; use -reuse-lsns")
	}
	o := wal.Options{FS: r.log.FS, MustExist: true, Recovery: wal.PointInTime, ReuseLSNs: r.opts.ReuseLSNs, Codec: keyring.AsStored}
	if r.opts.DropAll {
		o.CoveredLSN = accepted.Last
	}
	owner.Grant(&o, owner.Tool)
	log, err := wal.Open(r.log.Path, &o)
	if err != nil {
		return Result{}, err
	}
	result := Result{Whole: true, Summary: "the log has " + words.Span(log.FirstLSN(), log.LastLSN())}
	if loss.HasMachine() {
		result.Advice = []string{timelineAdvice}
	}
	if old := log.Recovery().Quarantined; len(old) > 0 {
		result.Summary += fmt.Sprintf("; %s renamed to *%s, and can be deleted later",
			words.Count(len(old), "file"), segment.QuarantinedExt)
	}
	return result, log.Close()
}

// giveUpInStream ends the stream of a machine before its damage, if the accepted range is what that costs.
func (r *repairer) giveUpInStream() (Result, error) {
	var o streams.Options
	owner.Grant(&o.Log, owner.Machines)
	set, err := r.openSet(o)
	if err != nil {
		return Result{}, err
	}
	result, err := r.endMachine(set)
	if err := errors.Join(err, set.Close()); err != nil {
		return Result{}, fmt.Errorf("repair: %w", err)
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

// giveUpChanges lets a set go on without the changes that it has lost.
func (r *repairer) giveUpChanges() (Result, error) {
	set, err := r.openSet(streams.Options{AcceptLoss: true})
	if err != nil {
		return Result{}, err
	}
	result := Result{
		Accepted: true,
		Summary:  "the set opens again, without " + words.Count(set.Stats().LostChanges, "change"),
		Advice: []string{
			verify.LostChangesNote,
			"To list the records that cannot be read: walctl verify " + words.Quoted(r.log.Path),
		},
	}
	return result, set.Close()
}

// openSet opens the set for writing.
func (r *repairer) openSet(o streams.Options) (*streams.Set, error) {
	log, err := r.log.Survey()
	if err != nil {
		return nil, err
	}
	if r.log.Keys.HasKeys() && log.Front.Codecs&segment.CodecEncrypted == 0 {
		// Open would encrypt it, and lock its program out.
		return nil, fmt.Errorf("repair: %s is not encrypted: leave -keys out", r.log.Path)
	}
	set, err := r.log.OpenSet(o)
	return set, r.log.Explain(err)
}
