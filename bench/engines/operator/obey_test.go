package operator

import (
	"fmt"
	"slices"
	"strings"
)

// maxRemedies is the most remedies that the operator tries one after the other.
const maxRemedies = 3

// A course is a sequence of commands after an incident.
type course struct {
	outputs  []output
	files    tree // after the last command
	remedies int
	lossless bool // the last remedy was said to lose nothing

	// The outputs before this one are those that the operator has read before the last change to the owner's files.
	warnedBy int
}

func (c course) String() string {
	var b strings.Builder
	for _, out := range c.outputs {
		b.WriteString(out.String())
	}
	return b.String()
}

func (c course) then(out output) course {
	c.outputs = append(slices.Clip(c.outputs), out)
	c.files = out.files
	return c
}

// warnings returns what walctl has said in time, without the lines that only describe a damage.
func (c course) warnings() string {
	return finding.ReplaceAllString(course{outputs: c.outputs[:c.warnedBy]}.String(), "")
}

func (c course) last() output { return c.outputs[len(c.outputs)-1] }

// An operator deals with one incident.
type operator struct {
	*rig
	*judge

	todo  []step
	tried map[string]bool // each command, with the files that it has run on

	remedies, succeeded int // the printed commands that are meant to change the log, and those that have exited with 0
}

// A step is a command that the operator may run after a course.
type step struct {
	after course
	command
}

// obey runs verify and repair, and then each command that walctl prints. The shortest courses come first, since
// they have the fewest warnings.
func (o *operator) obey(damaged tree) {
	c := o.run(course{files: damaged}, o.typed("verify", o.log)...)
	o.start(c)
	o.offer(c, 0)
	o.todo = append(o.todo, step{c, command{args: o.typed("repair", o.log)}})
	if o.sector != nil {
		o.todo = append(o.todo, step{c, command{args: o.typed("repair", "-from", copyDir, o.log)}})
	}
	for len(o.todo) > 0 {
		s := o.todo[0]
		o.todo = o.todo[1:]
		id := fmt.Sprint(s.after.files.data().hash(), s.args)
		if !o.tried[id] {
			o.tried[id] = true
			o.take(s)
		}
	}
	o.end(c)
	if o.sector != nil {
		o.badSector(c)
	}
}

func (o *operator) run(c course, args ...string) course {
	before := c.files
	c = c.then(o.walctl(before, args...))
	o.printed(c, before)
	return c
}

// offer notes the commands in the outputs from that one on.
func (o *operator) offer(c course, from int) {
	for _, out := range c.outputs[from:] {
		for _, line := range linesFor(out.text, o.truth.saved) {
			for _, cmd := range commandsIn(line) {
				isVerify := slices.Equal(cmd.args, o.typed("verify", o.log)) || slices.Equal(cmd.args, o.typed("verify", newDir))
				isConsent := cmd.args[0] == "accept"                     // the judge gives it
				if !isVerify && !isConsent && c.remedies < maxRemedies { // verify follows each change anyway
					o.todo = append(o.todo, step{c, cmd})
				}
			}
		}
	}
}

// take runs a command, and has the result judged.
func (o *operator) take(s step) {
	c := s.after
	from := len(c.outputs)
	c.files = c.files.without(outFile).without(newDir)
	if s.args[0] == "import" {
		c = o.run(c, "recover", o.log, outFile)
	}
	before := c.files
	warnedBy := len(c.outputs)
	c = o.run(c, s.args...)
	exit := c.last().exit
	if exit == 0 && c.files.has(newDir+"/") {
		c.files = o.moveNew(c)
		warnedBy++ // an import changes nothing until then
		if verifyNew.MatchString(c.String()) {
			warnedBy++ // the verify below stands for that one
		}
	}

	isRemedy := slices.Contains(changesLog, s.args[0])
	changed := c.files.data().hash() != before.data().hash()
	if isRemedy {
		o.remedies++
	}
	if isRemedy && exit == 0 {
		o.succeeded++
	}
	if c.remedies == 0 {
		c.warnedBy = len(c.outputs)
	}
	if changed {
		c.remedies++
		c.warnedBy = warnedBy
		c.lossless = s.lossless
		c.files = c.files.without(outFile)
	}
	if changed || isRemedy && exit == 0 {
		c = o.run(c, o.typed("verify", o.log)...)
		o.result(c, exit)
	}
	o.offer(c, from)
}

// moveNew puts the imported log in the place of the damaged one.
func (o *operator) moveNew(c course) tree {
	files := c.files.plus(c.files, newDir, o.log).without(newDir)
	for _, name := range c.files.in(o.log) {
		if isSnapshot(name) && copySnapshots.MatchString(c.String()) {
			files[name] = c.files[name]
		}
	}
	return files
}
