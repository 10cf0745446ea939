package compat

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// scene is a section of script.txt, whose head describes the format.
type scene struct {
	part, title string
	steps       []*step
}

type step struct {
	name  string   // the line without its result
	want  string   // the result: "ready", "do", or numbers with "|" between them
	words []string // without the remark

	header        http.Header
	body          string
	same, ignore  []string
	forms         map[string]string // patterns by field
	keep          map[string]string // fields by variable
	triesUnknown  bool
	needsPrevious bool
}

var (
	sceneLine = regexp.MustCompile(`^== (\.|adapter|service): (.+)$`)
	stepLine  = regexp.MustCompile(`^(ready|do|\d+(?:\|\d+)*) (.+)$`)
	remark    = regexp.MustCompile(` \([^()]*\)$`)
	word      = regexp.MustCompile(`'[^']*'|\S+`)
	escapes   = strings.NewReplacer(`\n`, "\n", `\r`, "\r", `\uFEFF`, "\uFEFF")
)

func readScript(t *testing.T) (scenes []*scene) {
	var current *scene
	var last *step
	names := map[string]bool{}
	for line := range strings.Lines(read(t, work.path("internal/compat/script.txt"))) {
		line = strings.TrimRight(line, "\r\n")
		if line == "" || line[0] == '#' {
			continue
		}
		if m := sceneLine.FindStringSubmatch(line); m != nil {
			current = &scene{part: m[1], title: m[2]}
			scenes = append(scenes, current)
			last = nil
		} else if m := stepLine.FindStringSubmatch(line); m != nil && current != nil {
			last = newStep(m[1], m[2])
			require.NotContains(t, last.name, ": ", "a colon and a space end the name of a step in exceptions.txt")
			require.False(t, names[last.name] && last.want != "do", "script.txt has this step twice, so add a remark: %s", line)
			names[last.name] = true
			current.steps = append(current.steps, last)
		} else if last == nil || line[0] != '\t' || !last.addDetail(line[1:]) {
			t.Fatalf("script.txt has a line that is no scene, step or detail: %q", line)
		}
	}
	return scenes
}

func newStep(want, name string) *step {
	s := &step{name: name, want: want, header: http.Header{}, forms: map[string]string{}, keep: map[string]string{}}
	for _, w := range word.FindAllString(remark.ReplaceAllString(name, ""), -1) {
		s.words = append(s.words, strings.Trim(w, "'"))
	}
	return s
}

// addDetail reports whether it knows the indented line.
func (s *step) addDetail(line string) bool {
	kind, rest, _ := strings.Cut(line, " ")
	first, second, _ := strings.Cut(rest, " ")
	switch {
	case kind == "header":
		s.header.Add(strings.TrimSuffix(first, ":"), second)
	case kind == "body":
		s.body = escapes.Replace(rest)
	case kind == "same":
		s.same = append(s.same, strings.Fields(rest)...)
	case kind == "ignore":
		s.ignore = append(s.ignore, strings.Fields(rest)...)
	case kind == "form":
		s.forms[first] = second
	case kind == "keep":
		s.keep[first] = second
	case line == "unknown":
		s.triesUnknown = true
	case line == "needs the step before":
		s.needsPrevious = true
	default:
		return false
	}
	return true
}

func (s *step) isCall() bool { return len(s.words) == 2 && strings.HasPrefix(s.words[1], "/") }

func (s *step) succeeds() bool {
	if s.isCall() {
		return s.want[0] == '2'
	}
	return s.want == "ready" || s.want[0] == '0'
}

// sameBehaviour returns a guard that plays the scenes of a part.
func sameBehaviour(part string) guard {
	compare := sameOffer(part, func(t *testing.T, r tree) offer {
		o := offer{}
		for _, scene := range readScript(t) {
			if scene.part == part {
				play(t, r, scene, o)
			}
		}
		return o
	})
	return func(t *testing.T, release tree) []string { return withoutConsequences(compare(t, release)) }
}

