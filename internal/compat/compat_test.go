package compat

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCore(t *testing.T)     { runLane(t) }
func TestAdapters(t *testing.T) { runLane(t) }
func TestService(t *testing.T)  { runLane(t) }

// lanes has the guards of each test, by the name of the subtest.
var lanes = map[string]map[string]guard{
	"TestCore": {
		"examples": examplesPass("."),
		"manual":   transcriptsPass("cmd/walctl"),
	},
	"TestAdapters": {
		"examples": examplesPass("adapter"),
		"metrics":  sameOffer("adapter", collectorMetrics),
	},
	"TestService": {
		"examples": examplesPass("service"),
		"manual":   transcriptsPass("service"),
		"metrics":  sameOffer("service", serverMetrics),
		"proto":    sameOffer("service", descriptors),
		"kafka":    sameOffer("service", kafkaVersions),
	},
}

// guard returns the ways in which the work tree breaks the programs of a release. Each is one line of the form
// "subject: change".
type guard func(t *testing.T, release tree) []string

func runLane(t *testing.T) {
	// The cache of go test does not see what other processes read. It does see this directory, which
	// each run changes.
	t.Chdir(os.TempDir())

	all, guards := releases(t), lanes[t.Name()]
	release := all[len(all)-1]
	for _, name := range slices.Sorted(maps.Keys(guards)) {
		t.Run(name, func(t *testing.T) {
			tolerated := exceptions(t, release.name)
			var found []string
			for _, change := range guards[name](t, release) {
				line := t.Name() + " " + change
				found = append(found, line)
				if tolerated[line] == "" {
					t.Errorf("programs of %s may break. If users gain by that, add this line to exceptions.txt:\n\t%s", release.name, line)
				}
			}
			for line := range tolerated {
				if strings.HasPrefix(line, t.Name()+" ") && !slices.Contains(found, line) {
					t.Errorf("exceptions.txt has a change that does not occur: %s", line)
				}
			}
		})
	}
}

// offer is what a part of a tree offers to programs. A key is a subject such as "Kafka API 3 version 9".
// Its value is a property that must not change, or is empty.
type offer map[string]string

// sameOffer returns a guard that compares the offers of a part: "adapter" or "service".
func sameOffer(part string, extract func(*testing.T, tree) offer) guard {
	return func(t *testing.T, release tree) []string {
		was := extract(t, release.part(part))
		require.NotEmpty(t, was, "the guard finds nothing in %s", release.name)
		t.Logf("%s offers %d things", release.name, len(was))
		return was.changesTo(extract(t, work.part(part)))
	}
}

// changesTo returns what a later offer has removed or changed.
func (o offer) changesTo(now offer) (changes []string) {
	for _, subject := range slices.Sorted(maps.Keys(o)) {
		if value, ok := now[subject]; !ok {
			changes = append(changes, subject+": removed")
		} else if value != o[subject] {
			changes = append(changes, fmt.Sprintf("%s: changed from %s to %s", subject, o[subject], value))
		}
	}
	return changes
}

// exceptions returns the changes that exceptions.txt tolerates for a release, each with the words of its upgrade step.
func exceptions(t *testing.T, release string) map[string]string {
	all := map[string]string{}
	var of, step string
	for _, line := range lines(t, "exceptions.txt") {
		change := strings.TrimLeft(line, " \t")
		if change == line {
			of, step, _ = strings.Cut(line, " ")
			continue
		}
		require.NotEmpty(t, step, "exceptions.txt has no upgrade step for %s", change)
		if of == release {
			all[change] = step
		}
	}
	return all
}

func TestCoreDocumentsEachException(t *testing.T) {
	names := lines(t, "releases.txt")
	release := names[len(names)-1]
	newer, _, found := strings.Cut(read(t, work.path("CHANGELOG.md")), "\n## "+release+" ")
	for change, step := range exceptions(t, release) {
		test, _, _ := strings.Cut(change, " ")
		lane, name, _ := strings.Cut(test, "/")
		assert.NotNil(t, lanes[lane][name], "exceptions.txt names the test %s, which does not exist", test)
		assert.True(t, found && strings.Contains(newer, step), "CHANGELOG.md lacks the words %q above the section of %s", step, release)
	}
}

// lines returns the lines of a file of this package, except for comments and empty lines.
func lines(t *testing.T, name string) []string {
	return regexp.MustCompile(`(?m)^[ \t]*[^#\s][^\r\n]*`).FindAllString(read(t, work.path("internal/compat", name)), -1)
}
