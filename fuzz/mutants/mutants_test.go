package main

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
)

const root = "../.."

// eachMutant calls check in a subtest for each mutant of the repository, so that one run shows all
// that need an edit.
func eachMutant(t *testing.T, check func(*testing.T, *mutant)) {
	all, err := choice{}.mutants(root)
	require.NoError(t, err)
	for _, m := range all {
		t.Run(m.name, func(t *testing.T) { check(t, m) })
	}
}

func TestMutantsOfAllModulesAreFound(t *testing.T) {
	all, err := choice{}.mutants(root)
	require.NoError(t, err)
	dirs := map[string]bool{}
	for _, m := range all {
		dirs[path.Dir(m.file)] = true
	}
	require.Contains(t, dirs, "fuzz/mutants/patches")
	for _, pkg := range []string{"service", "service/internal/cluster", "adapter/etcdraft"} {
		require.Contains(t, dirs, pkg+"/testdata/mutants")
	}
}

func TestEveryPatchAppliesExactly(t *testing.T) {
	need.Night(t, "a change of code need not mend the patches at once")
	eachMutant(t, func(t *testing.T, m *mutant) {
		patched := map[string]bool{}
		for _, f := range m.files {
			require.False(t, strings.HasSuffix(f.path, "_test.go") || strings.Contains(f.path, "testdata"), "%s breaks a test and no rule", m.file)
			require.False(t, patched[f.path], "%s has two diffs of %s: join them", m.file, f.path)
			patched[f.path] = true
			was, err := os.ReadFile(filepath.Join(root, f.path))
			require.NoError(t, err, m.file)
			now, err := f.apply(string(was))
			require.NoError(t, err, "%s does not apply any more: make it anew", m.file)
			_, err = parser.ParseFile(token.NewFileSet(), f.path, now, parser.SkipObjectResolution)
			require.NoError(t, err, m.file)
		}
	})
}

func TestEveryMutantNamesATestThatExists(t *testing.T) {
	need.Night(t, "a change of a test need not mend the patches at once")
	suites := map[string]*suite{} // by package
	eachMutant(t, func(t *testing.T, m *mutant) {
		if suites[m.pkg] == nil {
			suites[m.pkg] = readSuite(t, filepath.Join(root, m.pkg))
		}
		s := suites[m.pkg]
		test, _, _ := strings.Cut(m.test, "/")
		require.True(t, s.tests[test] != nil, "%s: %s has no test %s", m.file, m.pkg, test)

		levels := strings.Split(m.pattern(), "/")
		for i, name := range strings.Split(m.test, "/") {
			require.True(t, i < len(levels) && levels[i] == "^"+name+"$", "%s runs %s, want exactly %s", m.file, m.pattern(), m.test)
		}
		if computesNames(s.tests[test]) {
			return
		}
		for _, level := range levels[1:] {
			subtest, err := regexp.Compile(level)
			require.NoError(t, err, m.file)
			require.True(t, slices.ContainsFunc(s.texts, subtest.MatchString), "%s: no string in the tests of %s matches the subtest %s", m.file, m.pkg, level)
		}
	})
}

// suite is the test files of a package.
type suite struct {
	tests map[string]*ast.FuncDecl
	texts []string // the string literals, spelled as names of subtests
}

// readSuite reads the test files in dir that build on Linux without a tag.
func readSuite(t *testing.T, dir string) *suite {
	linux := build.Default
	linux.GOOS = "linux"
	pkg, err := linux.ImportDir(dir, 0)
	require.NoError(t, err)

	s := &suite{tests: map[string]*ast.FuncDecl{}}
	for _, name := range slices.Concat(pkg.TestGoFiles, pkg.XTestGoFiles) {
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(dir, name), nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.FuncDecl:
				if node.Recv == nil && strings.HasPrefix(node.Name.Name, "Test") {
					s.tests[node.Name.Name] = node
				}
			case *ast.BasicLit:
				if text, err := strconv.Unquote(node.Value); err == nil {
					s.texts = append(s.texts, strings.ReplaceAll(text, " ", "_"))
				}
			}
		}
	}
	return s
}

// computesNames reports whether a test passes a sum or the result of a call to Run. Only a run of that
// test shows the names of its subtests.
func computesNames(test *ast.FuncDecl) bool {
	for node := range ast.Preorder(test) {
		call, ok := node.(*ast.CallExpr)
		if !ok || len(call.Args) != 2 {
			continue
		}
		if method, ok := call.Fun.(*ast.SelectorExpr); !ok || method.Sel.Name != "Run" {
			continue
		}
		switch call.Args[0].(type) {
		case *ast.BinaryExpr, *ast.CallExpr:
			return true
		}
	}
	return false
}

func TestNamesAndRulesAreUnique(t *testing.T) {
	names, rules, diffs := map[string]string{}, map[string]string{}, map[string]string{}
	eachMutant(t, func(t *testing.T, m *mutant) {
		var diff strings.Builder
		for _, f := range m.files {
			for _, h := range f.hunks {
				fmt.Fprintf(&diff, "%s %q %q\n", f.path, h.old, h.new)
			}
		}
		require.Regexp(t, `^[a-z][a-z0-9-]+$`, m.name)
		require.Regexp(t, `\.$`, m.rule, "%s: a rule is a sentence", m.file)
		require.Empty(t, names[m.name], "%s has the same name", m.file)
		require.Empty(t, rules[m.rule], "%s has the same rule", m.file)
		require.Empty(t, diffs[diff.String()], "%s has the same diff", m.file)
		names[m.name] = m.file
		rules[m.rule] = m.file
		diffs[diff.String()] = m.file
	})
}
