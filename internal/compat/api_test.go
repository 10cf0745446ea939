package compat

import (
	"go/types"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

// sameAPI returns a guard that compares the public packages of a part with apidiff.
func sameAPI(part string) guard {
	return func(t *testing.T, release tree) (changes []string) {
		if !release.has(part) {
			return nil
		}
		modules := release.part(part).modules(t)
		require.NotEmpty(t, modules, "the modules of %s in %s", part, release.name)
		for _, dir := range modules {
			changes = append(changes, compareModule(t, release.part(part).part(dir), work.part(part).part(dir))...)
		}
		return changes
	}
}

func compareModule(t *testing.T, release, today tree) (changes []string) {
	own := publicPackages(t, release, "./...")
	require.NotEmpty(t, own, "the public packages in %s", release.dir)
	t.Logf("%s offers %s", release.name, strings.ReplaceAll(strings.Join(own, " "), rootModule+"/", ""))

	// A signature may have a type of a sibling module, and that type may have moved too.
	all := publicPackages(t, release, append([]string{"-deps"}, own...)...)
	was, now := load(t, release, all), load(t, today, all)
	require.Len(t, was, len(all), "the packages of %s that load", release.name)
	undoMoves(was, now)
	mergePrivate(was)
	mergePrivate(now)

	for _, path := range own {
		if now[path] == nil {
			changes = append(changes, strings.TrimPrefix(path, rootModule+"/")+": package removed, or it does not build")
			continue
		}
		for _, c := range apidiff.Changes(was[path], now[path]).Changes {
			symbol, change, _ := strings.Cut(strings.ReplaceAll(c.Message, rootModule+"/", ""), ": ")
			symbol = was[path].Name() + "." + decoration.ReplaceAllString(symbol, "")

			// wal.FS may gain methods. It mentions internal types, so no program can implement it.
			harmless := strings.HasPrefix(symbol, "wal.FS.") && change == "added"
			if !c.Compatible && !harmless {
				changes = append(changes, symbol+": "+change)
			}
		}
	}
	return changes
}

// decoration is the part of internal/log.(*wal.Log).Read that is not Log.Read.
var decoration = regexp.MustCompile(`\(\*|\)|\b[a-z][\w/]*\.`)

// publicPackages returns those of the project's packages from go list that a user can import.
func publicPackages(t *testing.T, module tree, args ...string) []string {
	list := []string{"list", "-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`}
	return slices.DeleteFunc(strings.Fields(run(t, module.dir, "go", append(list, args...)...)), func(path string) bool {
		return !strings.HasPrefix(path, rootModule) || private.MatchString(path)
	})
}

// load returns the packages that exist and build, by path.
func load(t *testing.T, module tree, paths []string) map[string]*types.Package {
	config := packages.Config{Dir: module.dir, Mode: packages.NeedName | packages.NeedTypes, BuildFlags: module.buildFlags()}
	list, err := packages.Load(&config, paths...)
	require.NoError(t, err)
	loaded := map[string]*types.Package{}
	for _, p := range list {
		if len(p.Errors) > 0 {
			t.Logf("%s in %s: %v", p.PkgPath, module.name, p.Errors)
		} else {
			loaded[p.PkgPath] = p.Types
		}
	}
	return loaded
}

// undoMoves gives each public type, in both trees, the package and the name that it has for the
// users of the release. A type may move to another package and leave an alias. Apidiff would report
// that as a change, and would not compare the fields and methods.
func undoMoves(was, now map[string]*types.Package) {
	for _, path := range slices.Sorted(maps.Keys(was)) {
		for _, name := range was[path].Scope().Names() {
			old := definedType(was[path], name)
			if old == nil {
				continue
			}
			// A type with several public names keeps one: its own, or else the first.
			if own := old.Obj(); own == was[path].Scope().Lookup(name) || was[own.Pkg().Path()] == nil {
				rename(old, was[path], name)
				if moved := definedType(now[path], name); moved != nil {
					rename(moved, now[path], name)
				}
			}
		}
	}
}

// mergePrivate puts the types without a public name into one package, so that they too may move.
func mergePrivate(loaded map[string]*types.Package) {
	internal := types.NewPackage("internal", "internal")
	for _, p := range loaded {
		for _, imported := range p.Imports() {
			for _, name := range imported.Scope().Names() {
				if named := definedType(imported, name); named != nil && private.MatchString(named.Obj().Pkg().Path()) {
					rename(named, internal, named.Obj().Name())
				}
			}
		}
	}
}

// definedType returns the type of this project that an exported name stands for, or nil.
func definedType(p *types.Package, name string) *types.Named {
	if p == nil {
		return nil
	}
	object, ok := p.Scope().Lookup(name).(*types.TypeName)
	if !ok || !object.Exported() {
		return nil
	}
	named, ok := types.Unalias(object.Type()).(*types.Named)
	if !ok || named.Obj().Pkg() == nil || !strings.HasPrefix(named.Obj().Pkg().Path(), rootModule) {
		return nil
	}
	return named.Origin()
}

func rename(named *types.Named, p *types.Package, name string) {
	*named.Obj() = *types.NewTypeName(named.Obj().Pos(), p, name, named)
}

func TestCoreLetsTypesMoveButNotShrink(t *testing.T) {
	module := func(files map[string]string) tree {
		m := tree{"a test", t.TempDir()}
		write(t, m.path("go.mod"), "module "+rootModule+"\ngo 1.25\n")
		for dir, text := range files {
			text = strings.ReplaceAll(text, `"M/`, `"`+rootModule+"/")
			write(t, m.path(dir, "x.go"), "package "+filepath.Base(dir)+"; "+text)
		}
		return m
	}
	before := module(map[string]string{
		"log":          `type Log struct{ Kept, Lost int }; func (l *Log) Self() *Log { return l }; func (*Log) Close() {}`,
		"user":         `import ("M/log"; "M/internal/old"); var Log *log.Log; var File old.File`,
		"gone":         ``,
		"internal/old": `type File int`,
	})
	after := module(map[string]string{
		"log":            `import "M/internal/moved"; type Log = moved.Core`,
		"user":           `import "M/internal/moved"; var Log *moved.Core; var File moved.File`,
		"internal/moved": `type File int; type Core struct{ Kept int }; func (c *Core) Self() *Core { return c }`,
	})
	want := []string{"gone: package removed, or it does not build", "log.Log.Lost: removed", "log.Log.Close: removed"}
	require.ElementsMatch(t, want, compareModule(t, before, after))
}
