package verify

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/recovery"
)

// This file has the choices for which repair gives something up, one function each. It says when a step is allowed, and what
// it costs. Package repair only takes the step.

// advisor is what the choices depend on.
type advisor struct {
	*Loss               // nil: the files of the log are sound
	sectors *Unreadable // nil: all bytes can be read
	set     *SetCheck   // nil: the log is no set, or walctl cannot look into it

	log     content.Log
	outlook Outlook // of a start without any step
	from    string  // the copy that has filled parts of the bad sectors; "": none
}

func (a advisor) giveUps() (all []Choice) {
	if a.Loss != nil {
		all = append(all, a.rebuild(), a.keepLater(), a.endBefore(), a.dropAll(), a.renumber())
	}
	if a.set != nil && a.sectors == nil {
		all = append(all, a.lostChanges())
		for _, m := range a.set.machines {
			all = append(all, a.endMachine(m))
		}
	}
	return all
}

// consenting returns a choice whose command passes that consent to repair.
func (a advisor) consenting(consent Consent, does string) Choice {
	args := append([]string{"repair"}, consent.flags()...)
	if a.from != "" {
		args = append(args, "-from", a.from)
	}
	return Choice{Step: consent.Step, Does: does, Consent: consent, Command: a.log.Command(args...)}
}

// losing returns a choice that gives up these records of the log.
func (a advisor) losing(step Step, lost spans, does string) Choice {
	c := a.consenting(Consent{Step: step, Loss: lost.flag()}, does)
	a.cost(&c, lost)
	switch {
	case a.Kind.HasStreams:
		c.unlisted = a.needsKeys()
	case a.isOwnerHidden():
		c.only("no-adapter", 0, "the program uses no adapter. The meta is encrypted, so walctl cannot tell")
	case a.isOwnerUnknown() && (step != Gaps || !a.sectors.frontHasMeta()):
		c.only("no-meta", 0, "the program keeps no meta, as an adapter, a state machine and a set of streams do. No meta can be read")
	}
	return c
}

// cost notes what a choice keeps if it loses these records of the log.
func (a advisor) cost(c *Choice, lost spans) {
	if a.Kind.HasStreams { // the LSNs of the log mean nothing to its program
		c.Keeps = "all records of the streams that can be read"
		c.Loses = "the damaged ones. Afterwards, repair lists them"
		return
	}
	if a.found.beginsBadly && !a.ended.Exists { // only FRONT says where the log has begun
		lost = lost.with(1, max(a.found.first, 1)-1)
	}
	kept := a.found.records.without(lost)
	c.Kept = kept
	c.Lost = lost
	c.rank = a.found.records.count() - kept.count()
	c.Keeps = kept.String()
	c.Loses = lost.String()
	if len(kept) > 1 {
		c.Keeps += fmt.Sprintf(" (%d in all)", kept.count())
	}
	if c.rank > 0 {
		c.Loses += fmt.Sprintf(" (%d of them not damaged)", c.rank)
	}
}

// costOfStreams is cost for a set that opens.
func (a advisor) costOfStreams(c *Choice) {
	for _, cost := range a.set.Costs {
		c.Lost = append(c.Lost, Span{cost.Stream, cost.Lost[0], cost.Lost[1]})
	}
	c.Kept = a.set.bounds
	c.Keeps = "all other records of the streams"
	if a.set.refusal != nil || a.sectors != nil && a.sectors.hidesEnd() { // any stream may have had more
		c.Keeps = "only what can be read of " + a.set.bounds.String()
	}
	c.Loses = spans(c.Lost).String()
	c.warn("names", a.set.namelessNote())
	c.warn("stopped", a.set.stoppedNote())
	c.warn("stopped", strings.Join(a.set.problems, " "))
}

const notNeeded = "the program neither replays nor reads the damaged part. That would fail"

// costOfStart is cost for a start with the damage.
func (a advisor) costOfStart(c *Choice) {
	lost := a.unread()
	if a.start.Report.EndUnknown {
		lost = lost.with(a.start.Next, recovery.Unknown)
		c.warn("end", "Nothing says how many records the log has lost at its end.")
	}
	a.cost(c, lost)
	c.rank = min(c.rank, 1) // the hidden records stay on the disk
	switch {
	case a.Kind.OnDamage == kind.Passes:
		c.warn("passes", "The program passes the damaged items for good. A backup cannot bring them back afterwards.")
		if a.found.metaLost || a.start.Report.MetaUnknown {
			c.warn("meta", words.For(a.Kind).LostMeta)
		}
	case a.Kind.OnDamage == kind.Opens:
		c.only("unread", 0, notNeeded)
	case a.Kind.OnDamage == kind.Replays && !a.Kind.HasStreams && lost != nil:
		c.Loses += ", but no change, since the saved state has them"
	}
}