// withoutConsequences leaves out the changes that follow from others. A step with another result
// has other fields too. A field that changes in all lines also changes in the first.
func withoutConsequences(changes []string) []string {
	return slices.DeleteFunc(slices.Clone(changes), func(change string) bool {
		step, _, _ := strings.Cut(change, ": ")
		inAllLines := strings.Replace(change, " of the first line", "", 1)
		return slices.ContainsFunc(changes, func(other string) bool {
			isResult := strings.HasPrefix(other, step+": status: ") || strings.HasPrefix(other, step+": exit code: ")
			return other != change && (isResult || other == inAllLines)
		})
	})
}

// play runs a scene, and adds its answers to o. The work tree must give each result that the script
// names. So a step that fails in all trees for a mistake in the script cannot pass.
func play(t *testing.T, r tree, scene *scene, o offer) {
	stage := newStage(t, r)
	defer stage.stopServers()
	lacking, lacked := false, 0
	for _, s := range scene.steps {
		if s.want == "do" {
			stage.prepare(s.words)
			continue
		}
		if s.needsPrevious && lacking || r.name != work.name && !stage.hasProgramOf(s) {
			lacking = true
			lacked++
			continue
		}
		a := stage.run(s)
		lacking = a.unknown && !s.triesUnknown
		if r.name == work.name {
			a.verify(t, s)
		}
		if lacking {
			lacked++
		} else {
			a.addTo(o, s)
		}
	}
	if lacked > 0 {
		t.Logf("steps of the scene %q that %s lacks: %d", scene.title, r.name, lacked)
	}
}

func TestCoreScriptHasEachCommand(t *testing.T) {
	t.Chdir(os.TempDir()) // as in runLane
	requireEachCommand(t, ".", "walctl")
}

func TestServiceScriptHasEachCommand(t *testing.T) {
	t.Chdir(os.TempDir()) // as in runLane
	requireEachCommand(t, "service", "tidemark")
}

// requireEachCommand wants a step that succeeds for each command, with JSON if the command has that.
func requireEachCommand(t *testing.T, part, name string) {
	program := work.part(part).program(t, name)
	all := subcommands(help(t, program))
	require.NotEmpty(t, all, "the commands of %s", name)
	steps := successes(t)
	for _, command := range all {
		flags, words := offer{}, strings.Fields(command)
		flags.addHelp(name, "", help(t, program, words...))
		_, short := flags[" -json"]
		_, long := flags[" --json"]
		needsJSON := (short || long) && command != "completion" // which prints a script in any case
		found := slices.ContainsFunc(steps, func(s *step) bool {
			hasJSON := slices.Contains(s.words, "-json") || slices.Contains(s.words, "--json")
			return strings.HasPrefix(s.name+" ", name+" "+command+" ") && (hasJSON || !needsJSON)
		})
		assert.True(t, found, "script.txt lacks a step in which %s %s succeeds, with JSON if it has that", name, command)
	}
}

func TestServiceScriptHasEachRoute(t *testing.T) {
	t.Chdir(os.TempDir()) // as in runLane

	// The documents also have examples such as "GET /v1/logs/orders", so only the server's source counts.
	source, mux, missing := work.part("service/server"), http.NewServeMux(), map[string]bool{}
	for _, name := range source.files(t, `^[^/]*\.go$`) {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		for _, m := range routePattern.FindAllStringSubmatch(read(t, source.path(name)), -1) {
			missing[m[1]+" "+m[2]] = true
		}
	}
	require.NotEmpty(t, missing, "the routes in %s", source.dir)
	for route := range missing {
		mux.Handle(route, http.NotFoundHandler())
	}
	for _, s := range successes(t) {
		if s.isCall() {
			_, route := mux.Handler(httptest.NewRequest(s.words[0], s.words[1], nil))
			delete(missing, route)
		}
	}
	require.Empty(t, slices.Sorted(maps.Keys(missing)), "script.txt lacks a step in which these routes succeed")
}

func successes(t *testing.T) (steps []*step) {
	for _, scene := range readScript(t) {
		for _, s := range scene.steps {
			if s.succeeds() {
				steps = append(steps, s)
			}
		}
	}
	return steps
}
