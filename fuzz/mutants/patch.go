package main

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"
)

// mutant is a patch file. Its fields are those of the package comment.
type mutant struct {
	file  string // below the root of the repository, with slashes
	name  string // of the file, without its directory and .patch
	rule  string
	pkg   string // such as ./wal
	test  string
	run   string
	args  string
	says  string
	guard string
	files []filePatch
}

// filePatch has the changes to one file.
type filePatch struct {
	path  string // below the root of the repository, with slashes
	hunks []hunk
}

// hunk replaces old lines by new ones. Each line ends with a newline.
type hunk struct {
	line     int // line number in the patch, for errors
	old, new string
}

const patchExt = ".patch"

// loadMutants reads the patches in a directory of tree, sorted by name.
func loadMutants(tree fs.FS, dir string) ([]*mutant, error) {
	names, err := fs.ReadDir(tree, dir)
	if err != nil {
		return nil, err
	}
	var all []*mutant
	for _, e := range names {
		file := path.Join(dir, e.Name())
		text, err := fs.ReadFile(tree, file)
		if err != nil {
			return nil, err
		}
		m, err := parseMutant(file, string(text))
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	return all, nil
}

// parseMutant reads one patch.
func parseMutant(file, text string) (*mutant, error) {
	m := &mutant{file: file, name: strings.TrimSuffix(path.Base(file), patchExt)}
	if path.Ext(file) != patchExt {
		return nil, fmt.Errorf("%s: the name must end in %s", file, patchExt)
	}
	head, diff, found := strings.Cut(text, "\n\n")
	if !found {
		return nil, fmt.Errorf("%s: no empty line before the diff", file)
	}
	if err := m.parseHead(head); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	if err := m.parseDiff(diff, strings.Count(head, "\n")+3); err != nil {
		return nil, fmt.Errorf("%s:%w", file, err)
	}
	return m, nil
}

func (m *mutant) parseHead(head string) error {
	var kills string
	fields := map[string]*string{"rule": &m.rule, "kills": &kills, "run": &m.run, "args": &m.args, "says": &m.says, "guard": &m.guard}
	for _, line := range strings.Split(head, "\n") {
		key, value, _ := strings.Cut(line, ":")
		field, ok := fields[key]
		if !ok || *field != "" {
			return fmt.Errorf("unknown or repeated field: %q", line)
		}
		*field = strings.TrimSpace(value)
	}
	var ok bool
	m.pkg, m.test, ok = strings.Cut(kills, " ")
	if !ok || m.rule == "" || (m.says == "") == (m.guard == "") {
		return fmt.Errorf("want the fields rule, kills with a package and a test, and either says or guard")
	}
	if _, err := regexp.Compile(m.pattern()); err != nil {
		return err
	}
	return nil
}

// pattern returns the argument of go test -run.
func (m *mutant) pattern() string {
	if m.run != "" {
		return m.run
	}
	return "^" + strings.ReplaceAll(m.test, "/", "$/^") + "$"
}

// parseDiff reads a unified diff. Its first line has the number n in the patch.
func (m *mutant) parseDiff(diff string, n int) error {
	var file *filePatch
	var at *hunk
	for _, line := range strings.Split(strings.TrimSuffix(diff, "\n"), "\n") {
		switch {
		case strings.HasPrefix(line, "--- a/"):
			file, at = nil, nil
		case strings.HasPrefix(line, "+++ b/"):
			m.files = append(m.files, filePatch{path: line[len("+++ b/"):]})
			file = &m.files[len(m.files)-1]
		case strings.HasPrefix(line, "@@ ") && file != nil:
			file.hunks = append(file.hunks, hunk{line: n})
			at = &file.hunks[len(file.hunks)-1]
		case at == nil:
			return fmt.Errorf("%d: not a line of a unified diff: %q", n, line)
		case line == "" || line[0] == ' ':
			text := strings.TrimPrefix(line, " ") + "\n"
			at.old, at.new = at.old+text, at.new+text
		case line[0] == '-':
			at.old += line[1:] + "\n"
		case line[0] == '+':
			at.new += line[1:] + "\n"
		default:
			return fmt.Errorf("%d: not a line of a unified diff: %q", n, line)
		}
		n++
	}
	if len(m.files) == 0 {
		return fmt.Errorf("%d: the diff is missing", n)
	}
	return nil
}

// apply returns text with the hunks applied. The old lines of each must be in text exactly once.
func (f *filePatch) apply(text string) (string, error) {
	for _, h := range f.hunks {
		if h.old == "" || h.old == h.new {
			return "", fmt.Errorf("the hunk at line %d has no old lines, or changes nothing", h.line)
		}
		at := places(text, h.old)
		if len(at) != 1 {
			return "", fmt.Errorf("the old lines of the hunk at line %d stand %d times in %s, want once", h.line, len(at), f.path)
		}
		text = text[:at[0]] + h.new + text[at[0]+len(h.old):]
	}
	return text, nil
}

// places returns the offsets in text at which these whole lines are.
func places(text, lines string) (at []int) {
	for i := 0; i < len(text); {
		if strings.HasPrefix(text[i:], lines) {
			at = append(at, i)
		}
		_, rest, _ := strings.Cut(text[i:], "\n")
		i = len(text) - len(rest)
	}
	return at
}
