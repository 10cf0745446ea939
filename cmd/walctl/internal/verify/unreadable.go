package verify

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/draft"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/human"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// This file finds out what bad sectors hide, and chooses the remedies. The rules of advice.go hold here too.

// Unreadable is what a log loses if it gives up its bad sectors.
type Unreadable struct {
	Loss // of the log with zeros in their place

	cost    draft.Cost
	first   error          // of the first bad sector
	opens   bool           // the owner starts with the zeros
	drafted *recovery.Plan // of all segments, with the zeros
	passed  *recovery.Plan // of a recovery that passes the zeros
	set     *SetCheck      // after that recovery; nil: the log is no set, or walctl lacks its keys
}

// FindUnreadable examines log with the drafts. cost is from [draft.Dir.Finish], and path is the first draft that lacks something.
func FindUnreadable(ctx context.Context, log content.Log, drafts *draft.Dir, cost draft.Cost, path string,
	live bool) (u *Unreadable, err error) {
	u = &Unreadable{cost: cost, first: drafts.Error(path)}
	disk := log
	log.FS = drafts
	cfg := recovery.Config{FS: drafts, Dir: log.Path, Live: live, Full: true}
	u.Loss, err = FindLoss(ctx, log, cfg)
	if err != nil {
		return nil, err
	}
	u.opens = u.startOfOwner() == starts
	u.outlook = new(outlook)
	*u.outlook, u.readErr = startBesideSectors(disk, live, u.Kind, u.found)
	u.drafted, err = recovery.Examine(cfg)
	if err != nil {
		return nil, err
	}
	u.passed, err = recovery.Examine(recovery.Config{FS: drafts, Dir: log.Path, Live: live, PassDamage: true})
	if err != nil || !u.Kind.HasStreams || u.passed.Refusal() != nil {
		return u, err
	}
	cfg.PassDamage = true
	u.set, err = CheckSet(ctx, log, cfg)
	if log.Keys.CannotDecode(err) {
		return u, nil
	}
	return u, err
}

// startBesideSectors says whether the owner starts with the log as it is. found is what Rescue finds. The error says
// why its Open fails, and may be nil even then.
func startBesideSectors(log content.Log, live bool, k *kind.Kind, found readable) (outlook, error) {
	plan, err := recovery.Examine(recovery.Config{FS: log.FS, Dir: log.Path, Live: live, PassDamage: k.OnDamage == kind.Passes})
	if err == nil {
		err = plan.Refusal()
	}
	switch {
	case err != nil:
		return refuses, err
	case k.HasStreams:
		return startOfSet(log)
	case found.lost == 0, k.OnDamage == kind.Passes:
		return starts, nil
	}
	return Loss{Kind: k, log: log, found: found, start: plan}.startOfOwner(), nil
}

// startOfSet says whether a set opens, and the machines in it.
func startOfSet(log content.Log) (outlook, error) {
	set, err := log.ReadSet()
	if log.Keys.CannotDecode(err) {
		return mayStart, nil
	}
	if err != nil {
		return refuses, err
	}
	defer set.Close() // it was only read
	for _, st := range set.Streams() {
		root, err := machinefmt.ParseRoot(st.Meta())
		if err != nil {
			continue
		}
		for _, err := range st.Records(max(root.Covered+1, st.FirstLSN())) {
			if err != nil && root.Kind == machinefmt.InStore {
				return mayStart, nil
			}
			if err != nil {
				return refuses, nil
			}
		}
	}
	return starts, nil
}

// Records returns the records that the sectors hide, as -accept-loss takes them.
func (u *Unreadable) Records() string {
	var ranges []string
	for _, gap := range u.cost.Gaps {
		if gap.Last >= gap.LSN {
			ranges = append(ranges, Range{gap.LSN, gap.Last}.String())
		}
	}
	if ranges == nil {
		return noRecords
	}
	return strings.Join(ranges, ",")
}

// noRecords stands for the ranges if the sectors hide at most a meta.
const noRecords = "none"

// LosesNewest reports whether the sectors may hide the end of the log, its newest meta, or a truncation.
func (u *Unreadable) LosesNewest() bool {
	return u.hidesEnd() || u.passed.Report.MetaUnknown && !u.frontHasMeta() || u.cost.MayRevive && u.mayTruncateBack()
}

