package verify

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/cmd/walctl/internal/content"
	"github.com/tidemark/tidemark/cmd/walctl/internal/words"
	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/internal/human"
	"github.com/tidemark/tidemark/recovery"
)

// This file chooses the remedies for a damaged log. A printed command is a promise:
//
//   - The owner opens its result, or the text has named the consent that the owner wants.
//   - It loses no more than a start of the owner would.
//   - The text says what it loses, before the command.
//
// If only the owner knows whether that holds, the text names the condition. If the step changes the log itself, the
// text then only describes it, and has no command to paste.
//
// The test in bench/engines/operator runs every printed command.

// fromAdvice offers a repair from a copy. Only FRONT says which copy fits.
func fromAdvice(log content.Log, plan *recovery.Plan) []string {
	if !plan.Exists {
		return nil
	}
	return []string{"To take what is damaged from a backup or another copy: walctl repair -from COPY " + log.Operands()}
}

// serverAdvice replaces all steps that lose something, if the log is that of a Tidemark server. Otherwise it is nil.
func serverAdvice(log content.Log) []string {
	root := kind.ServerOf(log.FS, log.Path)
	if root == "" {
		return nil
	}
	return []string{"This log is a part of a Tidemark server, and fits only its other files. " +
		"To learn what is lost, and what else to do: tidemark verify " + human.ShellWord(root)}
}

// adviceBeforeRepair names no range to give up, since a repair may make it smaller.
func (l Loss) adviceBeforeRepair() []string {
	repair := "To repair what can be repaired without any loss: walctl repair " + l.log.Operands()
	if l.Kind.OnDamage == kind.Passes && l.hasFlippedBit() { // a start would repair it, and an import would lose its record
		return []string{"A bit has flipped. " + repair}
	}
	remedies, _ := l.remedies()
	return slices.Concat([]string{repair}, remedies, l.beforeDamage())
}

// hasFlippedBit reports whether a flipped bit explains some damage, in a record that the owner would repair.
func (l Loss) hasFlippedBit() bool {
	const search = 65 << 10 // bytes
	cfg := recovery.Config{FS: l.log.FS, Dir: l.log.Path}
	others, _ := recovery.FindRepairs(cfg, 0) // after an error there are none
	all, _ := recovery.FindRepairs(cfg, search)
	return len(all) > len(others)
}

// AdviceAfterRepair says what to do about the damage that a repair has left.
func (l Loss) AdviceAfterRepair() []string {
	remedies, lastResort := l.remedies()
	if lastResort == "" {
		return remedies
	}
	return slices.Concat(remedies, l.beforeDamage(), l.Consequences(), []string{lastResort})
}

// beforeDamage says what a point-in-time recovery keeps, if the owner opens that.
func (l Loss) beforeDamage() []string {
	if l.EndRefusal() != nil {
		return nil
	}
	return []string{"Before the first damage, the log has " + words.Span(l.ended.Report.First, l.ended.Report.Last)}
}

// rescueAdvice offers the steps that lose nothing.
func (l Loss) rescueAdvice() []string {
	return append(fromAdvice(l.log, l.start), "To save every record that can be read: walctl recover "+human.ShellWord(l.log.Path)+" OUT")
}

const (
	passKeysForStreams = "To see what the streams have lost, and what to do, pass -keys."
	passKeysForOwner   = "The meta is encrypted, so nothing says whose log this is. To learn what its program can do, pass -keys."
)

// remedies says how to get records back. lastResort says how to end the log before the damage, or is empty.
func (l Loss) remedies() (lines []string, lastResort string) {
	lines = l.rescueAdvice()
	switch server := serverAdvice(l.log); {
	case server != nil:
		return append(lines, server...), ""
	case l.Kind.HasStreams: // and walctl lacks the keys to them
		return append(lines, passKeysForStreams), ""
	case l.isOwnerHidden():
		lines = append(lines, passKeysForOwner)
		return lines, l.describeEnd("If that program uses no adapter")
	case l.Kind.OnDamage == kind.Passes:
		return append(lines, l.passingAdvice()...), ""
	case l.isOwnerUnknown():
		return append(lines, l.unknownOwnerAdvice()...), l.describeEnd("If the program keeps no meta")
	}
	if lossless := l.losslessAdvice(); lossless != nil {
		if !l.ended.Exists && l.ended.Next == l.found.next && l.EndRefusal() == nil {
			lastResort = "Or keep this directory, and accept that whole segments may be lost with FRONT: " + l.endCommand()
		}
		return append(lines, lossless...), lastResort
	}
	switch l.startOfOwner() {
	case starts:
		lines = append(lines, "The program also starts as it is, and then cannot read the damaged records.")
		if h := l.found.hidden; h.first != 0 {
			lines = append(lines, "The damage may also hide "+words.Span(h.first, h.last)+" from it.")
		}
		lines = append(lines, "If it needs them, and no copy has them: "+l.Kind.Restore+".")
		lines = append(lines, l.savedElsewhereAdvice()...)
		return lines, l.describeEnd("To go on without them, and without all later records")
	case mayStart:
		lines = append(lines, "Start the program first: it goes on if it has saved the damaged records elsewhere. "+
			"If it refuses: "+l.Kind.Restore+".")
		return append(lines, l.savedElsewhereAdvice()...), l.describeEnd("If it refuses, and there is no backup")
	}
	lines = append(lines, l.savedElsewhereAdvice()...)
	if err := l.EndRefusal(); err != nil {
		return append(lines, l.noRemedy(err)), ""
	}
	lines = append(lines, "A backup or an archive may have more than the log. Compare before you give up records.")
	return lines, "To end it there: " + l.endCommand()
}

