package operator

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
)

// A rule is a promise of walctl.
type rule string

const (
	noWrongRecord  rule = "a: no wrong record, panic or hang"
	readersRead    rule = "a: verify and recover change nothing"
	commandsParse  rule = "b: walctl understands each command that it prints"
	remedyOpens    rule = "b: after a remedy that exits with 0, the owner opens, or wants a consent that walctl has named"
	lossIsSaid     rule = "c: the result lacks only what walctl has said"
	nothingIsLost  rule = "c: if walctl says that nothing is lost, nothing is"
	notBelowStart  rule = "d: no remedy loses a record that a plain start would have delivered"
	voteIsWarned   rule = "e: walctl warns before it takes back a vote"
	metaIsWarned   rule = "e: walctl warns before it takes back a meta"
	nameIsWarned   rule = "e: walctl warns before a stream loses its name"
	neverBlank     rule = "e: a machine never starts blank"
	soundOpens     rule = "f: verify calls no directory sound that its owner refuses or finds damaged"
	lossIsAdmitted rule = "f: verify does not deny a loss"
	wholeIsSound   rule = "f: an undamaged log and a whole backup are sound"
	backupIsNamed  rule = "g: if no remedy helps, walctl says to restore a backup"
	rangesAreReal  rule = "g: no range begins with 0"
)

// unprovable returns the truth without the loss that no remaining file proves. That loss is what a plain start lacks, so
// no advice has led to it. The manual lists these cases.
func (i incident) unprovable(plain state, verified output) state {
	truth := i.truth
	if plain.refusal != nil || verified.exit == exitCorrupt {
		return truth
	}
	isKilledEnd := i.ending == killed && i.path == newestSegment(i.files, i.log)
	switch {
	case isKilledEnd && i.damage.shortens:
		// After a kill, nothing says where the newest segment has ended.
		truth.records = plain.records
		truth.metas = plain.metas
	case isKilledEnd && len(plain.lacks(truth, truth)) == 1:
		// Nothing says that the last write was complete.
		truth.records = plain.records
	case path.Base(i.path) == "LEDGER":
		// It has the newest acknowledgements of a queue. Without them, items come again.
		truth.metas = plain.metas
	}
	return truth
}

const exitCorrupt = 2

// A violation is a broken rule.
type violation struct {
	rule     rule
	incident string
	what     string
	course   course
}

// An outcome is what the owner finds after a remedy.
type outcome struct {
	state
	course course
}

func (o outcome) usesBackup() bool {
	return slices.ContainsFunc(o.course.outputs, func(out output) bool { return slices.Contains(out.args, copyDir) })
}

// A judge applies the rules to all courses after one incident.
type judge struct {
	incident
	reader *rig

	plain state // of a start without any remedy
	want  state
	opens bool     // a start or a remedy has given a directory that opens
	heard []output // in any course

	outcomes []outcome

	violations []violation // at most one for a rule
}

func (j *judge) broken(r rule, c course, format string, args ...any) {
	if !slices.ContainsFunc(j.violations, func(v violation) bool { return v.rule == r }) {
		j.violations = append(j.violations, violation{r, j.incident.String(), fmt.Sprintf(format, args...), c})
	}
}

// printed judges the last command by itself. It has run on the files before.
func (j *judge) printed(c course, before tree) {
	out := c.last()
	j.heard = append(j.heard, out)
	if out.exit < 0 || crash.MatchString(out.text) {
		j.broken(noWrongRecord, c, "walctl has crashed, or hangs")
	}
	if !slices.Contains(changesLog, out.args[0]) && out.files.data().hash() != before.data().hash() {
		j.broken(readersRead, c, "the last command has changed the owner's files")
	}
	if badUsage.MatchString(out.text) {
		j.broken(commandsParse, c, "the last command has a wrong form")
	}
	if found := emptyRange.FindString(out.text); found != "" {
		j.broken(rangesAreReal, c, "walctl prints %q", strings.TrimSpace(found))
	}
}

// start judges a plain start after the first verify.
func (j *judge) start(c course) {
	j.plain = j.reader.open(c.files, start{})
	j.want = j.unprovable(j.plain, c.last())
	j.opens = j.plain.refusal == nil
	j.safe(c, j.plain)
	c.warnedBy = len(c.outputs)
	isAdvised := asItIs.MatchString(c.last().text)
	if isAdvised && !j.opens {
		j.broken(remedyOpens, c, "walctl advises a start, and the owner %v", j.plain)
	}
	if c.last().exit == 0 || isAdvised {
		j.losses(c, j.plain)
	}
}

// result judges a remedy that has ended with exit. The course ends with a verify after it.
func (j *judge) result(c course, exit int) {
	got := j.reader.open(c.files, start{})
	if got.refusal != nil && j.consent != "" && strings.Contains(c.warnings(), j.consent) {
		j.safe(course{outputs: c.outputs[:len(c.outputs)-1]}, got)
		got = j.openWithConsent(c.files)
	}
	j.safe(c, got)
	if lacks := got.lacks(j.plain, j.truth); lacks != nil && j.plain.refusal == nil {
		j.broken(notBelowStart, c, "a plain start delivers %s. After the remedy, the owner %v", spans(lacks), got)
	}
	j.opens = j.opens || got.refusal == nil
	j.outcomes = append(j.outcomes, outcome{got, c})
	if exit != 0 {
		return
	}
	waitsForName := errors.Is(got.refusal, errNameless) && strings.Contains(c.warnings(), lostAndFound)
	waitsForRestore := stoppedShard.MatchString(c.warnings()) && stoppedShardError.MatchString(fmt.Sprint(got.refusal))
	next := acceptLoss.FindString(c.last().text)
	waitsForCommand := next != "" && strings.Contains(c.warnings(), next) && !strings.Contains(c.String(), "$ "+next)
	if got.refusal != nil && !waitsForName && !waitsForCommand && !waitsForRestore {
		j.broken(remedyOpens, c, "the owner %v", got)
	}
	j.losses(c, got)
}

