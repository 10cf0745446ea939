package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// withoutRow has the calls with a context that need no row, and why.
var withoutRow = map[string]string{
	"pebblewal.DB.NewIterWithContext": "as in Pebble, the context is only for tracing",
	"s3store.Open":                    "it uses neither a log nor the bucket",
	"tidwallkit.Import":               "adapter/tidwall has the row of its only caller",
}

// Each exported call with a context must return when that ends, also while the disk hangs.
func TestEachCallWithAContextHasARow(t *testing.T) {
	root, found := os.DirFS("../.."), map[string]bool{}
	require.NoError(t, fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		top, _, _ := strings.Cut(name, "/")
		switch {
		case err != nil || name == ".":
			return err
		case entry.IsDir() && (!slices.Contains(strings.Fields("wal recovery segment index adapter"), top) ||
			slices.Contains(strings.Fields("internal testdata examples cmd"), entry.Name())):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		table := "wal/archive/deadline_test.go"
		if top == "adapter" {
			table = path.Dir(name) + "/deadline_test.go"
		}
		for _, call := range callsWithContext(t, "../../"+name) {
			found[call] = true
			rows, _ := fs.ReadFile(root, table) // a missing table has no row
			if withoutRow[call] == "" && !strings.Contains(string(rows), strconv.Quote(call)) {
				t.Errorf("%s takes a context: add the row %q to %s", call, call, table)
			}
		}
		return nil
	}))
	for _, call := range []string{"wal.Log.Reclaim", "machine.Machine.Do", "archive.Restore", "archive.Store.Put"} {
		require.Contains(t, found, call)
	}
	for call := range withoutRow {
		require.Contains(t, found, call, "remove it from withoutRow")
	}
}

// callsWithContext returns names such as wal.Log.Reclaim, also for the methods of interfaces.
func callsWithContext(t *testing.T, name string) (calls []string) {
	file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
	require.NoError(t, err)
	add := func(f *ast.FuncType, names ...string) {
		isContext := func(p *ast.Field) bool { return types.ExprString(p.Type) == "context.Context" }
		isHidden := func(name string) bool { return !token.IsExported(name) }
		if slices.ContainsFunc(f.Params.List, isContext) && !slices.ContainsFunc(names, isHidden) {
			calls = append(calls, file.Name.Name+"."+strings.Join(names, "."))
		}
	}
	for node := range ast.Preorder(file) {
		switch d := node.(type) {
		case *ast.FuncDecl:
			if d.Recv == nil {
				add(d.Type, d.Name.Name)
				continue
			}
			receiver, _, _ := strings.Cut(strings.TrimPrefix(types.ExprString(d.Recv.List[0].Type), "*"), "[")
			add(d.Type, receiver, d.Name.Name)
		case *ast.TypeSpec:
			if i, ok := d.Type.(*ast.InterfaceType); ok {
				for _, m := range i.Methods.List {
					if f, ok := m.Type.(*ast.FuncType); ok {
						add(f, d.Name.Name, m.Names[0].Name)
					}
				}
			}
		}
	}
	return calls
}