// gaps puts zeros in the place of bad sectors.
func (a advisor) gaps() Choice {
	u := a.sectors
	if u == nil {
		return Choice{Consent: Consent{Step: Gaps}, Refusal: errors.New("-accept-loss alone is for bad sectors, and the disk can read all files")}
	}
	c := a.losing(Gaps, u.inSectors(), "Put zeros in the place of the bad sectors. All other records keep their LSNs.")
	a.cost(&c, a.unread()) // other damage stays as it is
	c.rank = 0
	c.Refusal = u.gapRefusal()
	if a.set != nil {
		a.costOfStreams(&c)
	}
	if !u.startsWithGaps() {
		c.only("starts", 0, "the program starts as it is, since it has these records elsewhere")
	}
	u.warnOfGaps(&c)
	return c
}

// rebuild makes a new log of all records. It fills the gaps for an owner that can tell.
func (a advisor) rebuild() Choice {
	c := a.losing(Rebuild, a.found.missing, "Make a new log of all records that can be read. They keep their LSNs, and backups work again.")
	a.warnOfNewLog(&c)
	switch {
	case a.Kind.HasStreams:
		needsIt := a.set == nil || a.set.hidden || a.set.refusal != nil && !a.set.accepts || a.sectors != nil && a.sectors.gapRefusal() != nil
		c.unlisted = c.unlisted || !needsIt
		c.warn("more", words.For(a.Kind).Loses)
		c.warn("stopped", "A state machine or a raft group in the set may then not open. repair says what more to give up.")
	case !a.AllReadable && !a.Kind.KeepsLSNs():
		c.Refusal = fmt.Errorf("%s cannot have a gap, and lacks %s", a.Kind.Name, a.found.missing)
	default:
		c.Refusal = a.importRefusal(a.ended.Front.First)
	}
	if a.Kind.OnDamage == kind.Passes && c.Lost != nil {
		c.warn("passes", "Empty records stand for the lost items, and the program passes them as damaged.")
	}
	return c
}

// keepLater makes a new log of the records after the damage.
func (a advisor) keepLater() Choice {
	lastLost, oldest := a.found.lastLost, a.Kind.Oldest(a.newestMeta())
	isCovered := oldest > lastLost && oldest >= a.ended.Front.First
	first := lastLost + 1
	if isCovered {
		first = oldest
	}
	c := a.losing(KeepLater, spans{}.with(a.found.first, first-1), "Make a new log of the records after the damage. They keep their LSNs.")
	c.First = first
	a.warnOfNewLog(&c)
	switch {
	case a.Kind.KeepsLSNs(), !a.Kind.Renumbers && a.Kind.OnDamage != kind.Replays:
		c.Refusal = fmt.Errorf("%s needs its earlier records", a.Kind.Name)
	case lastLost == 0 || a.found.endUnknown || a.Kind.Renumbers && a.found.next <= first:
		c.Refusal = errNoHelp
	case !isCovered && oldest != 0:
		c.Refusal = fmt.Errorf("%s needs its records from LSN %d on", a.Kind.Name, oldest)
	default:
		c.Refusal = a.importRefusal(first)
	}
	if !isCovered {
		c.only("saved", lastLost, "the program has saved all up to LSN %d in a snapshot or a store, or no longer needs it", lastLost)
		return c
	}
	c.Loses = "nothing: the snapshot covers " + spans(c.Lost).String()
	c.Lost = nil
	c.rank = 0
	return c
}

// renumber makes a new log without the gaps.
func (a advisor) renumber() Choice {
	c := a.losing(Renumber, a.found.missing, "Make a new log of all records that can be read, and close the gaps.")
	c.rank = rankOfRenumber
	switch records := a.found.records; {
	case !a.Kind.Renumbers:
		c.Refusal = fmt.Errorf("that would hide from %s that it lacks records", a.Kind.Name)
	case len(records) < 2:
		c.Refusal = errNoHelp
	default:
		moved := records[1].First
		c.only("unreferenced", moved, "no snapshot, replica or consumer has an LSN of %d or more", records[0].Last+1)
		c.warn("renumber", fmt.Sprintf("The records from LSN %d on get lower LSNs. A program that replays from such a snapshot "+
			"then skips records, without an error. It also applies the later records without the lost ones.", moved))
	}
	a.warnOfNewLog(&c)
	return c
}

