package compat

//lint:file-ignore SA1019 The parser resolves names well enough to find the files of helpers.

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
)

// quickTests matches the Example functions, and those tests beside them and of the example programs that use no clock.
const quickTests = `^(Example|TestWayBack|TestTrialOnACheckpoint|TestCommandsPrint|TestReplayGivesTheSameMap|TestStoreIsRestoredAfterAGap|TestSnapshotDropsTheLogItCovers|TestRestoreBringsBackTheStore)`

// These match the files of example programs, and those with Example functions or other blocks of the manual.
const (
	programFile = `(^|/)examples/.*\.go$`
	exampleFile = `(^|/)example[^/]*_test\.go$`
)

// serverPackage matches the imports with which a helper of the release's examples starts a server. They are internal now.
var serverPackage = regexp.MustCompile(`/service/((auth|engine|server)")`)

// examplesPass returns a guard that runs the examples of a part: ".", "adapter" or "service".
func examplesPass(part string) guard {
	return func(t *testing.T, release tree) (broken []string) {
		overlay := "-overlay=" + overlayExamples(t, release)
		for _, dir := range release.part(part).modules(t) {
			module := path.Join(part, dir)
			if packages := testable(work.part(module), examplePackages(t, release.part(module))); len(packages) > 0 {
				broken = append(broken, failures(t, work.part(module), append(packages, overlay, "-run", quickTests))...)
			}
		}
		if part == "." {
			t.Run("all of kv", func(t *testing.T) {
				need.Night(t, "the tests of a release's examples/kv kill processes at real times")
				packages := slices.DeleteFunc(testable(work, examplePackages(t, release)), func(pkg string) bool {
					return !strings.HasPrefix(pkg, "./examples/kv")
				})
				broken = append(broken, failures(t, work, append(packages, overlay))...)
			})
		}
		return broken
	}
}

// testable leaves out the internal packages whose directory is gone, since a test cannot run without one. They are
// still compiled, as a part of their example program.
func testable(module tree, packages []string) []string {
	return slices.DeleteFunc(packages, func(pkg string) bool { return strings.Contains(pkg, "/internal/") && !module.has(pkg) })
}

// examplePackages returns the packages with examples in a module, except for those of nested modules.
func examplePackages(t *testing.T, module tree) (packages []string) {
	nested := module.files(t, `/go\.mod$`)
	for _, name := range module.files(t, programFile+"|"+exampleFile) {
		isNested := slices.ContainsFunc(nested, func(mod string) bool { return strings.HasPrefix(name, path.Dir(mod)+"/") })
		if !isNested {
			packages = append(packages, "./"+path.Dir(name))
		}
	}
	slices.Sort(packages)
	return slices.Compact(packages)
}

// withHelpers adds the files of tests that declare what the given ones use.
func withHelpers(t *testing.T, release tree, names []string) []string {
	parsed := map[string]*ast.File{}
	parse := func(name string) *ast.File {
		if parsed[name] == nil {
			file, err := parser.ParseFile(token.NewFileSet(), release.path(name), nil, 0)
			require.NoError(t, err)
			parsed[name] = file
		}
		return parsed[name]
	}
	for i := 0; i < len(names); i++ { // names grows
		user, dir := parse(names[i]), path.Dir(names[i])
		for _, base := range release.part(dir).files(t, `^[^/]*_test\.go$`) {
			name := path.Join(dir, base)
			helper := parse(name)
			declares := func(id *ast.Ident) bool { return helper.Scope.Lookup(id.Name) != nil }
			if helper.Name.Name == user.Name.Name && !slices.Contains(names, name) && slices.ContainsFunc(user.Unresolved, declares) {
				names = append(names, name)
			}
		}
	}
	return names
}

// overlayExamples returns a file for the flag -overlay of the go command. With it, the work tree has the examples of a
// release in place of its own examples and tests. All other packages stay, so the build cache has them.
func overlayExamples(t *testing.T, release tree) string {
	files := tree{dir: t.TempDir()}
	replace := map[string]string{}
	for _, name := range work.files(t, programFile+`|_test\.go$`) {
		replace[work.path(name)] = ""
	}

	// The helpers of tests may change freely, so the examples get those of their release.
	ownHelpers := strings.NewReplacer("internal/testkit/", "internal/releasedkit/")
	names := release.files(t, programFile+`|^internal/testkit/.*\.go$`)
	examples := release.files(t, exampleFile)
	for _, name := range append(names, withHelpers(t, release, slices.Clone(examples))...) {
		text := ownHelpers.Replace(read(t, release.path(name)))
		if !slices.Contains(names, name) && !slices.Contains(examples, name) {
			text = serverPackage.ReplaceAllString(text, "/service/internal/$1")
		}
		write(t, files.path(name), text)
		replace[work.path(ownHelpers.Replace(name))] = files.path(name)
	}
	text, err := json.Marshal(struct{ Replace map[string]string }{replace})
	require.NoError(t, err)
	write(t, files.path("overlay.json"), string(text))
	return files.path("overlay.json")
}

// failures returns the packages that do not compile, and the tests that fail. An example that fails often ends its
// process, so failures runs the others again without it.
func failures(t *testing.T, module tree, args []string) (broken []string) {
	skipped := []string{""}
	for again := true; again; {
		again = false
		for _, r := range goTest(t, module, slices.Concat(args, []string{"-skip", "^(" + strings.Join(skipped, "|") + ")$"})...) {
			change := r.pkg + ": fails, or does not compile"
			if r.test != "" {
				change = r.pkg + " " + r.test + ": fails"
			}
			if strings.Contains(r.test, "/") || slices.Contains(broken, change) {
				continue
			}
			t.Logf("%s\n%s", change, r.output)
			broken = append(broken, change)
			skipped = append(skipped, regexp.QuoteMeta(r.test))
			again = again || r.test != ""
		}
	}
	return broken
}
