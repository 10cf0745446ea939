package operator

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/format/kind"
	"github.com/tidemark/tidemark/wal"
)

// A rule is a promise of walctl.
type rule string

const (
	noWrongRecord   rule = "a: no wrong record, panic or hang"
	readersRead     rule = "a: verify changes nothing"
	commandsParse   rule = "b: walctl carries out each choice that it lists"
	remedyOpens     rule = "b: after a remedy, the owner opens, or wants what the choice has named"
	oldFilesStay    rule = "b: a choice keeps the old files"
	lossIsSaid      rule = "c: the result lacks only what walctl has said"
	nothingIsLost   rule = "c: if walctl says that nothing is lost, nothing is"
	notBelowStart   rule = "d: no remedy loses a record that a plain start would have delivered, unless the start is listed before it"
	renumberLast    rule = "d: renumbering comes last"
	voteIsWarned    rule = "e: walctl warns before it takes back a vote"
	metaIsWarned    rule = "e: walctl warns before it takes back a meta"
	nameIsWarned    rule = "e: walctl warns before a stream loses its name"
	neverBlank      rule = "e: a machine never starts blank"
	soundOpens      rule = "f: verify calls no directory sound that its owner refuses or finds damaged"
	verifyKnows     rule = "f: verify says whether the owner opens"
	repairAgrees    rule = "f: the exit code and the last line of repair are those of a fresh verify"
	wholeIsSound    rule = "f: an undamaged log and a whole backup are sound"
	someChoiceHelps rule = "g: some choice starts the owner"
	rangesAreReal   rule = "g: no range begins with 0"
)

