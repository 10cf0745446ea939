package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/testkit/scale"
)

// project is the root of a small repository with mutants.
type project struct {
	*testing.T
	root string
}

const source = "package a\n\nconst Two = 2\n"

func newProject(t *testing.T) project {
	p := project{t, t.TempDir()}
	p.write("go.mod", "module example.com/m\n\ngo 1.25\n")
	p.write("a/a.go", source)
	return p
}

func (p project) write(name, text string) {
	file := filepath.Join(p.root, name)
	require.NoError(p, os.MkdirAll(filepath.Dir(file), 0o755))
	require.NoError(p, os.WriteFile(file, []byte(text), 0o644))
}

// mutant writes a patch that gives Two in the package patched another value.
func (p project) mutant(file, patched, kills, value string) {
	const form = "rule: Two is 2.\nkills: %s\nsays: want 2\n\n--- a/%s/a.go\n+++ b/%[2]s/a.go\n@@ -3 +3 @@\n-const Two = 2\n+const Two = %s\n"
	p.write(file+patchExt, fmt.Sprintf(form, kills, patched, value))
}

func (p project) commit() {
	for _, args := range []string{"init", "add .", "-c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -m test"} {
		_, err := output(p.root, "git", strings.Fields(args)...)
		require.NoError(p, err)
	}
}

func (p project) run(o options) (string, error) {
	var out strings.Builder
	err := run(p.Context(), p.root, o, &out)
	return out.String(), err
}

// chosen returns the names that -list prints.
func (p project) chosen(c choice) (names []string) {
	out, err := p.run(options{choice: c, list: true})
	require.NoError(p, err)
	for line := range strings.Lines(out) {
		file, _, _ := strings.Cut(line, patchExt)
		names = append(names, filepath.Base(file))
	}
	return names
}

func threeMutants(t *testing.T) project {
	p := newProject(t)
	p.mutant("b/testdata/mutants/one", "a", "./b TestX", "3")
	p.mutant("b/testdata/mutants/two", "b", "./b TestX", "3")
	p.mutant("fuzz/mutants/patches/three", "c", "./d TestX", "3")
	p.mutant(".hidden/testdata/mutants/four", "a", "./a TestX", "3")
	return p
}

func TestDirectoryAndPatternsChoose(t *testing.T) {
	p := threeMutants(t)
	require.Equal(t, []string{"one", "two", "three"}, p.chosen(choice{}))
	require.Equal(t, []string{"one", "two"}, p.chosen(choice{dir: "./b/testdata/mutants/"}))
	require.Equal(t, []string{"one", "three"}, p.chosen(choice{patterns: []string{"^o", "ee"}}))
	_, err := p.run(options{choice: choice{patterns: []string{"five"}}})
	require.ErrorContains(t, err, `no mutant has a name that matches "five"`)
}

func TestEachMutantIsInOnePart(t *testing.T) {
	p := threeMutants(t)
	for n := 1; n <= 4; n++ {
		var all []string
		for i := 1; i <= n; i++ {
			var c choice
			require.NoError(t, c.part.set(fmt.Sprintf("%d/%d", i, n)))
			require.LessOrEqual(t, len(p.chosen(c)), (3+n-1)/n)
			all = append(all, p.chosen(c)...)
		}
		require.ElementsMatch(t, []string{"one", "two", "three"}, all)
	}
	for _, wrong := range []string{"", "1", "0/2", "3/2", "1/0", "a/b", "1/2/3"} {
		require.Error(t, new(part).set(wrong), wrong)
	}
}

func TestSinceChoosesTheMutantsOfTheChanges(t *testing.T) {
	need.Programs(t, "git")
	for _, variable := range []string{"GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE"} { // a hook of git sets them
		t.Setenv(variable, "")
		require.NoError(t, os.Unsetenv(variable))
	}
	p := threeMutants(t)
	p.commit()
	head := choice{since: "HEAD"}

	p.write("a/below/other.go", source)
	out, err := p.run(options{choice: head})
	require.NoError(t, err)
	require.Equal(t, "0 mutants: the changes since HEAD concern none\n", out)

	p.write("a/a.go", source+"\n")
	require.Equal(t, []string{"one"}, p.chosen(head), "a patched package")
	p.commit()
	p.write("d/testdata/golden/new.txt", "")
	require.Equal(t, []string{"three"}, p.chosen(head), "an untracked file of a test")
	require.Equal(t, []string{"one", "three"}, p.chosen(choice{since: "HEAD~"}))
	p.commit()
	p.mutant("b/testdata/mutants/two", "b", "./b TestX", "4")
	require.Equal(t, []string{"two"}, p.chosen(head), "a patch")

	_, err = p.run(options{choice: choice{since: "no-such-commit"}})
	require.ErrorContains(t, err, "no-such-commit")
}

const testsOfProject = `package a

import (
	"os"
	"os/exec"
	"testing"
)

func TestPanics(t *testing.T) { panic("want 2") }

func TestTwo(t *testing.T) {
	if os.Getenv("TEST_NIGHT") != "true" || os.Getenv("TEST_SCALE") != "test" {
		t.Skip()
	}
	if Two != 2 {
		t.Fatal("want 2")
	}
}

func TestBuilds(t *testing.T) {
	if exec.Command("go", "build", "../user").Run() != nil {
		t.Fatal("want 2")
	}
}
`

func TestRunReportsEachMutantAndChangesNoFile(t *testing.T) {
	need.Programs(t, "go")
	p := newProject(t)
	p.write("a/a_test.go", testsOfProject)
	p.write("user/user.go", "package user\n\nimport \"example.com/m/a\"\n\nvar _ [2]int = [a.Two]int{}\n")
	mutants := []struct{ name, test, value, says string }{
		{"noticed", "TestTwo", "3", `(?m)^killed .* noticed: `},
		{"equivalent", "TestTwo", "1 + 1", "not killed: equivalent: it survives"},
		{"wrong", "TestTwo", "two", "not killed: wrong: the mutant does not build"},
		{"noticed-by-a-build", "TestBuilds", "3", `(?m)^killed .* noticed-by-a-build: `},
		{"of-a-red-test", "TestPanics", "3", "not killed: of-a-red-test: TestPanics does not pass without the patch"},
	}[:scale.Pick(t, 3, 5, 5, 5)] // the last two cost five calls of go test
	for _, m := range mutants {
		p.mutant("a/testdata/mutants/"+m.name, "a", "./a "+m.test, m.value)
	}

	out, err := p.run(options{jobs: 2})
	require.ErrorIs(t, err, errNotKilled, out)
	for _, m := range mutants {
		require.Regexp(t, m.says, out)
	}
	require.Contains(t, out, fmt.Sprintf("%d mutants, %d killed", len(mutants), scale.Pick(t, 1, 2, 2, 2)))

	text, err := os.ReadFile(filepath.Join(p.root, "a/a.go"))
	require.NoError(t, err)
	require.Equal(t, source, string(text))
}
