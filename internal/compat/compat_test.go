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
		"api":      sameAPI("."),
		"commands": sameOffer(".", commands),
		"script":   sameBehaviour("."),
		"examples": examplesPass,
	},
	"TestAdapters": {
		"api":      sameAPI("adapter"),
		"imports":  importsExist("adapter"),
		"commands": sameOffer("adapter", commands),
		"script":   sameBehaviour("adapter"),
		"metrics":  sameOffer("adapter", collectorMetrics),
	},
	"TestService": {
		"api":      sameAPI("service"),
		"imports":  importsExist("service"),
		"commands": sameOffer("service", commands),
		"config":   sameOffer("service", configKeys),
		"script":   sameBehaviour("service"),
		"routes":   sameOffer("service", routes),
		"metrics":  sameOffer("service", serverMetrics),
		"proto":    sameOffer("service", descriptors),
		"kafka":    sameOffer("service", kafkaVersions),
	},
}

// guard returns the ways in which the work tree breaks the programs of a release. Each has the form
// "subject: change".
type guard func(t *testing.T, release tree) []string

func runLane(t *testing.T) {
	// The cache of go test does not see what other processes read. It does see this directory, which
	// each run changes.
	t.Chdir(os.TempDir())

	released, guards := releases(t), lanes[t.Name()]
	for _, name := range slices.Sorted(maps.Keys(guards)) {
		t.Run(name, func(t *testing.T) {
			tolerated := exceptions(t)
			for _, release := range released {
				for _, message := range guards[name](t, release) {
					e := exception{release.name, t.Name(), message}
					if !tolerated[e] {
						t.Errorf("programs of %s may break: %s", release.name, message)
					}
					delete(tolerated, e)
				}
			}
			for e := range tolerated {
				if e.test == t.Name() {
					t.Errorf("exceptions.txt has a change that does not occur: %s %s", e.release, e.message)
				}
			}
		})
	}
}

// offer is what a part of a tree offers to programs. A key is a subject such as "walctl dump -from".
// Its value is a property that must not change, or is empty.
type offer map[string]string

// sameOffer returns a guard that compares the offers of a part: ".", "adapter" or "service". A
// release without that part has promised nothing.
func sameOffer(part string, extract func(*testing.T, tree) offer) guard {
	var now offer
	return func(t *testing.T, release tree) []string {
		if !release.has(part) {
			return nil
		}
		was := extract(t, release.part(part))
		require.NotEmpty(t, was, "the guard finds nothing in %s", release.name)
		t.Logf("%s offers %d things", release.name, len(was))
		if now == nil {
			now = extract(t, work.part(part))
		}
		return was.changesTo(now)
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

// exception is a line of exceptions.txt.
type exception struct{ release, test, message string }

func exceptions(t *testing.T) map[exception]bool {
	all := map[exception]bool{}
	for _, line := range lines(t, "exceptions.txt") {
		fields := strings.SplitN(line, " ", 3)
		require.Len(t, fields, 3, "a line of exceptions.txt")
		all[exception{fields[0], fields[1], fields[2]}] = true
	}
	return all
}

func TestCoreDocumentsEachException(t *testing.T) {
	changelog := read(t, work.path("CHANGELOG.md"))
	for e := range exceptions(t) {
		lane, name, _ := strings.Cut(e.test, "/")
		assert.NotNil(t, lanes[lane][name], "exceptions.txt names the test %s, which does not exist", e.test)
		subject, _, _ := strings.Cut(e.message, ": ")
		newer, _, found := strings.Cut(changelog, "\n## "+e.release+" ")
		assert.True(t, found, "CHANGELOG.md has no section for %s", e.release)
		assert.True(t, strings.Contains(newer, "`"+subject+"`"), "CHANGELOG.md does not name `%s` above %s", subject, e.release)
	}
}

// lines returns the lines of a file of this package, except for comments and empty lines.
func lines(t *testing.T, name string) []string {
	return regexp.MustCompile(`(?m)^[^#\s][^\r\n]*`).FindAllString(read(t, work.path("internal/compat", name)), -1)
}
