package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// choice says which mutants the caller wants. The zero value chooses all.
type choice struct {
	dir      string   // the only directory of patches
	patterns []string // regexps, and one must match the name
	since    string   // a commit
	part     part
}

// mutants returns the chosen mutants of the checkout at root. A directory or a pattern without a
// mutant is an error. A part or a change without one is not.
func (c choice) mutants(root string) ([]*mutant, error) {
	names, err := regexp.Compile(strings.Join(c.patterns, "|"))
	if err != nil {
		return nil, err
	}
	all, err := c.load(os.DirFS(root))
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(m *mutant) bool { return !names.MatchString(m.name) })
	if len(all) == 0 {
		return nil, fmt.Errorf("no mutant has a name that matches %q", names)
	}

	all = c.part.of(all) // before since, so that a change moves no mutant to another part
	if c.since == "" {
		return all, nil
	}
	changed, err := changedFiles(root, c.since)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(m *mutant) bool { return !slices.ContainsFunc(changed, m.dependsOn) }), nil
}

// load reads the mutants of c.dir, or of all directories.
func (c choice) load(tree fs.FS) ([]*mutant, error) {
	if c.dir != "" {
		return loadMutants(tree, path.Clean(filepath.ToSlash(c.dir)))
	}
	var all []*mutant
	err := fs.WalkDir(tree, ".", func(dir string, e fs.DirEntry, err error) error {
		switch {
		case err != nil || !e.IsDir():
			return err
		case dir != "." && strings.HasPrefix(e.Name(), "."):
			return fs.SkipDir
		case !hasPatches(dir):
			return nil
		}
		more, err := loadMutants(tree, dir)
		all = append(all, more...)
		return err
	})
	return all, err
}

// hasPatches reports whether dir is a directory of mutants.
func hasPatches(dir string) bool {
	return dir == "fuzz/mutants/patches" || strings.HasSuffix("/"+dir, "/testdata/mutants")
}

// part is part i of n, from 1. The zero value is the whole.
type part struct{ i, n int }

func (p *part) set(text string) error {
	first, second, _ := strings.Cut(text, "/")
	i, errI := strconv.Atoi(first)
	n, errN := strconv.Atoi(second)
	if errI != nil || errN != nil || i < 1 || i > n {
		return errors.New("want I/N with I from 1 to N, such as 2/5")
	}
	*p = part{i, n}
	return nil
}

// of returns every n-th mutant. So each part gets its share of the directories with slow tests.
func (p part) of(all []*mutant) []*mutant {
	if p.n == 0 {
		return all
	}
	var share []*mutant
	for i := p.i - 1; i < len(all); i += p.n {
		share = append(share, all[i])
	}
	return share
}

// changedFiles returns the files below root that differ from the commit ref, including those that
// git does not track yet. A file that was renamed has both names.
func changedFiles(root, ref string) ([]string, error) {
	tracked, err := output(root, "git", "diff", "-z", "--name-only", "--no-renames", "--relative", "--end-of-options", ref, "--")
	if err != nil {
		return nil, err
	}
	untracked, err := output(root, "git", "ls-files", "-z", "--others", "--exclude-standard")
	if err != nil {
		return nil, err
	}
	return strings.FieldsFunc(tracked+untracked, func(r rune) bool { return r == 0 }), nil
}

// dependsOn reports whether file is the patch of m, or belongs to a patched package or to the package
// of the test. The directory testdata belongs to its package, except for the patches in it.
func (m *mutant) dependsOn(file string) bool {
	dir := path.Dir(file)
	if hasPatches(dir) {
		return file == m.file
	}
	pkg, _, _ := strings.Cut(dir+"/", "/testdata/")
	pkg = path.Clean(pkg)
	return pkg == path.Clean(m.pkg) || slices.ContainsFunc(m.files, func(f filePatch) bool { return pkg == path.Dir(f.path) })
}