func (l Loss) endCommand() string {
	flags := fmt.Sprintf("-accept-loss %s -reuse-lsns", l.Range)
	if l.from != "" {
		flags += " -from " + human.ShellWord(l.from)
	}
	return "walctl repair " + flags + " " + l.log.Operands()
}

// outlook says whether the owner starts with the damaged log.
type outlook int

const (
	refuses outlook = iota
	mayStart
	starts
)

// Opens reports whether the owner certainly starts with the damaged log.
func (l Loss) Opens() bool {
	return l.start.Refusal() == nil && (l.Kind.LivesWithGaps() || l.found.lost == 0 || l.startOfOwner() == starts)
}

func (l Loss) startOfOwner() outlook {
	policy := l.Kind.OnDamage
	oldest := l.Kind.Oldest(l.newestMeta())
	switch {
	case l.outlook != nil:
		return *l.outlook
	case policy == kind.Salvages:
		return mayStart
	case l.start.Refusal() != nil, policy == kind.Refuses:
		return refuses
	case policy == kind.Opens:
		return starts
	case oldest == 0:
		return mayStart
	case l.found.lastLost < oldest:
		return starts
	}
	return refuses
}

// losslessAdvice returns the import that gives the owner all records that it needs. It is nil if there is none.
func (l Loss) losslessAdvice() (lines []string) {
	if l.found.mayLackMeta() {
		lines = l.metaWarning()
	}
	lines = append(lines, nonEmpty(l.Kind.NewID)...)
	oldest := l.Kind.Oldest(l.newestMeta())
	switch {
	case l.AllReadable && l.importRefusal(l.ended.Front.First) == nil:
		return append(lines, "No record is missing in OUT. To make a whole log of it: walctl import OUT NEW")
	case oldest > l.found.lastLost && oldest >= l.ended.Front.First && l.importRefusal(oldest) == nil:
		return append(lines, fmt.Sprintf("Nothing is lost: the snapshot covers the damage. To make a whole log of OUT: walctl import -from %d OUT NEW", oldest))
	}
	return nil
}

// savedElsewhereAdvice is for an owner that alone knows which records it needs.
func (l Loss) savedElsewhereAdvice() []string {
	lost := l.found.lastLost
	switch {
	case lost == 0 || l.found.endUnknown:
		return nil
	case l.Kind.OnDamage == kind.Replays && l.Kind.Oldest(l.newestMeta()) == 0:
		return []string{fmt.Sprintf("If the machine's store has saved LSN %d, nothing is lost: walctl import -from %d OUT NEW", lost, lost+1)}
	case l.Kind.Renumbers && l.found.next > lost+1:
		return []string{fmt.Sprintf("If the program no longer needs the records up to LSN %d, keep the later ones: import OUT with -from %d.", lost, lost+1)}
	}
	return nil
}

// passingAdvice is for an owner that passes damage.
func (l Loss) passingAdvice() (lines []string) {
	if l.found.metaLost || l.start.Report.MetaUnknown {
		lines = l.metaWarning()
	}
	importErr := l.importRefusal(l.ended.Front.First)
	if importErr == nil {
		lines = append(lines, "To make a sound log of OUT, in which the items keep their IDs: walctl import OUT NEW")
	}
	switch err := cmp.Or(l.start.Refusal(), l.readErr); {
	case err != nil && importErr != nil:
		return append(lines, l.noRemedy(importErr))
	case err != nil:
		return append(lines, "As it is, the program does not start: "+words.Plain(err))
	}
	lines = append(lines, "The program also starts as it is. It then passes the damaged items for good, so try a repair first.")
	if l.start.Report.EndUnknown {
		lines = append(lines, fmt.Sprintf("Items after %d may be lost. Their number is unknown, and new items may get their IDs.", l.start.Report.Last))
	}
	return lines
}

func (l Loss) unknownOwnerAdvice() []string {
	lines := []string{"No meta can be read, so nothing says whose log this is. An adapter, a state machine or a set of streams " +
		"needs its meta, and no command brings that back. " + l.Kind.Restore + "."}
	if l.AllReadable {
		lines = append(lines, "If the program keeps no meta, no record is missing in OUT, and import makes a whole log of it.")
	}
	return lines
}

// noRemedy says that the owner would refuse what is left, for the reason err.
func (l Loss) noRemedy(err error) string {
	return fmt.Sprintf("No command can make %s of what is left: %s. %s.", l.Kind.Name, words.Plain(err), l.Kind.Restore)
}

// describeEnd names the flags that end the log at the damage, under a condition that only the operator can check.
func (l Loss) describeEnd(condition string) string {
	if l.EndRefusal() != nil || l.AllReadable {
		return ""
	}
	return fmt.Sprintf("%s, repeat this command with -accept-loss %s and -reuse-lsns.", condition, l.Range)
}

// Consequences says what the owner loses besides the records of the range, and what it needs then.
func (l Loss) Consequences() []string {
	if l.endLosesMeta() {
		return nonEmpty(l.Kind.Loses, l.Kind.LostMeta, l.Kind.Consent)
	}
	return nonEmpty(l.Kind.Loses, l.Kind.Consent)
}

// metaWarning is for an import that may lack the newest meta.
func (l Loss) metaWarning() []string {
	if l.Kind.LostMeta == "" {
		return nil
	}
	return nonEmpty(l.Kind.LostMeta, l.Kind.Consent)
}

func nonEmpty(lines ...string) []string {
	return slices.DeleteFunc(lines, func(line string) bool { return line == "" })
}
