package compat

import (
	"archive/zip"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const rootModule = "github.com/tidemark/tidemark"

// private matches the paths that make no promise: internal code, and the project's own tools.
var private = regexp.MustCompile(`(^|/)(internal|testdata|examples|bench|fuzz|faults|check)(/|$)`)

// tree is the source of a release or of the work tree, or a part of it.
type tree struct{ name, dir string }

var (
	work    = tree{name: "the work tree"}
	scratch string // a directory for the whole run
)

func TestMain(m *testing.M) {
	var err error
	if work.dir, err = filepath.Abs("../.."); err != nil {
		panic(err)
	}
	if scratch, err = os.MkdirTemp("", "compat"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(scratch)

	// The user's settings must not point a command at the user's server, nor hide a module's go.work.
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "TIDEMARK_") || name == "GOWORK" {
			os.Unsetenv(name)
		}
	}
	m.Run()
}

// releases returns the commits of releases.txt, where a line is a hash or a tag. It skips the test if git does not have one.
func releases(t *testing.T) (all []tree) {
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = scratch
	}
	for _, name := range lines(t, "releases.txt") {
		id, err := exec.Command("git", "-C", work.dir, "rev-parse", "--verify", name+"^{commit}").Output()
		if err != nil {
			stop := t.Skipf
			if os.Getenv("CI") == "true" {
				stop = t.Fatalf
			}
			stop("the guards need git, and a clone with the commit or tag %s; git rev-parse: %v", name, err)
		}
		release := tree{name, filepath.Join(cache, "tidemark-compat", strings.TrimSpace(string(id)))}
		if !release.has("go.mod") {
			release.unpack(t)
		}
		all = append(all, release)
	}
	require.NotEmpty(t, all, "releases.txt")
	return all
}

// unpack creates the directory of a release in one step, since other lanes may run at the same time.
func (r tree) unpack(t *testing.T) {
	file := filepath.Join(t.TempDir(), "release.zip")
	run(t, work.dir, "git", "archive", "-o", file, r.name)
	archive, err := zip.OpenReader(file)
	require.NoError(t, err)
	defer archive.Close()

	require.NoError(t, os.MkdirAll(filepath.Dir(r.dir), 0o755))
	partial, err := os.MkdirTemp(filepath.Dir(r.dir), "partial")
	require.NoError(t, err)
	defer os.RemoveAll(partial)
	require.NoError(t, os.CopyFS(partial, archive))
	if err := os.Rename(partial, r.dir); !r.has("go.mod") {
		t.Fatalf("unpack %s: %v", r.name, err)
	}
}

func (r tree) path(names ...string) string { return filepath.Join(r.dir, filepath.Join(names...)) }
func (r tree) part(name string) tree       { return tree{r.name, r.path(name)} }

func (r tree) has(name string) bool {
	_, err := os.Stat(r.path(name))
	return err == nil
}

// files returns the files whose paths match the pattern. The paths are relative, with slashes.
func (r tree) files(t *testing.T, pattern string) (names []string) {
	wanted := regexp.MustCompile(pattern)
	require.NoError(t, fs.WalkDir(os.DirFS(r.dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && wanted.MatchString(name) {
			names = append(names, name)
		}
		return err
	}))
	return names
}

// modules returns the relative directories of the published modules of a part. The part is one
// module, or a directory of modules.
func (r tree) modules(t *testing.T) (dirs []string) {
	if r.has("go.mod") {
		return []string{"."}
	}
	for _, name := range r.files(t, `/go\.mod$`) {
		if !private.MatchString(name) {
			dirs = append(dirs, path.Dir(name))
		}
	}
	return dirs
}

// buildFlags returns the flags of the compiler. The work tree has none, so it shares its compiled packages
// with the plain tests. A release runs only briefly, so optimizing it would cost more than it saves.
func (r tree) buildFlags() []string {
	if r.name == work.name {
		return nil
	}
	return []string{"-gcflags=" + rootModule + "/...=-N -l -dwarf=false"}
}

// compile runs go build or go run in the tree, and returns the standard output.
func (r tree) compile(t *testing.T, verb string, args ...string) string {
	return run(t, r.dir, "go", slices.Concat([]string{verb}, r.buildFlags(), args)...)
}

// programs builds the commands of a part, once, and returns their files by name.
func (r tree) programs(t *testing.T) map[string]string {
	if built[r] != nil {
		return built[r]
	}
	var bin string
	if r.name == work.name {
		bin = r.build(t, scratch)
	} else {
		bin = r.keptBuild(t)
	}
	built[r] = map[string]string{}
	for _, name := range (tree{dir: bin}).files(t, "") {
		built[r][strings.TrimSuffix(name, ".exe")] = filepath.Join(bin, name)
	}
	return built[r]
}

// build links the commands of a part into a new directory within parent, and returns that directory.
func (r tree) build(t *testing.T, parent string) string {
	bin, err := os.MkdirTemp(parent, ".bin")
	require.NoError(t, err)
	commands, err := os.ReadDir(r.path("cmd"))
	require.NoError(t, err)
	for _, command := range commands { // each in its own directory, since it may be a module
		r.part("cmd/"+command.Name()).compile(t, "build", "-buildvcs=false", "-ldflags=-s", "-o", bin, ".")
	}
	return bin
}

// keptBuild returns the directory with the commands of a release. It stays for later runs, since a
// release never changes. It appears in one step, since other lanes may run at the same time.
func (r tree) keptBuild(t *testing.T) string {
	name := ".bin-" + runtime.GOOS + "-" + runtime.GOARCH + "-" + runtime.Version()
	if !r.has(name) {
		partial := r.build(t, r.dir)
		defer os.RemoveAll(partial)
		err := os.Rename(partial, r.path(name))
		require.True(t, r.has(name), "keep the commands of %s: %v", r.name, err)
	}
	return r.path(name)
}

var built = map[tree]map[string]string{}

// program returns the file of a command.
func (r tree) program(t *testing.T, name string) string {
	require.Contains(t, r.programs(t), name, "the commands of %s", r.name)
	return r.programs(t)[name]
}

// probe runs a program of testdata against the module in r, and returns its output.
func (r tree) probe(t *testing.T, name string) string {
	source := filepath.Join(t.TempDir(), "main.go")
	write(t, source, read(t, work.path("internal/compat/testdata", name, "main.go")))
	return r.compile(t, "run", source, t.TempDir())
}

// try runs a program in dir. It returns the standard output and the standard error.
func try(t *testing.T, dir, program string, args ...string) (stdout, stderr string, exit int) {
	t.Helper()
	var out, errs strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &out, &errs
	err := cmd.Run()
	if _, ran := errors.AsType[*exec.ExitError](err); !ran {
		require.NoError(t, err)
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

// run runs a program that must succeed, and returns the standard output.
func run(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	stdout, stderr, exit := try(t, dir, program, args...)
	if exit != 0 {
		t.Fatalf("in %s, %q has the exit code %d:\n%s%s", dir, slices.Insert(args, 0, program), exit, stdout, stderr)
	}
	return stdout
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	require.NoError(t, err)
	return string(text)
}

func write(t *testing.T, name, text string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o755))
	require.NoError(t, os.WriteFile(name, []byte(text), 0o644))
}
