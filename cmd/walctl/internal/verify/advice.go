package verify

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// This file lists the choices for a log, and has those for which repair gives up nothing. giveup.go has the others.

// These choices come last, since nothing says how much they cost.
const (
	rankOfReplace uint64 = math.MaxUint64 - 2 + iota
	rankOfLostChanges
	rankOfRenumber
)

// FirstChoices returns the choices before a repair. None loses anything, since the repair may make each loss smaller.
func (v *Result) FirstChoices() []Choice {
	verdict, _ := v.Verdict()
	switch {
	case v.unfinished != nil:
		return v.finishOrUndo()
	case verdict == Sound, verdict == Torn, v.Plan == nil && v.sectors == nil, v.endsTooEarly():
		return nil
	}
	repair := Choice{Step: Repair, Does: "Stop the program, and make the repairs that lose nothing. If damage stays, repair lists your other choices.",
		Loses: "nothing", Command: v.log.Command("repair")}
	return Offered([]Choice{repair, v.fromCopy(), v.askServer()})
}

func (v *Result) finishOrUndo() []Choice {
	mark := v.unfinished.Mark
	finish := Choice{Step: Finish, Does: "Run the command again that has not finished. It needs the same input.", Command: mark.Command, In: mark.In}
	undo := Choice{Step: Undo, Does: "Give that command up, and get the log back as it was before.", Loses: "nothing",
		Command: v.log.Command("repair", "-undo"), unlisted: !mark.Replaces}
	if mark.Outside {
		undo.warn("files", "The command may have replaced the FILE of -snapshot. If there is a FILE.replaced-N, put the one from before the command back.")
	}
	return Offered([]Choice{finish, undo})
}

// Choices returns all that could be done after a repair, the safest first. sectors describes the bad sectors that the repair
// has left, and may be nil. from is the copy that has filled a part of them, or "".
func (v *Result) Choices(ctx context.Context, sectors *Unreadable, from string) ([]Choice, error) {
	first := v.FirstChoices()
	if v.unfinished != nil || first == nil && sectors == nil {
		return first, nil
	}
	a := advisor{Loss: v.loss, log: v.log, set: v.Set, outlook: v.outlook}
	switch {
	case sectors != nil:
		a.Loss = &sectors.Loss
		a.sectors = sectors
		a.set = sectors.set
		a.from = from
	case v.hidesRecords:
		return v.choicesWithoutFront(ctx)
	}
	fromCopy, replace := v.fromCopy(), v.replace()
	if from != "" {
		fromCopy.Does = "Try another backup. " + from + " has not repaired this."
		if plan, err := recovery.Examine(recovery.Config{FS: v.log.FS, Dir: from, Live: true}); err == nil && plan.Refusal() == nil {
			replace.Keeps += ": in " + from + ", " + words.Span(plan.Report.First, plan.Report.Last)
		}
	}
	all := append([]Choice{fromCopy, v.askServer()}, v.withoutRepair(a)...)
	if a.Loss != nil {
		all = append(all, a.gaps())
	}
	all = append(all, v.start(a))
	all = append(all, a.giveUps()...)
	if verdict, _ := v.Verdict(); verdict == Corrupt || verdict == Unknown {
		all = append(all, replace)
	}
	return v.order(all), nil
}

// order sorts the choices, and keeps those off the list that nobody should take.
func (v *Result) order(all []Choice) []Choice {
	slices.SortStableFunc(all, func(a, b Choice) int { return cmp.Compare(a.rank, b.rank) })
	isFree := func(c Choice) bool {
		return c.Consent.Step != "" && c.rank == 0 && c.If == nil && c.Lost == nil && !v.kind.HasStreams // a set's loss shows later
	}
	hasFree := slices.ContainsFunc(Offered(all), isFree)
	ofServer := kind.ServerOf(v.log.FS, v.log.Path) != ""
	for i, c := range all {
		all[i].unlisted = c.unlisted || hasFree && !isFree(c) && (c.rank > 0 || c.Consent.Step != "") || ofServer && c.Step != From && c.Step != AskServer
	}
	return all
}

var errNoHelp = errors.New("that would not help this log")

// fromCopy offers a repair from a copy. Only FRONT says which copy fits.
func (v *Result) fromCopy() Choice {
	c := Choice{Step: From, Does: "Take the damaged bytes from a backup. That changes nothing else.",
		Keeps: "all records, also those that are newer than the backup", Loses: "nothing", Command: v.log.Command("repair", "-from", "COPY")}
	c.only("copy", 0, "you have a backup, or another copy of this log. Put its directory in the place of COPY")
	if v.kind.OnDamage == kind.Passes {
		c.warn("passed", "A consumer that has already passed the damaged items does not get them.")
	}
	_, _, frontErr := v.log.ReadFront()
	if frontErr != nil || !v.IsDamaged() && (v.hidesRecords || v.Plan.Report.Tail != recovery.TailAmbiguous) {
		c.Refusal = errNoHelp
	}
	return c
}