// provable returns the truth without the loss that no remaining file proves. That loss is what a plain start lacks, so
// no advice has led to it. The manual lists these cases.
func (i incident) provable(r *rig) state {
	truth := i.truth
	if i.parts != nil {
		return i.provableOfPair(r)
	}
	plain := r.open(i.damaged, start{})
	if plain.refusal != nil || r.walctl(i.damaged, r.typed("verify", i.log)...).exit == exitCorrupt {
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

// provableOfPair leaves out what one of the damages hides by itself.
func (i incident) provableOfPair(r *rig) state {
	if i.parts[0].hidesEnd(i.parts[1]) || i.parts[1].hidesEnd(i.parts[0]) {
		return newState()
	}
	want, other := i.parts[0].provable(r), i.parts[1].provable(r)
	want.records = maps.Clone(want.records)
	want.metas = maps.Clone(want.metas)
	maps.DeleteFunc(want.records, func(r record, _ wal.LSN) bool { return other.records[r] == 0 })
	for stream, version := range want.metas {
		want.metas[stream] = min(version, other.metas[stream])
	}
	return want
}

// hidesEnd reports whether i takes FRONT, and other an end of the log. Only FRONT says where a log begins, and where a closed one has ended.
func (i incident) hidesEnd(other incident) bool {
	isOuter := other.path == i.files.segments(i.log)[0] || other.path >= newestSegment(i.files, i.log)
	return path.Base(i.path) == "FRONT" && other.damage.shortens && isSegment(other.path) && isOuter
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
	if out.exit < 0 || out.garbled != nil || strings.Contains(out.errors, "goroutine ") {
		j.broken(noWrongRecord, c, "walctl has crashed, hangs, or prints no JSON: %v", out.garbled)
	}
	if out.args[0] == "verify" && out.files.data().hash() != before.data().hash() {
		j.broken(readersRead, c, "the last command has changed the owner's files")
	}
	for at, ch := range out.choices {
		if slices.ContainsFunc(ch.Lost, func(s span) bool { return s.First == 0 }) {
			j.broken(rangesAreReal, c, "in the choice %s", ch.Step)
		}
		if ch.Step == "renumber" && at < len(out.choices)-1 {
			j.broken(renumberLast, c, "it is choice %d", at+1)
		}
	}
}

// start judges a plain start after the first verify.
func (j *judge) start(c course) {
	j.plain = j.reader.open(c.files, start{})
	j.want = j.provable(j.reader)
	j.opens = j.plain.refusal == nil
	j.safe(c, j.plain)
	if c.last().exit == 0 {
		j.losses(c, j.plain)
	}
}

// started judges the choice to start the program as it is.
func (j *judge) started(c course) {
	if len(c.files.badSectors()) == 0 { // beside a bad sector, a start gives up nothing
		j.losses(c, j.reader.open(c.files, start{renumbered: c.took("renumber")}))
	}
}

// obeyed judges the command of s, with which c ends.
func (j *judge) obeyed(s step, c course) {
	out := c.last()
	isDone := out.taken != nil || s.Step == "replace" && out.exit == 0
	if s.isLossless() {
		return
	}
	if !isDone {
		j.broken(commandsParse, c, "the last command has not taken the choice %s", s.Step)
	}
	kept := slices.Collect(maps.Values(out.files))
	for _, name := range s.after.files.segments(j.log) {
		if isDone && !out.repaired && !slices.Contains(kept, s.after.files[name]) {
			j.broken(oldFilesStay, c, "%s is gone", name)
		}
	}
}

// agrees compares the output of a command with that of the verify at the end of c.
func (j *judge) agrees(c course, out output) {
	fresh := c.last()
	isAlike := out.exit == fresh.exit && out.verdict == fresh.verdict && (out.isLast || fresh.verdict == verdict{})
	if out.args[0] == "repair" && !isAlike {
		j.broken(repairAgrees, c, "repair exits with %d, and verify with %d", out.exit, fresh.exit)
	}
}

// result judges a course that has changed the files, and ends with a verify. It reports whether the owner opens.
func (j *judge) result(c course) bool {
	last := c.taken[len(c.taken)-1]
	begin := start{renumbered: c.took("renumber")}
	got := j.reader.open(c.files, begin)
	if c.warns("more") && j.row == "journal" && errors.Is(got.refusal, wal.ErrCorrupt) && strings.Contains(got.refusal.Error(), "/"+journaled+"/") {
		return false // the choice has said to verify each log beside the journal
	}
	if got.refusal != nil && j.consent != "" && (c.warns("consent", "more") || c.files.has(j.log+"/.giving-up")) {
		j.safe(course{outputs: c.outputs[:len(c.outputs)-1]}, got)
		got = j.openWithConsent(c.files, begin)
		if got.refusal != nil || c.last().exit == 0 && got.damage != nil {
			j.safe(c, got)
		}
	} else {
		j.safe(c, got)
	}
	j.opens = j.opens || got.refusal == nil
	if last.Step != "replace" {
		j.outcomes = append(j.outcomes, outcome{got, c})
		j.notBelowStart(c, got)
	}
	waitsForName := errors.Is(got.refusal, errNameless) && c.warns("names", "stopped")
	waitsForMore := c.warns("stopped", "changes") && c.last().exit == exitCorrupt
	if got.refusal != nil && !last.isLossless() && !waitsForName && !waitsForMore {
		j.broken(remedyOpens, c, "the owner %v", got)
	}
	if !last.isLossless() || c.last().exit == 0 {
		j.losses(c, got)
	}
	return got.refusal == nil
}

func (j *judge) notBelowStart(c course, got state) {
	lacks := got.lacks(j.plain, j.truth)
	isStart := func(ch choice) bool { return ch.Step == "start" }
	for _, out := range c.outputs {
		taken := slices.IndexFunc(out.choices, func(ch choice) bool { return ch.Step == c.taken[len(c.taken)-1].Step })
		if j.kind().OnDamage != kind.Passes && slices.ContainsFunc(out.choices[:taken+1], isStart) {
			return
		}
	}
	opensAnyway := j.parts == nil || j.reader.open(j.damaged.healed(), start{}).refusal == nil // beside a sector, Open checks less
	if lacks != nil && j.plain.refusal == nil && opensAnyway {
		j.broken(notBelowStart, c, "a plain start delivers %s. After the remedy, the owner %v", spans(lacks), got)
	}
}

func (j *judge) openWithConsent(files tree, s start) state {
	if j.consent == acceptRestored {
		files = j.reader.walctl(files, "accept", j.log).files
	}
	s.consents = true
	return j.reader.open(files, s)
}

// safe judges what holds for any directory.
func (j *judge) safe(c course, got state) {
	if got.wrong != nil {
		j.broken(noWrongRecord, c, "%v", got.wrong)
	}
	if got.blank {
		j.broken(neverBlank, c, "the machine opens without any record")
	}
	out := c.last()
	if out.args[0] != "verify" || j.encrypted && !slices.Contains(out.args, "-keys") && j.kind().HasStreams {
		return
	}
	if out.exit == 0 && (got.refusal != nil || got.damage != nil) {
		j.broken(soundOpens, c, "the owner %v", got)
	}
	if starts := out.verdict.Starts; starts == "yes" && got.refusal != nil || starts == "no" && got.refusal == nil {
		j.broken(verifyKnows, c, "the owner %v", got)
	}
}

// losses judges the state after a course that walctl has advised.
func (j *judge) losses(c course, got state) {
	if (got.nameless != nil || errors.Is(got.refusal, errNameless)) && !c.warns("names", "stopped") {
		j.broken(nameIsWarned, c, "a stream is now called %s/N", lostAndFound)
	}
	if got.refusal != nil {
		return
	}
	for _, stream := range sortedKeys(j.want.metas) {
		has, had := got.metas[stream], j.want.metas[stream]
		isWarned := c.warns("meta") || c.warns("more") && j.streams != nil || c.took("replace")
		switch {
		case has >= had || isWarned:
		case j.votes:
			j.broken(voteIsWarned, c, "node %q has voted in term %d, and remembers term %d", stream, had, has)
		default:
			j.broken(metaIsWarned, c, "the meta of %q had version %d, and has %d", stream, had, has)
		}
	}
	lacks := got.lacks(j.want, j.truth)
	if lacks != nil && !slices.ContainsFunc(c.taken, func(ch choice) bool { return !ch.isLossless() }) {
		j.broken(nothingIsLost, c, "the owner lacks %s", spans(lacks))
	}
	unsaid := slices.DeleteFunc(lacks, func(r record) bool { return j.isSaid(c, r, slices.Contains(got.nameless, r.stream)) })
	if len(unsaid) > 0 {
		j.broken(lossIsSaid, c, "the owner lacks %s, from LSN %d on", spans(unsaid), j.truth.records[unsaid[0]])
	}
}

// isSaid reports whether a choice of the course has said that the record is lost.
func (j *judge) isSaid(c course, r record, isNameless bool) bool {
	isAbout := func(s span) bool {
		return s.Stream == r.stream || isNameless && strings.HasPrefix(s.Stream, lostAndFound)
	}
	hasIt := func(s span) bool { return isAbout(s) && s.has(j.truth.records[r]) }
	for _, ch := range c.taken {
		switch {
		case ch.Step == "replace" && r.n > (rounds-1)*perRound, slices.ContainsFunc(ch.Lost, hasIt):
			return true
		case j.kind().HasStreams && slices.ContainsFunc(ch.Kept, isAbout) && !slices.ContainsFunc(ch.Kept, hasIt):
			return true
		case j.row == "journal" && ch.warns("more"): // nothing can tell which records of other logs it had
			return true
		}
	}
	// What the streams have lost in a rebuilt set shows only afterwards.
	return j.kind().HasStreams && c.took("rebuild") && slices.ContainsFunc(c.last().missing, hasIt)
}

// end judges all courses together. c is the first one.
func (j *judge) end(c course) {
	if !j.opens {
		c.outputs = j.heard
		j.broken(someChoiceHelps, c, "none does, and the owner %v", j.plain)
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
