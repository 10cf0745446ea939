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
	outputs []output
	files   tree     // after the last command
	taken   []choice // those that have changed the files, and last any start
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
	c.files = out.files.withoutAside()
	return c
}

func (c course) taking(ch choice) course {
	c.taken = append(slices.Clip(c.taken), ch)
	return c
}

func (c course) last() output { return c.outputs[len(c.outputs)-1] }

// warns reports whether a choice that was taken has had one of these dangers.
func (c course) warns(ids ...string) bool {
	return slices.ContainsFunc(c.taken, func(ch choice) bool { return ch.warns(ids...) })
}

func (c course) took(step string) bool {
	return slices.ContainsFunc(c.taken, func(ch choice) bool { return ch.Step == step })
}

// An operator deals with one incident.
type operator struct {
	*rig
	*judge

	todo  []step
	tried map[string]bool // each choice, with the files that it was taken for

	remedies []step // those that have changed the files
}

// A step is a choice that the operator may take after a course.
type step struct {
	after course
	choice
}

// obey runs verify and repair, and then takes each choice that walctl lists, the shortest courses first.
func (o *operator) obey(damaged tree) {
	c := o.run(course{files: damaged}, o.typed("verify", o.log)...)
	o.start(c)
	o.offer(c, c.last())
	unasked := [][]string{o.typed("repair", o.log)}
	if o.sector != nil {
		unasked = append(unasked, o.typed("repair", "-from", copyDir, o.log))
	}
	for _, args := range unasked {
		o.todo = append(o.todo, step{c, choice{Step: "repair", Command: append([]string{"walctl"}, args...)}})
	}
	for len(o.todo) > 0 {
		s := o.todo[0]
		o.todo = o.todo[1:]
		o.take(s)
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

// offer notes the choices in out whose conditions hold.
func (o *operator) offer(c course, out output) {
	for _, ch := range out.choices {
		fails := func(condition caveat) bool { return !o.holds(c, condition) }
		if len(c.taken) < maxRemedies && !slices.ContainsFunc(ch.If, fails) {
			o.todo = append(o.todo, step{c, ch})
		}
	}
}

// holds reports whether a condition is true of the owner. The programs without a store do not mind a stated loss.
func (o *operator) holds(c course, condition caveat) bool {
	switch hasStore := o.truth.saved != 0; condition.ID {
	case "copy", "keys", "unread":
		return true
	case "peers", "no-meta":
		return false
	case "saved":
		return !hasStore || condition.LSN <= o.truth.saved
	case "unreferenced":
		return condition.LSN > o.truth.saved
	case "no-adapter":
		return o.row == "plain"
	case "starts":
		return o.open(c.files, start{}).refusal == nil
	case "refused":
		return o.open(c.files, start{}).refusal != nil
	}
	o.broken(commandsParse, c, "the operator does not know the condition %q", condition.ID)
	return false
}

// take takes a choice, and has the result judged.
func (o *operator) take(s step) {
	if s.Command == nil {
		o.started(s.after.taking(s.choice))
		return
	}
	id := fmt.Sprint(s.after.files.data().hash(), s.args())
	if s.Step == "replace" { // its result hardly depends on the files
		id = s.Step
	}
	if o.tried[id] {
		return
	}
	o.tried[id] = true
	c := o.run(s.after, s.args()...)
	out := c.last()
	changed := c.files.data().hash() != s.after.files.data().hash()
	if changed {
		o.remedies = append(o.remedies, s)
		c = c.taking(s.choice)
	}
	if s.Step == "replace" {
		c.files = o.restoreOthers(c.files)
	}
	o.obeyed(s, c)
	c = o.run(c, verifyAfter(out.args, o.log)...)
	o.agrees(c, out)
	if changed && o.result(c) && !s.isLossless() {
		return
	}
	o.offer(c, out)
}

// verifyAfter returns the verify that has the same keys as a command.
func verifyAfter(args []string, log string) []string {
	if slices.Contains(args, "-keys") {
		return []string{"verify", "-keys", keyFile, log}
	}
	return []string{"verify", log}
}

// restoreOthers gives the program its other files from the time of the backup, as the choice says.
func (o *operator) restoreOthers(files tree) tree {
	if o.log == dataDir {
		return files
	}
	return files.plus(o.older[len(o.older)-1], dataDir, dataDir).plus(files, o.log, o.log)
}