// askServer is the only other choice for a log of a Tidemark server.
func (v *Result) askServer() Choice {
	root := kind.ServerOf(v.log.FS, v.log.Path)
	return Choice{Step: AskServer, Does: "Ask the server what is lost, and what to do. This log is a part of it, and fits only its other files.",
		Command: []string{"tidemark", "verify", root}, unlisted: root == ""}
}

// withoutRepair returns the choices that lead elsewhere.
func (v *Result) withoutRepair(a advisor) (choices []Choice) {
	if a.Loss != nil && (a.needsKeys() || a.isOwnerHidden() && !v.log.Keys.HasKeys()) {
		c := Choice{Step: Keys, Does: "Pass the keys. Without them, walctl cannot see whose records these are, and what they need.",
			Loses: "nothing", Command: v.log.Command("repair", "-keys", "FILE")}
		c.only("keys", 0, "you have the program's key file. Put its path in the place of FILE")
		choices = append(choices, c)
	}
	if verdict, _ := v.Verdict(); v.kind.OnCopy == kind.Stops && verdict != Ambiguous && verdict != Degraded {
		c := Choice{Step: Rejoin, Does: "Let the node join its raft group again as a new node, with an empty directory.", Loses: "nothing"}
		c.only("peers", 0, "a majority of the group runs without this node")
		choices = append(choices, c)
	}
	return choices
}

// start is the choice to change nothing.
func (v *Result) start(a advisor) Choice {
	c := Choice{Step: Start, Does: "Start the program as it is."}
	if v.outlook == Refuses {
		c.Refusal = errNoHelp
		return c
	}
	if v.outlook == MayStart {
		c.Does = "Try to start the program as it is. It refuses if it needs the damaged records, and then changes nothing."
	}
	switch {
	case v.sectors != nil:
		c.Loses = "nothing for good, but the program cannot read what the bad sectors hide"
		if v.kind.OnDamage == kind.Opens {
			c.only("unread", 0, notNeeded)
		}
	case a.set != nil:
		a.costOfStreams(&c)
		if a.set.hidden {
			c.rank = 1
		}
	case a.Loss != nil:
		a.costOfStart(&c)
		c.unlisted = a.Kind.HasStreams // without the keys, nothing says what that costs
	case v.Plan != nil && v.Plan.Report.Tail == recovery.TailAmbiguous:
		c.Does += " It cuts off the end of the log."
		c.only("unread", 0, "you know of no acknowledged record after LSN %d. After a power loss there is most often none", v.Plan.Report.Last)
		c.Lost = spans{}.with(v.Plan.Report.Last+1, recovery.Unknown)
		c.Loses = spans(c.Lost).String() + ", if there were any"
	default:
		c.Loses = "nothing more"
	}
	if v.IsDamaged() {
		c.warn("stays", "verify reports the damage, and a new backup fails, until the program has truncated or consumed all records of that segment.")
	}
	return c
}

// replace is the choice to go back to a backup.
func (v *Result) replace() Choice {
	command := []string{"walctl", "restore", "-replace", "--", "COPY", v.log.Path}
	if !slices.Contains(v.log.Command(), "--") {
		command = slices.Delete(command, 3, 4)
	}
	c := Choice{Step: Replace, Does: "Put a whole backup, or an archive, in the place of the log.", Keeps: "what the copy has",
		Loses: "all that is newer than the copy", Command: command, rank: rankOfReplace}
	c.only("copy", 0, "you have a backup or an archive. Put its directory or URL in the place of COPY")
	about := words.For(v.kind)
	if v.kind.OnCopy == kind.GoesBack {
		c.warn("reuse", "New records get the LSNs of the lost ones.")
	}
	c.warn("files", about.Restore)
	if v.kind.Dependents != nil {
		c.warn("more", about.Loses)
	}
	if v.kind != kind.Plain {
		c.warn("meta", about.LostMeta)
	}
	c.warn("consent", about.Consent)
	return c
}

// choicesWithoutFront is Choices for a log that has the FRONT of a backup.
func (v *Result) choicesWithoutFront(ctx context.Context) ([]Choice, error) {
	log := v.log
	log.Dir = log.Without(segment.FrontName)
	loss, err := findLoss(ctx, log, log.Config())
	if err != nil {
		return nil, err
	}
	a := advisor{Loss: &loss, log: v.log, outlook: Refuses}
	start := Choice{Step: Start, Does: "Start the program as it is. It goes on from the end of the backup, and sets the newer records aside.", rank: rankOfReplace}
	start.Lost = spans{}.with(v.Plan.Next, recovery.Unknown)
	start.Loses = spans(start.Lost).String()
	start.warn("copy", "If this is a copy of a backup, its FRONT may be out of date: copy the backup again.")
	return v.order([]Choice{a.rebuild(), a.keepLater(), start}), nil
}

// HidesRecords reports whether FRONT is that of a backup, and may hide the only copy of newer records.
func (v *Result) HidesRecords() bool { return v.hidesRecords }

// Kind returns the kind of the log.
func (v *Result) Kind() *kind.Kind { return v.kind }
