package verify

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/draft"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// This file finds out what bad sectors hide.

// Unreadable is what a log loses if it gives up its bad sectors.
type Unreadable struct {
	Loss // of the log with zeros in their place

	cost    draft.Cost
	outlook Outlook        // of the owner, with the files themselves
	opens   bool           // the owner starts with the zeros
	drafted *recovery.Plan // of all segments, with the zeros
	passed  *recovery.Plan // of a recovery that passes the zeros
	set     *SetCheck      // after that recovery; nil: the log is no set, or walctl lacks its keys
}

// FindUnreadable examines log with the drafts. cost is from [draft.Dir.Finish].
func FindUnreadable(ctx context.Context, log content.Log, drafts *draft.Dir, cost draft.Cost, live bool) (u *Unreadable, err error) {
	u = &Unreadable{cost: cost}
	disk := log
	log.FS = drafts
	cfg := recovery.Config{FS: drafts, Dir: log.Path, Live: live, Full: true}
	u.Loss, err = findLoss(ctx, log, cfg)
	if err != nil {
		return nil, err
	}
	u.opens = u.startOfOwner() == Starts
	u.findHidden(ctx, disk.Config()) // Open may refuse the zeros
	u.findHidden(ctx, cfg)
	for _, span := range u.inSectors() { // zeros at the end look like a log that has ended there
		u.found.missing = u.found.missing.with(span.First, span.Last)
		u.found.endUnknown = u.found.endUnknown || span.Last == recovery.Unknown
		u.AllReadable = false
	}
	u.outlook, _ = startBesideSectors(disk, live, u.Kind, u.found)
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
func startBesideSectors(log content.Log, live bool, k *kind.Kind, found readable) (Outlook, error) {
	plan, err := recovery.Examine(recovery.Config{FS: log.FS, Dir: log.Path, Live: live, PassDamage: k.OnDamage == kind.Passes})
	if err == nil {
		err = plan.Refusal()
	}
	switch {
	case err != nil && found.damaged != nil && (Loss{Kind: k, found: found}).isOwnerUnknown(): // it may pass damage
		return MayStart, nil
	case err != nil:
		return Refuses, err
	case found.damaged != nil && k.OnDamage != kind.Opens && k.OnDamage != kind.Passes: // it may not read that far
		return MayStart, nil
	case k.HasStreams:
		return startOfSet(log)
	case found.missing == nil, k.OnDamage == kind.Passes:
		return Starts, nil
	}
	return Loss{Kind: k, log: log, found: found, start: plan}.startOfOwner(), nil
}

// startOfSet says whether a set opens, and the machines in it.
func startOfSet(log content.Log) (Outlook, error) {
	set, err := log.ReadSet()
	if log.Keys.CannotDecode(err) {
		return MayStart, nil
	}
	if err != nil {
		return Refuses, err
	}
	defer set.Close() // it was only read
	for _, st := range set.Streams() {
		if errors.As(content.CheckGroupSnapshot(log.Config(), st), new(*content.SnapshotError)) { // the other groups start
			return MayStart, nil
		}
		root, err := machinefmt.ParseRoot(st.Meta())
		if err != nil {
			continue
		}
		for _, err := range st.Records(max(root.Covered+1, st.FirstLSN())) {
			if err != nil && root.Kind == machinefmt.InStore {
				return MayStart, nil
			}
			if err != nil {
				return Refuses, nil
			}
		}
	}
	return Starts, nil
}

// inSectors returns the records that the sectors hide.
func (u *Unreadable) inSectors() (all spans) {
	for _, gap := range u.cost.Gaps {
		all = all.with(gap.LSN, gap.Last)
	}
	return all
}

// passesOtherDamage reports whether a log that goes on after the zeros would also go on after damage that no sector explains.
func (u *Unreadable) passesOtherDamage() bool {
	isOther := func(e *segment.CorruptError) bool {
		isOpening := e.Offset == segment.HeaderSize+segment.GroupHeaderSize // the draft has a new one, which the segment before does not fit
		return isOpening || !u.cost.IsIn(e.Path) || slices.Contains(u.found.damaged, e.Path)
	}
	return u.Kind.OnDamage != kind.Passes && (u.found.lacksFile || slices.ContainsFunc(u.passed.Report.Passed, isOther))
}

// NeedsSegment reports whether Open refuses the log with the zeros, until a new segment follows them. An owner that passes
// damage begins that itself, and counts the loss.
func (u *Unreadable) NeedsSegment() bool {
	return u.start.Refusal() != nil && u.Kind.OnDamage != kind.Passes
}

// LosesNewest reports whether the sectors may hide the end of the log, its newest meta, or a truncation.
func (u *Unreadable) LosesNewest() bool {
	return u.hidesEnd() || u.passed.Report.MetaUnknown && !u.frontHasMeta() || u.cost.MayRevive && u.mayTruncateBack()
}

// frontHasMeta reports whether Close has noted that the newest readable meta, or none, is in force.
func (u *Unreadable) frontHasMeta() bool {
	p := u.passed
	return p.Last != nil && p.Front.Trimmed == p.Last.ID && p.Front.MetaSum == frontfile.SumMeta(p.Last.Header.Salt, p.Meta)
}

func (u *Unreadable) hidesEnd() bool {
	return slices.ContainsFunc(u.cost.Gaps, func(gap recovery.Piece) bool { return gap.Last == recovery.Unknown })
}

func (u *Unreadable) mayTruncateBack() bool { return !u.Kind.KeepsLSNs() }

func (u *Unreadable) stopsReaders() bool { return u.cost.StopsReaders && !u.Kind.KeepsLSNs() }

// IsHarmless reports whether the owner needs nothing that the sectors hide.
func (u *Unreadable) IsHarmless() bool {
	if u.passed.Refusal() != nil || u.passesOtherDamage() || u.LosesNewest() || u.stopsReaders() {
		return false
	}
	return u.inSectors() == nil || u.set != nil && u.set.IsWhole()
}

// gapRefusal returns why the log cannot go on with gaps in place of the sectors, or nil.
func (u *Unreadable) gapRefusal() error {
	switch {
	case u.passed.Refusal() != nil:
		return u.passed.Refusal()
	case u.passesOtherDamage():
		return errors.New("the log has other damage too, which keeps it from opening")
	case u.Kind.HasStreams && (u.found.damaged != nil || u.hidden != nil):
		return errors.New("the set has other damage too, which may hide more of it")
	case !u.startsWithGaps() && u.outlook != MayStart:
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
	return u.Kind.LivesWithGaps() || u.opens || u.outlook == Starts || u.drafted.Refusal() == nil
}

// stopsReplay reports whether the owner reads across a gap at its start. A reader passes a bad sector that has
// no record, but not the zeros in its place.
func (u *Unreadable) stopsReplay() bool {
	isReplayed := func(gap recovery.Piece) bool { return gap.Last < gap.LSN && gap.LSN > u.Kind.Oldest(u.newestMeta()) }
	return u.Kind.OnDamage == kind.Replays && u.stopsReaders() && slices.ContainsFunc(u.cost.Gaps, isReplayed)
}

// warnOfGaps adds what the owner loses with the sectors, and what it needs then.
func (u *Unreadable) warnOfGaps(c *Choice) {
	for _, gap := range u.cost.Gaps {
		if words.IsWholeSegment(gap) {
			c.warn("segment", "Nothing in "+gap.Path+" verifies without its header. That costs all its records, also those that the disk can read.")
		}
	}
	if u.set != nil && u.set.refusal != nil {
		c.warn("changes", "The set also loses "+words.Count(u.set.stats.LostChanges, "change")+". It opens only after one more step, which repair then lists.")
	}
	if u.stopsReaders() || u.Kind == kind.Plain && c.Lost != nil {
		c.warn("gap", "A replay may fail at the gap, with a CorruptError. A reader can go on with a Seek to its field Next. "+
			"If the program cannot, run repair once more, and take another choice.")
	}
	if u.hidesEnd() {
		c.warn("end", fmt.Sprintf("The damage may hide the end of the log. That then goes on with LSN %d, which a lost record may have had.", u.passed.Next))
	}
	if u.cost.MayRevive && u.mayTruncateBack() {
		c.warn("revives", "If the lost bytes had a truncation at the back, the records that it dropped are back.")
	}
	if about := words.For(u.Kind); u.LosesNewest() {
		c.warn("more", about.Loses)
		c.warn("meta", about.LostMeta)
		c.warn("consent", about.Consent)
	}
	c.warn("stays", "Until the log drops that segment, verify reports the zeros as damage, and a new backup fails.")
}