// frontHasMeta reports whether Close has noted that the newest readable meta, or none, is in force.
func (u *Unreadable) frontHasMeta() bool {
	p := u.passed
	return p.Last != nil && p.Front.Trimmed == p.Last.ID && p.Front.MetaSum == segment.SumMeta(p.Last.Header.Salt, p.Meta)
}

func (u *Unreadable) hidesEnd() bool {
	return slices.ContainsFunc(u.cost.Gaps, func(gap recovery.Piece) bool { return gap.Last == recovery.Unknown })
}

func (u *Unreadable) mayTruncateBack() bool { return !u.Kind.KeepsLSNs() }

func (u *Unreadable) stopsReaders() bool { return u.cost.StopsReaders && !u.Kind.KeepsLSNs() }

// IsHarmless reports whether the owner needs nothing that the sectors hide.
func (u *Unreadable) IsHarmless() bool {
	if u.passed.Refusal() != nil || u.LosesNewest() || u.stopsReaders() {
		return false
	}
	return u.Records() == noRecords || u.set != nil && u.set.IsWhole()
}

// GapRefusal returns why the log cannot go on with gaps in place of the sectors, or nil.
func (u *Unreadable) GapRefusal() error {
	switch {
	case u.passed.Refusal() != nil:
		return u.passed.Refusal()
	case !u.startsWithGaps() && *u.outlook != mayStart:
		return fmt.Errorf("%s cannot go on after a gap", u.Kind.Name)
	case u.set != nil && u.set.refusal != nil && !u.set.accepts:
		return u.set.refusal
	case u.Kind.HasStreams, u.passed.Meta == nil && u.Kind.OnDamage == kind.Passes:
		return nil
	}
	report := u.passed.Report
	return u.log.OwnerWouldRefuse(u.Kind, u.log.TellingMeta(content.MetaOf(u.passed)), report.First, report.Last)
}

// startsWithGaps reports whether the owner certainly does without the records in the sectors.
func (u *Unreadable) startsWithGaps() bool {
	if u.stopsReplay() {
		return false
	}
	return u.Kind.LivesWithGaps() || u.opens || *u.outlook == starts || u.drafted.Refusal() == nil
}

// stopsReplay reports whether the owner reads across a gap at its start. A reader passes a bad sector that has
// no record, but not the zeros in its place.
func (u *Unreadable) stopsReplay() bool {
	isReplayed := func(gap recovery.Piece) bool { return gap.Last < gap.LSN && gap.LSN > u.Kind.Oldest(u.newestMeta()) }
	return u.Kind.OnDamage == kind.Replays && u.stopsReaders() && slices.ContainsFunc(u.cost.Gaps, isReplayed)
}

// Summary says in a sentence what is left after a repair.
func (u *Unreadable) Summary() string {
	return "nothing was given up, and a file cannot be read: " + words.Cause(u.first)
}

