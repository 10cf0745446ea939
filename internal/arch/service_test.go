package arch

import (
	"fmt"
	"go/ast"
	"go/token"
	"io/fs"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

// serviceRules has the imports that the module in service must never have, outside its tests. All others are free.
// Each name is a package with all packages below it.
var serviceRules = []struct{ packages, never, why string }{
	{"client compact reason", "internal/engine internal/server internal/cluster internal/kafka internal/group internal/auth",
		"a user's program links no server"},
	{"examples", "internal",
		"users must be able to copy an example"},
	{"internal/engine", "client internal/server internal/cluster internal/kafka internal/group internal/auth internal/sockets",
		"the engine knows neither sockets nor callers"},
	{"internal/server internal/kafka internal/group", "client internal/cluster",
		"a protocol reaches other members only through the engine"},
	{"internal/engine/internal/single internal/engine/internal/partition internal/engine/internal/logset",
		"internal/engine/raft internal/engine/internal/replica internal/engine/internal/member internal/engine/internal/peers",
		"a single server runs without raft"},
	{"internal/engine/internal/catalog", "internal/engine/internal/storage internal/engine/internal/partition",
		"the rules of the catalog have no I/O"},
}

func TestServiceKeepsItsShape(t *testing.T) {
	for _, broken := range checkService(t, os.DirFS("../../service")) {
		t.Error(broken)
	}
}

func TestRulesOfTheServiceNameItsPackages(t *testing.T) {
	for _, rule := range serviceRules {
		for pkg := range strings.FieldsSeq(rule.packages + " " + rule.never) {
			require.DirExists(t, "../../service/"+pkg)
		}
	}
}

func TestBrokenRulesOfTheServiceAreFound(t *testing.T) {
	imports := func(pkg string) string { return fmt.Sprintf("import _ %q\n", module+"/service/"+pkg) }
	opens := fmt.Sprintf("import log %q\nvar _, _ = log.Open(``, &log.Options{})\n", module+"/wal")
	for _, c := range []struct{ file, text, want string }{
		{"client/a.go", imports("internal/entry"), ""},
		{"client/a_test.go", imports("internal/engine"), ""},
		{"client/a.go", imports("internal/engine/raft"), "client may not import internal/engine/raft: a user's program"},
		{"internal/engine/raft/a.go", imports("internal/auth"), "neither sockets nor callers"},
		{"internal/servertest/a.go", imports("internal/cluster"), ""},
		{"internal/engine/internal/storage/a.go", opens, ""},
		{"internal/engine/internal/single/a.go", opens, "wal.Open belongs in package storage"},
		{"internal/engine/internal/single/a.go", opens, "wal.Options belongs in package storage"},
	} {
		found := checkService(t, fstest.MapFS{c.file: {Data: []byte("package a\n" + c.text)}})
		if c.want == "" {
			require.Empty(t, found, c.file)
		} else {
			require.Contains(t, fmt.Sprint(found), c.want)
		}
	}
}

func checkService(t *testing.T, tree fs.FS) []violation {
	c := &checker{files: token.NewFileSet()}
	packages, err := c.load(tree)
	require.NoError(t, err)
	for dir, sources := range packages {
		for _, src := range sources {
			if src.test {
				continue
			}
			c.checkServiceImports(src)
			if within(dir, "internal/engine") && dir != "internal/engine/internal/storage" {
				c.checkOpensNoLog(src)
			}
		}
	}
	return c.found
}

// within reports whether pkg is one of the packages, or lies below one.
func within(pkg, packages string) bool {
	for tree := range strings.FieldsSeq(packages) {
		if strings.HasPrefix(pkg+"/", tree+"/") {
			return true
		}
	}
	return false
}

func (c *checker) checkServiceImports(src *source) {
	for _, spec := range src.ast.Imports {
		imported, ofService := strings.CutPrefix(importPath(spec), module+"/service/")
		for _, rule := range serviceRules {
			if ofService && within(src.pkg, rule.packages) && within(imported, rule.never) {
				c.report(src, spec, "%s may not import %s: %s", src.pkg, imported, rule.why)
			}
		}
	}
}

func (c *checker) checkOpensNoLog(src *source) {
	wal := nameOf(src.ast, module+"/wal")
	for node := range ast.Preorder(src.ast) {
		if s, ok := node.(*ast.SelectorExpr); ok && (s.Sel.Name == "Open" || s.Sel.Name == "Options") {
			if pkg, ok := s.X.(*ast.Ident); ok && pkg.Name == wal {
				c.report(src, s, "wal.%s belongs in package storage", s.Sel.Name)
			}
		}
	}
}
