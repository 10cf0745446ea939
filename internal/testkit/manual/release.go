package manual

import (
	"regexp"
	"strings"
)

// ReleaseVariable names the environment variable with the unpacked source of a release. If it is set, the tests follow
// the pages of that release, with the programs of the checkout.
const ReleaseVariable = "TEST_RELEASED_MANUAL"

// Broken stands before each command of a release's page that no longer does what the page says.
const Broken = "a command of the release breaks: "

var (
	// forPeople matches a command that ends with one of our programs, unless that prints records.
	forPeople = regexp.MustCompile(`(?m)(^|[|;&] *)(walctl|tidemark) [^|\n]*\n?\z`)
	forScript = regexp.MustCompile(`-json\b|\bwalctl cat |\btidemark (read|tail) `)
	moreJSON  = strings.NewReplacer(`{"`, `{..."`, `,"`, `..."`, "}", "...}")
)

// promised returns the step with only the output that later releases keep. Text for people may change, and JSON
// may gain fields. A step that waits needs its output to know when to go on.
func (s Step) promised() Step {
	waits := s.InBackground() || s.Repeats()
	if !waits && forPeople.MatchString(s.Command) && !forScript.MatchString(s.Command) {
		s.Output = ""
	}
	s.Output = moreJSON.Replace(s.Output)
	return s
}

// firstLine returns the beginning of the command, without its comment.
func (s Step) firstLine() string {
	line, _, _ := strings.Cut(s.Command, "\n")
	line, _, _ = strings.Cut(line, " # ")
	return oneLine(line)
}