// Advice says what the sectors hide, and what to do. from is the copy that has filled some of them, or "".
func (u *Unreadable) Advice(from string) (lines []string) {
	for i, gap := range u.cost.Gaps {
		what := words.Gap(gap)
		if i+1 < len(u.cost.Gaps) && u.cost.Gaps[i+1].LSN == gap.LSN { // nothing says which file has which records
			what = "perhaps some of the records below"
		}
		var hole *segment.UnreadableError
		if errors.As(gap.Why, &hole) {
			lines = append(lines, fmt.Sprintf("%s: %s at %d: %s", what, hole.Path, hole.Offset, words.Reason(hole)))
		}
		if words.IsWholeSegment(gap) {
			lines = append(lines, "Nothing in "+gap.Path+" verifies without its header. To give it up costs all its records, also those that the disk can read.")
		}
	}
	if u.hidesEnd() {
		lines = append(lines, "The sector may hide the end of the log. Nothing says whether later records were acknowledged.")
	}
	lines = append(lines, "A disk may return such bytes later. Check its cable and the kernel's log before you give them up.")
	if serverAdvice(u.log) != nil {
		return append(lines, u.AdviceAfterRepair()...)
	}
	flags := "-accept-loss " + u.Records()
	if from != "" {
		flags += " -from " + human.ShellWord(from)
	}
	err := u.GapRefusal()
	if err != nil && u.Kind.HasStreams {
		return slices.Concat(lines, fromAdvice(u.log, u.start),
			[]string{mayStop, "To keep all that can be read: " + RescueSteps(u.log) + ".", u.Kind.Restore + " if they have lost too much."})
	}
	u.from = from
	if err != nil {
		return append(lines, u.AdviceAfterRepair()...)
	}
	if !u.startsWithGaps() {
		return slices.Concat(lines, u.AdviceAfterRepair(), []string{"If it starts, repeat this command with only " + flags + " to get rid of the sector."})
	}
	lines = slices.Concat(lines, u.rescueAdvice(), []string{openNote(*u.outlook, u.readErr, u.Kind)}, u.GapConsequences())
	switch {
	case u.Kind.HasStreams && u.set == nil:
		return append(lines, passKeysForStreams)
	case u.isOwnerHidden():
		return append(lines, passKeysForOwner, "If that program uses no adapter, repeat this command with "+flags+".")
	case u.isOwnerUnknown() && !u.frontHasMeta():
		return slices.Concat(lines, u.unknownOwnerAdvice(), []string{"If the program keeps no meta, repeat this command with " + flags + "."})
	}
	what := "only what the disk cannot read"
	if u.LosesSegment() {
		what = "these records"
	}
	return append(lines, "To give up "+what+", and keep all other records: walctl repair "+flags+" "+u.log.Operands())
}

// LosesSegment reports whether the sectors also cost readable bytes, since no salt is left to verify them.
func (u *Unreadable) LosesSegment() bool {
	return slices.ContainsFunc(u.cost.Gaps, words.IsWholeSegment)
}

// GapConsequences says what the owner loses with the sectors, and what it needs then.
func (u *Unreadable) GapConsequences() (lines []string) {
	if u.set != nil {
		for _, c := range u.set.Costs {
			lines = append(lines, fmt.Sprintf("lost in stream %q: %s", c.Stream, words.Range(c.Lost)))
		}
		if u.hidesEnd() {
			lines = append(lines, "Any stream may have had newer records than these:")
			lines = append(lines, u.set.bounds...)
		}
		if u.set.refusal != nil {
			lines = append(lines, "The set also loses "+words.Count(u.set.stats.LostChanges, "change")+". It opens only after one more step, which repair then prints.")
		}
		if u.set.stopped != nil {
			lines = append(lines, u.set.stoppedAdvice())
		}
	}
	if u.stopsReaders() {
		lines = append(lines, "A reader then ends at the gap with a CorruptError. The program can go on with a Seek to its field Next.")
	}
	if u.Kind == kind.Plain && (u.stopsReaders() || u.Records() != noRecords) {
		lines = append(lines, "A program that replays the log may then fail at the gap. "+
			"If it does, run repair once more: it prints how to end the log before the gap.")
	}
	if u.hidesEnd() {
		lines = append(lines, fmt.Sprintf("The log then goes on with LSN %d, which a lost record may have had.", u.passed.Next))
	}
	if u.cost.MayRevive && u.mayTruncateBack() {
		lines = append(lines, "If the lost bytes had a truncation at the back, the records that it dropped are back.")
	}
	if u.LosesNewest() {
		lines = append(lines, nonEmpty(u.Kind.Loses, u.Kind.LostMeta, u.Kind.Consent)...)
	}
	return lines
}

// openNote says whether the owner opens a log with bad sectors. The arguments are from startBesideSectors.
func openNote(o outlook, refusal error, k *kind.Kind) string {
	switch {
	case errors.Is(refusal, segment.ErrCorrupt):
		return "Open refuses this log and changes nothing: " + words.Plain(refusal)
	case refusal != nil:
		return "Open refuses this log and changes nothing, as long as the disk cannot read these bytes."
	case o == starts:
		return "Open succeeds. Only reads that need these bytes fail."
	case o == refuses:
		return "The program does not open the log, since it needs these records at its start."
	case k.HasStreams:
		return "The set opens unless the sector hides one of its changes. " +
			"A state machine in it starts only if it has these records elsewhere, or does not need them."
	}
	return fmt.Sprintf("The log has %s. Its program starts only if it has these records elsewhere, or does not need them.", k.Name)
}
