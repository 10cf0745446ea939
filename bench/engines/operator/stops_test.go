package operator

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// This file stops a remedy at its calls that change something: by a kill, or by a full disk. Then it runs the same command again.
// The tests of cmd/walctl cut the power too, on a simulated disk.

// The rules for a stop.
const (
	stopIsSafe   rule = "k: after a stop, the owner has the state of before or after the remedy, or walctl names the command to run again"
	rerunIsAlike rule = "k: the same command then has the result that it has without a stop"
)

// stopAtCalls kills a remedy at every so many of its calls. At every third of these, it also fills the disk.
// It returns the number of stops.
func (o *operator) stopAtCalls(s step, first, every int) (stops int) {
	calls := strings.Count(o.stopped("count 0", s.after.files, s.args()).errors, "<call>")
	if calls == 0 { // the remedy has only made the file LOCK
		return 0
	}
	for n, call := first, first%min(every, calls); call < calls; n, call = n+1, call+every {
		o.stop(s, fmt.Sprint("kill ", call))
		stops++
		if n%3 == 0 {
			o.stop(s, fmt.Sprint("fill ", call))
			stops++
		}
	}
	return stops
}

func (o *operator) stop(s step, how string) {
	whole := o.walctl(s.after.files, s.args()...)
	after := o.stateAfter(s, whole.files)
	stopped := o.stopped(how, s.after.files, s.args())
	stopped.errors += "[" + how + "]\n"
	c := course{outputs: []output{stopped}}
	if !s.isLossless() {
		o.between(s, c, after)
	}
	again := o.stopped("", stopped.files, s.args())
	if got := o.stateAfter(s, again.files); again.exit != whole.exit || again.verdict != whole.verdict || !got.isLike(after) {
		o.broken(rerunIsAlike, c.then(again).then(whole), "the owner %v, and %v without the stop", got, after)
	}
}

// between judges the files after the stop with which c ends. The operator runs repair, as for damage.
func (o *operator) between(s step, c course, after state) {
	files := c.last().files
	repaired := o.stopped("", files, append([]string{"repair"}, verifyAfter(s.args(), o.log)[1:]...))
	if repaired.verdict.Verdict != "unfinished" {
		got := o.open(repaired.files.withoutAside(), start{})
		if !got.isLike(o.open(s.after.files, start{})) && !o.stateAfter(s, repaired.files).isLike(after) {
			o.broken(stopIsSafe, c.then(repaired), "the owner %v", got)
		}
		return
	}
	named := slices.DeleteFunc(repaired.choices[0].args(), func(arg string) bool { return arg == "-json" })
	if got := o.open(files, start{consents: true}); got.refusal == nil || !slices.Equal(named, s.args()) {
		o.broken(stopIsSafe, c.then(repaired), "the owner %v", got)
	}
}

// stateAfter returns what the owner finds after a remedy. If it wants a consent first, so does the result.
func (o *operator) stateAfter(s step, files tree) state {
	files = files.withoutAside()
	if s.Step == "replace" {
		files = o.restoreOthers(files)
	}
	begin := start{renumbered: s.Step == "renumber"}
	got := o.open(files, begin)
	if refusal := got.refusal; refusal != nil && o.consent != "" {
		got = o.openWithConsent(files, begin)
		got.refusal = refusal
	}
	return got
}

func (s state) isLike(other state) bool {
	return (s.refusal == nil) == (other.refusal == nil) && s.wrong == nil && s.last == other.last &&
		maps.Equal(s.records, other.records) && maps.Equal(s.metas, other.metas)
}
