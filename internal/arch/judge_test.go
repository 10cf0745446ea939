package arch

import (
	"go/ast"
	"go/token"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// judges are the packages that may decide what the end of a segment means. The rigs in fuzz check their verdicts.
const judges = "segment recovery fuzz/..."

// evidence lists, by package, the names that only such a verdict needs.
var evidence = map[string][]string{
	"segment": {"StopLimit", "StopInvalid", "StopVersion", "StopRead"},
}

// evidenceMethods are the methods of segment.Scanner that look beyond the end of a scan.
var evidenceMethods = []string{"Claims", "Blank"}

// walctl is a module of its own, so the check of the core passes it by.
func TestWalctlLeavesVerdictsToRecovery(t *testing.T) {
	c := &checker{files: token.NewFileSet()}
	packages, err := c.load(os.DirFS("../../cmd/walctl"))
	require.NoError(t, err)
	require.NotEmpty(t, packages)
	for _, sources := range packages {
		for _, src := range sources {
			c.checkVerdicts(src)
		}
	}
	require.Empty(t, c.found)
}

// checkVerdicts reports code outside of judges that uses the evidence.
func (c *checker) checkVerdicts(src *source) {
	if src.test || admits(judges, src) {
		return
	}
	for node := range ast.Preorder(src.ast) {
		if name, ok := evidenceIn(src.ast, node); ok {
			c.report(src, node, "%s: ask package recovery what the end of a segment means", name)
		}
	}
}

func evidenceIn(file *ast.File, node ast.Node) (name string, ok bool) {
	switch node := node.(type) {
	case *ast.CallExpr:
		if method, ok := node.Fun.(*ast.SelectorExpr); ok {
			return method.Sel.Name, slices.Contains(evidenceMethods, method.Sel.Name)
		}
	case *ast.SelectorExpr:
		for pkg, names := range evidence {
			if qualifier, ok := node.X.(*ast.Ident); ok && qualifier.Name == nameOf(file, module+"/"+pkg) {
				return node.Sel.Name, slices.Contains(names, node.Sel.Name)
			}
		}
	}
	return "", false
}
