package arch

import (
	"bytes"
	"flag"
	"fmt"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write the API to testdata/api.txt")

// promised is the public API. Its file makes each change visible in a review. A package without names has all of its
// exported ones there.
var promised = []struct {
	pkg   string
	names []string
}{
	{"wal", nil},
	{"wal/files", nil},
	{"wal/journal", nil},
	{"wal/machine", nil},
	{"wal/queue", nil},
	{"wal/streams", nil},
	{"wal/waltest", nil},
	{"recovery", []string{"Inspect", "Report", "Refusal"}},
}

// TestAPIIsAsDescribed compares the API with testdata/api.txt, so that the diff of a commit shows
// each change. After a change, run
//
//	go test ./internal/arch -run APIIsAsDescribed -update
func TestAPIIsAsDescribed(t *testing.T) {
	var got strings.Builder
	for _, p := range promised {
		decls, err := declarations(filepath.Join("../..", p.pkg), p.names)
		require.NoError(t, err)
		require.NotEmpty(t, decls)
		fmt.Fprintf(&got, "package %s\n\n%s\n\n", p.pkg, strings.Join(decls, "\n"))
	}
	const file = "testdata/api.txt"
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(got.String()), 0o666))
	}
	want, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, string(want), got.String(), "if you changed the API on purpose, run this test with -update")
}

// declarations returns the exported declarations of the package in dir, sorted, without comments
// and bodies.
func declarations(dir string, names []string) (decls []string, err error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return nil, err
	}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		fset := token.NewFileSet()
		file, err := parser.ParseFile(fset, name, nil, parser.SkipObjectResolution) // without comments
		if err != nil {
			return nil, err
		}
		ast.FileExports(file)
		for _, d := range file.Decls {
			if g, ok := d.(*ast.GenDecl); ok && g.Tok == token.IMPORT || len(names) > 0 && !slices.Contains(names, declared(d)) {
				continue
			}
			if f, ok := d.(*ast.FuncDecl); ok {
				if f.Recv != nil && !ast.IsExported(receiver(f)) {
					continue
				}
				f.Body = nil
			}
			var b bytes.Buffer
			if err := format.Node(&b, fset, d); err != nil {
				return nil, err
			}
			decls = append(decls, b.String())
		}
	}
	slices.Sort(decls)
	return decls, nil
}

// receiver returns the name of the type that has the method f.
func receiver(f *ast.FuncDecl) string {
	t := f.Recv.List[0].Type
	if p, ok := t.(*ast.StarExpr); ok {
		t = p.X
	}
	switch generic := t.(type) {
	case *ast.IndexExpr:
		t = generic.X
	case *ast.IndexListExpr:
		t = generic.X
	}
	return t.(*ast.Ident).Name
}

// declared returns the name of a function or method, or of the first type in a declaration.
func declared(d ast.Decl) string {
	switch d := d.(type) {
	case *ast.FuncDecl:
		return d.Name.Name
	case *ast.GenDecl:
		if t, ok := d.Specs[0].(*ast.TypeSpec); ok {
			return t.Name.Name
		}
	}
	return ""
}
