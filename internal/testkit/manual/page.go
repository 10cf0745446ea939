package manual

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Root returns the root of the repository, or that of the release in [ReleaseVariable].
func Root(t testing.TB) string {
	t.Helper()
	if release := os.Getenv(ReleaseVariable); release != "" {
		return release
	}
	return checkout(t)
}

// checkout returns a path that begins with the directory of the test's module, and may go on with "..". The cache of
// "go test" watches only such paths. With a cleaned path, a changed page would not run the test again.
func checkout(t testing.TB) string {
	t.Helper()
	dir, err := os.Getwd()
	check(t, err)
	root := ""
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if root != "" {
			root += string(filepath.Separator) + ".."
		} else if exists(dir, "go.mod") {
			root = dir
		}
		if exists(dir, "docs") && exists(dir, "go.mod") {
			return root
		}
	}
	t.Fatal("the test does not run in a checkout with the directory docs")
	return ""
}

func exists(dir, name string) bool {
	_, err := os.Stat(filepath.Join(dir, name))
	return err == nil
}

// Page returns the text of a file in docs, such as "server/start.md".
func Page(t testing.TB, name string) string {
	t.Helper()
	text, err := os.ReadFile(Root(t) + filepath.FromSlash("/docs/"+name))
	check(t, err)
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}

// The directories of docs, by the program that their transcripts use.
var (
	WalctlDirs = []string{".", "library", "adapters"}
	ServerDirs = []string{"server", "cluster"}
)

// Pages returns the names of the pages in these directories of docs.
func Pages(t testing.TB, dirs []string) (names []string) {
	t.Helper()
	for _, dir := range dirs {
		entries, err := os.ReadDir(Root(t) + filepath.FromSlash("/docs/"+dir))
		check(t, err)
		for _, entry := range entries {
			if path.Ext(entry.Name()) == ".md" {
				names = append(names, path.Join(dir, entry.Name()))
			}
		}
	}
	return names
}

// Block is a fenced block of a page.
type Block struct {
	Line     int    // of the opening fence, from 1
	Above    string // the line before that fence
	Language string
	Text     string // without the indentation of the fence
}

var fence = regexp.MustCompile("(?ms)^( *)```(\\w*)\n(.*?)^ *```$")

// Blocks returns the fenced blocks of a page.
func Blocks(page string) (blocks []Block) {
	for _, at := range fence.FindAllStringSubmatchIndex(page, -1) {
		indent, language, text := page[at[2]:at[3]], page[at[4]:at[5]], page[at[6]:at[7]]
		before := strings.Split(page[:at[0]], "\n")
		block := Block{Line: len(before), Language: language}
		if len(before) > 1 {
			block.Above = strings.TrimSpace(before[len(before)-2])
		}
		for line := range strings.Lines(text) {
			block.Text += strings.TrimPrefix(line, indent)
		}
		blocks = append(blocks, block)
	}
	return blocks
}

// Prose returns a page without its fenced blocks.
func Prose(page string) string { return fence.ReplaceAllString(page, "") }

// Mention is a command line in running text, such as `walctl verify -json DIR`.
type Mention struct {
	Page  string
	Words []string // after the name of the program, and before any pipe
}

// Flags returns the names of the flags, without their dashes and values.
func (m Mention) Flags() (names []string) {
	for _, word := range m.Words {
		if match := flagWord.FindStringSubmatch(word); match != nil {
			names = append(names, match[1])
		}
	}
	return names
}

var flagWord = regexp.MustCompile(`^--?([a-z][a-z0-9-]*)`)

var codeSpan = regexp.MustCompile("`([^`]*)`")

// Mentions returns the command lines of a program in the running text of all pages.
func Mentions(t testing.TB, program string) (mentions []Mention) {
	t.Helper()
	for _, dirs := range [][]string{{".."}, WalctlDirs, ServerDirs} {
		for _, name := range Pages(t, dirs) {
			for _, span := range codeSpan.FindAllStringSubmatch(Prose(Page(t, name)), -1) {
				command, _, _ := strings.Cut(span[1], "|")
				if words := strings.Fields(command); len(words) > 1 && words[0] == program {
					mentions = append(mentions, Mention{name, words[1:]})
				}
			}
		}
	}
	return mentions
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
