package waltest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// Report is the result of [Explore].
type Report struct {
	Cuts     int       // moments at which the power failed, also during recovery
	Images   int       // disks on which the engine was opened and checked
	Troubles int       // runs of the work that a trouble hit
	Failures []Failure // one of each kind, in the order in which they were found

	replayed bool
	stalled  bool // the search for shared memory has ended early
}

// String returns the counts and all failures.
func (r Report) String() string {
	parts := []string{r.summary()}
	for _, f := range r.Failures {
		parts = append(parts, f.String())
	}
	return strings.Join(parts, "\n\n")
}

func (r Report) summary() string {
	text := fmt.Sprintf("power cuts: %d, images: %d, troubles: %d, kinds of failure: %d",
		r.Cuts, r.Images, r.Troubles, len(r.Failures))
	if r.stalled {
		text += "\nThe search for shared memory has ended early: the function of a save waits, or Apply polls."
	}
	return text
}

// Failure is the first failure of its kind. Within a kind, the causes and the first lines of the
// errors differ only in numbers and quoted text. Failures before the first acknowledgement are
// kinds of their own. The texts are for people, and may change.
type Failure struct {
	Err     error   // wraps the error of Open, Work, Check or Close, or describes a panic or a hang
	Count   int     // failures of this kind
	When    string  // the trouble and the power cuts that led to it
	History History // the writes at that time
	Cause   string  // the early step, the loss and the missing sync; empty for a hang, or if the work itself failed

	image *memfs.Dump
	plan  plan
}

// String describes the failure in a few lines.
func (f Failure) String() string {
	text := fmt.Sprintf("%v\ncount:  %d\nwhen:   %s\nwrites: %d acknowledged, %d unsure",
		f.Err, f.Count, f.When, len(f.History.Acked), len(f.History.Unsure))
	if f.Cause != "" {
		text += "\ncause:  " + strings.ReplaceAll(f.Cause, "\n", "\n        ")
	}
	return text
}

// kind returns the index of the failure's kind in the report. It adds f if it is the first.
func (x *explorer[E]) kind(f Failure, cause string) int {
	key := fmt.Sprint(shape(f.Err.Error()), len(f.History.Acked) > 0, cause)
	if _, known := x.kinds[key]; !known {
		x.kinds[key] = len(x.report.Failures)
		x.report.Failures = append(x.report.Failures, f)
	}
	return x.kinds[key]
}

func (x *explorer[E]) count(kind int) { x.report.Failures[kind].Count++ }

// variable matches quoted text, words with a digit, and lists of them.
var variable = regexp.MustCompile(`(?:(?:"(?:[^"\\]|\\.)*"|\w*\d\w*)[ ,:]*)+`)

// shape returns the first line of text without the parts that vary from case to case.
func shape(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return variable.ReplaceAllString(line, "#")
}

// shapes returns the set of the shapes of the parts.
func shapes(parts []memfs.Part) string {
	var set []string
	for _, p := range parts {
		set = append(set, p.Op.String()+" "+shape(p.Name))
	}
	slices.Sort(set)
	return fmt.Sprint(slices.Compact(set))
}
