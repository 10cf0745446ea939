package tidemark

import (
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/manual"
)

var (
	codeSpan = regexp.MustCompile("`[^`]*`")
	link     = regexp.MustCompile(`(?m)\]\(([^)\s]+)[^)]*\)|^\[[^\]]+\]: +(\S+)`)
	heading  = regexp.MustCompile(`(?m)^#+ +(.*)$`)
	dropped  = regexp.MustCompile(`\]\([^)]*\)|[^\pL\pN _-]`) // from a heading, to make its anchor
	// mention matches a page that any file names by its URL, or by its path from the root.
	mention = regexp.MustCompile(`(?:/tidemark/blob/main/|[\s"(])(docs/[\w/-]+\.md(?:#[\w-]+)?)`)
)

func TestLinksAndAnchorsResolve(t *testing.T) {
	for _, link := range brokenLinks(t, os.DirFS(".")) {
		t.Error(link)
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	page := "# A `b`, c\n## Twice\n## Twice\n```\n# code\n[x](in-code)\n```\n" +
		"[ok](#a-b-c) [ok](#twice-1) [ok](../x.go) [ok](https://example.com) `[x](in-code)`\n" +
		"[x](#code) [x](b.md) ![x](c.svg) [x](a.md#twice-2)\n[x]: d.md\n"
	require.Equal(t,
		[]string{"docs/a.md: docs/a.md#code", "docs/a.md: docs/b.md", "docs/a.md: docs/c.svg", "docs/a.md: docs/a.md#twice-2",
			"docs/a.md: docs/d.md", "x.go: docs/e.md"},
		brokenLinks(t, fstest.MapFS{"docs/a.md": {Data: []byte(page)}, "x.go": {Data: []byte("// See docs/a.md and docs/e.md.")}}))
}

func TestIndexListsEveryPage(t *testing.T) {
	const index = "docs/README.md"
	pages := texts(t, os.DirFS("."), ".md")
	known := append(links(index, pages[index]), index)
	for name := range pages {
		if strings.HasPrefix(name, "docs/") && !slices.Contains(known, name) {
			t.Errorf("%s has no link to %s", index, name)
		}
	}
}

// brokenLinks returns "file: target" for each link or mention of something that does not exist, or
// that is only a pointer.
func brokenLinks(t *testing.T, tree fs.FS) (broken []string) {
	files := texts(t, tree, ".md", ".go", ".sh", ".proto", ".yml", ".yaml", ".json", ".html", ".1")
	delete(files, "manual_test.go")
	delete(files, "blocks_test.go")
	for _, name := range slices.Sorted(maps.Keys(files)) {
		var targets []string
		if path.Ext(name) == ".md" {
			targets = links(name, files[name])
		} else if strings.Contains(files[name], "docs/") { // much faster than the pattern
			for _, m := range mention.FindAllStringSubmatch(files[name], -1) {
				targets = append(targets, m[1])
			}
		}
		for _, target := range targets {
			file, anchor, _ := strings.Cut(target, "#")
			_, err := fs.Stat(tree, file)
			if err != nil || anchor != "" && !anchors(files[file])[anchor] {
				broken = append(broken, name+": "+target)
			}
		}
	}
	return broken
}

// texts returns the files with one of the extensions by their paths. It leaves out test data.
func texts(t *testing.T, tree fs.FS, extensions ...string) map[string]string {
	files := map[string]string{}
	require.NoError(t, fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "dist", "testdata", "vendor"}, entry.Name()):
			return fs.SkipDir
		case entry.IsDir() || !slices.Contains(extensions, path.Ext(name)):
			return nil
		}
		text, err := fs.ReadFile(tree, name)
		files[name] = string(text)
		return err
	}))
	require.NotEmpty(t, files)
	return files
}

// links returns the targets of a page's links within the repository, as paths from the root.
func links(name, text string) (targets []string) {
	prose := codeSpan.ReplaceAllString(manual.Prose(text), "")
	for _, m := range link.FindAllStringSubmatch(prose, -1) {
		target := m[1] + m[2]
		if own, ok := strings.CutPrefix(target, "https://github.com/tidemark/tidemark/blob/main/"); ok {
			targets = append(targets, own)
		} else if strings.HasPrefix(target, "#") {
			targets = append(targets, name+target)
		} else if !strings.Contains(target, "://") {
			targets = append(targets, path.Join(path.Dir(name), target))
		}
	}
	return targets
}

// anchors returns the anchors that GitHub gives the headings of a page.
func anchors(text string) map[string]bool {
	found := map[string]bool{}
	for _, m := range heading.FindAllStringSubmatch(manual.Prose(text), -1) {
		base := strings.ReplaceAll(dropped.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")
		anchor := base
		for n := 1; found[anchor]; n++ {
			anchor = base + "-" + strconv.Itoa(n)
		}
		found[anchor] = true
	}
	return found
}
