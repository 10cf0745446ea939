package tidemark

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/manual"
)

// The comment of package internal/testkit/manual has the rules.
func TestEachBlockIsTestedOrSaysWhyNot(t *testing.T) {
	for _, block := range untestedBlocks(t, os.DirFS(".")) {
		t.Error(block)
	}
}

func TestUntestedBlocksAreFound(t *testing.T) {
	for _, c := range []struct{ page, text, want string }{
		{"docs/a.md", "```go\na()\nb()\n```", ""},
		{"docs/a.md", "```go\nb()\na()\n```", "no example"},
		{"docs/a.md", "```go\nnotAnExample()\n```", "no example"},
		{"docs/a.md", "```console\n$ ls\n```", ""},
		{"docs/other/a.md", "```console\n$ ls\n```", "no test runs the transcripts"},
		{"docs/a.md", "1. Do:\n   ```sh\n   ls\n   ```", "no note"},
		{"docs/a.md", "```sh\n# Not run by a test: it needs Docker.\nls\n```", ""},
		{"docs/a.md", "<!-- run by x_test.go -->\n```sh\nls\n```", ""},
		{"docs/b.md", "<!-- run by x_test.go -->\n```sh\nls\n```", "does not read"},
	} {
		found := untestedBlocks(t, fstest.MapFS{
			c.page:            {Data: []byte(c.text)},
			"example_test.go": {Data: []byte("{\n\ta()\n\tb()\n}\n")},
			"x_test.go":       {Data: []byte("// a.md\nnotAnExample()\n")},
		})
		if c.want == "" {
			require.Empty(t, found, c.text)
		} else {
			require.Contains(t, fmt.Sprint(found), c.want)
		}
	}
}

var (
	exampleFile = regexp.MustCompile(`(^|/)(example[^/]*_test|examples?/.*)\.go$`)
	runBy       = regexp.MustCompile(`^<!-- run by (\S+) -->$`)
	notRun      = regexp.MustCompile(`^(#|//) Not run by a test: \S`)
)

// untestedBlocks returns "page:line: reason" for each block that breaks the rules.
func untestedBlocks(t *testing.T, tree fs.FS) (untested []string) {
	files := texts(t, tree, ".md", ".go")
	var examples strings.Builder
	for name, text := range files {
		if exampleFile.MatchString(name) {
			examples.WriteString(unindented(text))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if name != "README.md" && !strings.HasPrefix(name, "docs/") {
			continue
		}
		for _, block := range manual.Blocks(files[name]) {
			if reason := whyUntested(tree, examples.String(), name, block); reason != "" {
				untested = append(untested, fmt.Sprintf("%s:%d: %s", name, block.Line, reason))
			}
		}
	}
	return untested
}

// whyUntested returns "" if the block follows the rules.
func whyUntested(tree fs.FS, examples, page string, block manual.Block) string {
	runner := runBy.FindStringSubmatch(block.Above)
	switch {
	case block.Language == "text", block.Language == "json", notRun.MatchString(block.Text):
	case runner != nil:
		text, err := fs.ReadFile(tree, runner[1])
		if err != nil || !strings.Contains(string(text), path.Base(page)) {
			return runner[1] + " does not read the page"
		}
	case block.Language == "go":
		if !strings.Contains(examples, unindented(block.Text)) {
			return "no example has these lines"
		}
	case block.Language == "console":
		name, inDocs := strings.CutPrefix(page, "docs/")
		if !inDocs || !slices.Contains(slices.Concat(manual.WalctlDirs, manual.ServerDirs), path.Dir(name)) {
			return "no test runs the transcripts of this directory"
		}
	default:
		return "no note says which test runs the block, or why none does"
	}
	return ""
}

// unindented returns the lines of a text without their indentation, each between two newlines.
func unindented(text string) string {
	var b strings.Builder
	b.WriteString("\n")
	for line := range strings.Lines(text) {
		b.WriteString(strings.TrimSpace(line) + "\n")
	}
	return b.String()
}
