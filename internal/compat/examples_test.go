package compat

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
)

// quickTests matches the Example functions, and some tests of examples/kv that use no clock.
const quickTests = `^(Example|TestCommandsPrint|TestReplayGivesTheSameMap|TestSnapshotDropsTheLogItCovers|TestRestoreBringsBackTheStore)`

// examplesPass runs the Example functions of a release's core, the tests of its examples/kv, and
// testdata/direct. They run in a module outside the checkout, which requires the work tree.
func examplesPass(t *testing.T, release tree) []string {
	user := tree{work.name, t.TempDir()}

	// examples/kv and its tests import internal packages, which another module may only have as a copy.
	ownHelpers := strings.NewReplacer(`"`+rootModule+"/internal/", `"user/internal/`, `"`+rootModule+"/examples/", `"user/examples/`)
	for _, name := range release.files(t, `^(examples/kv/|internal/|go\.(mod|sum)$)`) {
		write(t, user.path(name), ownHelpers.Replace(read(t, release.path(name))))
	}

	var examples []string
	external := regexp.MustCompile(`(?ms)^package \w+_test$.*^func Example`)
	for _, public := range publicPackages(t, release, "./...") {
		dir := "." + strings.TrimPrefix(public, rootModule)
		for _, name := range release.part(dir).files(t, `^[^/]*_test\.go$`) {
			if text := read(t, release.path(dir, name)); external.MatchString(text) {
				write(t, user.path(dir, name), text)
				examples = append(examples, "./"+path.Clean(dir))
			}
		}
	}
	require.NotEmpty(t, examples, "the Example functions of %s", release.name)

	write(t, user.path("go.sum"), read(t, user.path("go.sum"))+read(t, work.path("go.sum")))
	run(t, user.dir, "go", "mod", "edit", "-module=user", "-require="+rootModule+"@v0.0.0", "-replace="+rootModule+"="+work.dir)
	goTest := []string{"test", "-mod=mod", "-vet=off"}
	t.Log(run(t, user.dir, "go", slices.Concat(goTest, []string{"-run", quickTests, "./examples/kv/..."}, examples)...))
	t.Run("all of kv in "+release.name, func(t *testing.T) {
		need.Night(t, "the tests of a release's examples/kv kill processes at real times")
		t.Log(run(t, user.dir, "go", append(goTest, "./examples/kv/...")...))
	})
	t.Log(user.probe(t, "direct"))
	return nil
}