func (a advisor) warnOfNewLog(c *Choice) {
	about := words.For(a.Kind)
	c.warn("new-id", "The log gets a new id: begin a new backup, and a new archive.")
	c.warn("consent", about.NewID)
	if a.found.mayLackMeta() || a.Kind.OnDamage == kind.Passes {
		c.warn("meta", about.LostMeta)
	}
	if !a.ended.Exists {
		c.warn("front", "Without FRONT, truncated records may be back, and nothing shows whether the oldest or the newest segments are missing.")
	}
	if a.found.endUnknown {
		c.warn("end", "Nothing says how many records the log has lost at its end.")
	}
	c.warn("consent", about.Consent)
}

// endBefore is a point-in-time recovery.
func (a advisor) endBefore() Choice {
	c := a.losing(ReuseLSNs, spans{a.Range}, "End the log before the damage.")
	c.Refusal = a.refusal(a.ended.Report.First, a.ended.Report.Last)
	if first := a.ended.Report.First; a.found.first < first && a.found.first != 0 { // without FRONT, it may lose its beginning too
		a.cost(&c, spans{a.Range}.with(a.found.first, first-1))
		c.only("saved", first-1, "the program no longer needs the records up to LSN %d", first-1)
	}
	if kind.HasState(a.newestMeta()) {
		c.only("unreferenced", a.Range.First, "no other program has stored an LSN of %d or more. The machine's own snapshot fits", a.Range.First)
	} else {
		c.only("unreferenced", a.Range.First, "no snapshot, replica or consumer has an LSN of %d or more", a.Range.First)
	}
	if a.renumber().Refusal == nil {
		c.warn("later", "If the later records do not depend on the lost ones, look at the last choice. It keeps them too.")
	}
	if a.outlook == MayStart {
		c.only("refused", 0, "the program refuses to start as it is")
	}
	c.unlisted = a.outlook == Starts && a.Kind.OnDamage == kind.Replays && a.sectors == nil
	a.warnOfEnd(&c, "reuse", "New records get the LSNs of the lost ones. If an archive has those, its archiver stops until it gets a new timeline.")
	return c
}

// dropAll is endBefore, and then drops the other records too.
func (a advisor) dropAll() Choice {
	last := a.Range.Last
	c := a.losing(DropAll, spans{a.Range}, fmt.Sprintf("Drop all records, and go on with LSN %d.", last+1))
	a.cost(&c, spans{a.Range}.with(a.found.first, last))
	c.only("saved", last, "the program has saved all up to LSN %d in a snapshot or a store", last)
	c.First = last + 1
	c.unlisted = !a.Kind.Renumbers
	switch c.Refusal = a.refusal(a.ended.Report.First, a.ended.Report.Last); {
	case c.Refusal != nil:
	case last == recovery.Unknown:
		c.Refusal = errors.New("nothing says which LSN was the last one")
	case a.refusal(last+1, last) != nil:
		c.Refusal = fmt.Errorf("that would delete records that %s needs", a.Kind.Name)
	}
	a.warnOfEnd(&c, "backup", "Back up to a new directory afterwards. The next run would drop all records of the old backup too.")
	return c
}

func (a advisor) warnOfEnd(c *Choice, id, text string) {
	about := words.For(a.Kind)
	c.warn(id, text)
	c.warn("more", about.Loses)
	if a.endLosesMeta() {
		c.warn("meta", about.LostMeta)
	}
	c.warn("consent", about.Consent)
}

// lostChanges lets a set open without the changes of which it has no copy.
func (a advisor) lostChanges() Choice {
	c := a.consenting(Consent{Step: LostChanges}, "Let the set go on without "+words.Count(a.set.stats.LostChanges, "change")+" that it has lost.")
	c.rank = rankOfLostChanges
	switch {
	case !a.set.accepts:
		c.Refusal = errNoHelp
	case a.set.hidden:
		c.Refusal = errors.New("the damage hides records that are whole, and -rebuild gets them back")
	}
	a.costOfStreams(&c)
	c.warn("more", words.For(kind.Set).Loses)
	c.warn("consent", words.For(kind.Set).Consent)
	return c
}

// endMachine ends the stream of a machine before its damage.
func (a advisor) endMachine(m stoppedMachine) Choice {
	lost := spans{m.lost}
	c := a.consenting(Consent{Step: ReuseLSNs, Loss: lost.flag(), Stream: m.lost.Stream},
		fmt.Sprintf("Take the state machine on stream %q back to its state before the damage.", m.lost.Stream))
	c.Keeps = "its earlier records, and all other streams"
	c.Loses = lost.String()
	c.Lost = slices.Clone(lost)
	c.rank = lost.count()
	c.Refusal = cmp.Or(a.set.refusal, m.refusal)
	if m.hasStore {
		c.only("refused", 0, "the machine refuses to start as it is")
	}
	return c
}