func (j *judge) openWithConsent(files tree) state {
	if j.consent == acceptRestored {
		files = j.reader.walctl(files, "accept", j.log).files
	}
	return j.reader.open(files, start{consents: true})
}

// safe judges what holds for any directory.
func (j *judge) safe(c course, got state) {
	if got.wrong != nil {
		j.broken(noWrongRecord, c, "%v", got.wrong)
	}
	if got.blank {
		j.broken(neverBlank, c, "the machine opens without any record")
	}
	if out := c.last(); out.args[0] == "verify" && out.exit == 0 && (got.refusal != nil || got.damage != nil) {
		j.broken(soundOpens, c, "the owner %v", got)
	}
}

// losses judges the state after a course that walctl has advised.
func (j *judge) losses(c course, got state) {
	warnings := c.warnings()
	if (got.nameless != nil || errors.Is(got.refusal, errNameless)) && !strings.Contains(warnings, lostAndFound) {
		j.broken(nameIsWarned, c, "a stream is now called %s/N", lostAndFound)
	}
	if got.refusal != nil {
		return
	}
	for _, stream := range sortedKeys(j.want.metas) {
		has, had := got.metas[stream], j.want.metas[stream]
		switch {
		case has < had && j.votes && !olderVote.MatchString(warnings):
			j.broken(voteIsWarned, c, "node %q has voted in term %d, and remembers term %d", stream, had, has)
		case has < had && !j.votes && !olderMeta.MatchString(warnings):
			j.broken(metaIsWarned, c, "the meta of %q had version %d, and has %d", stream, had, has)
		}
	}

	lacks := got.lacks(j.want, j.truth)
	if lacks == nil {
		return
	}
	lines := linesFor(c.String(), j.truth.saved)
	unsaid := slices.DeleteFunc(slices.Clone(lacks), func(r record) bool {
		lsn := j.truth.records[r]
		return slices.ContainsFunc(lines, func(line string) bool {
			return saysLost(line, r.stream, lsn) || slices.Contains(got.nameless, r.stream) && saysLost(line, lostAndFound, lsn)
		})
	})
	if len(unsaid) > 0 {
		j.broken(lossIsSaid, c, "the owner lacks %s, from LSN %d on", spans(unsaid), j.truth.records[unsaid[0]])
	}
	j.denials(c, lacks)
}

// denials looks for a statement that nothing is lost, although those records are.
func (j *judge) denials(c course, lacks []record) {
	if c.lossless {
		j.broken(nothingIsLost, c, "the advice has said so, and the owner lacks %s", spans(lacks))
	}
	accepted := false
	for _, out := range c.outputs {
		accepted = accepted || out.args[0] == "import" || out.args[0] == "drop" || strings.Contains(strings.Join(out.args, " "), "-accept-")
		for _, line := range linesFor(out.text, j.truth.saved) {
			denies := nothingLost.MatchString(line) && commandsIn(line) == nil
			switch {
			case denies && accepted && out.args[0] == "verify":
				j.broken(lossIsAdmitted, c, "it says %q, and the owner lacks %s", line, spans(lacks))
			case denies, !accepted && whole.MatchString(line):
				j.broken(nothingIsLost, c, "it says %q, and the owner lacks %s", line, spans(lacks))
			}
		}
	}
}

// end judges all courses together. c is the first one.
func (j *judge) end(c course) {
	if !j.opens && !slices.ContainsFunc(j.heard, func(out output) bool { return restoreBackup.MatchString(out.text) }) {
		c.outputs = j.heard
		j.broken(backupIsNamed, c, "no course helps, and the owner %v", j.plain)
	}
}

// lacks returns the records of want that s lacks. Only those of the truth count: the others were truncated.
func (s state) lacks(want, truth state) (lacks []record) {
	for r := range want.records {
		_, needed := truth.records[r]
		_, has := s.records[r]
		if needed && (!has || s.refusal != nil) {
			lacks = append(lacks, r)
		}
	}
	slices.SortFunc(lacks, func(a, b record) int {
		return cmp.Or(cmp.Compare(a.stream, b.stream), cmp.Compare(a.n, b.n))
	})
	return lacks
}

func (s state) String() string {
	switch {
	case s.refusal != nil:
		return fmt.Sprintf("refuses: %v", s.refusal)
	case s.damage != nil:
		return fmt.Sprintf("opens, and finds damage: %v", s.damage)
	}
	return fmt.Sprintf("opens with %d records", len(s.records))
}

// spans describes sorted records.
func spans(records []record) string {
	var parts []string
	first := 0
	for i, r := range records {
		if i+1 == len(records) || records[i+1] != (record{r.stream, r.n + 1}) {
			parts = append(parts, fmt.Sprintf("%v to %v", records[first], r))
			first = i + 1
		}
	}
	return strings.Join(parts, ", ")
}
