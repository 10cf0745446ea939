package manual

import (
	"fmt"
	"regexp"
	"strings"
)

// Step is a command of a transcript, and the output that the page shows for it.
type Step struct{ Command, Output string }

// Transcript returns the steps in all console blocks of a page.
func Transcript(page string) (steps []Step, err error) {
	for _, block := range Blocks(page) {
		if block.Language != "console" {
			continue
		}
		if !strings.HasPrefix(block.Text, "$ ") {
			return nil, fmt.Errorf(`line %d: the transcript does not begin with "$ "`, block.Line)
		}
		for line := range strings.Lines(block.Text) {
			last := len(steps) - 1
			switch {
			case last >= 0 && steps[last].unfinished():
				steps[last].Command += line
			case strings.HasPrefix(line, "$ "):
				steps = append(steps, Step{Command: line[len("$ "):]})
			default:
				steps[last].Output += line
			}
		}
		if steps[len(steps)-1].unfinished() {
			return nil, fmt.Errorf("line %d: the transcript ends within a command", block.Line)
		}
	}
	return steps, nil
}

var (
	hereDocument = regexp.MustCompile(`[^<]<< ?'?([A-Z]+)`)
	exitsWith    = regexp.MustCompile(`# exits with (\d+)`)
	ampersand    = regexp.MustCompile(` &( +#.*)?\n$`)
)

// unfinished reports whether the next line belongs to the command.
func (s Step) unfinished() bool {
	if m := hereDocument.FindStringSubmatch(s.Command); m != nil {
		return !strings.HasSuffix(s.Command, "\n"+m[1]+"\n")
	}
	return strings.HasSuffix(s.Command, "\\\n")
}

// InBackground reports whether the command ends in "&".
func (s Step) InBackground() bool { return ampersand.MatchString(s.Command) }

// Repeats reports whether the page tells the reader to repeat the command.
func (s Step) Repeats() bool { return strings.Contains(s.Command, "# repeat until") }

// Compare returns an error unless the exit code and the output are those of the page.
func (s Step) Compare(code, output string) error {
	want := "0"
	if m := exitsWith.FindStringSubmatch(s.Command); m != nil {
		want = m[1]
	}
	if code != want {
		return fmt.Errorf("$ %s%s\nexit code %s, want %s", s.Command, output, code, want)
	}
	if !s.shows(output) {
		return fmt.Errorf("$ %s%s\nthe page shows:\n%s", s.Command, output, s.Output)
	}
	return nil
}

func (s Step) shows(output string) bool {
	shown := strings.TrimSpace(s.Output)
	if shown == "" {
		return true
	}
	var parts []string
	for part := range strings.SplitSeq(shown, "...") {
		parts = append(parts, regexp.QuoteMeta(oneLine(part)))
	}
	pattern := strings.Join(parts, ".*")
	if !s.InBackground() { // a server may log before and after its banner
		pattern = "^" + pattern + "$"
	}
	return regexp.MustCompile(pattern).MatchString(oneLine(output))
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
