package arch

import (
	"go/ast"
	"go/token"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The layers stand on the log, and not in it. These rules limit what a row of the diagram may allow.
const (
	layers       = "wal/archive wal/journal wal/machine wal/queue wal/streams"
	layerFormats = "internal/format/archivefile internal/format/machinefmt internal/format/queuefmt internal/format/raftfile internal/format/streamop"

	// machinery is the log below its API. A layer knows none of it.
	machinery = "wal/internal/backup wal/internal/chain wal/internal/commit wal/internal/holdsfile wal/internal/intake " +
		"wal/internal/supply wal/internal/tail wal/internal/viewer"
)

func TestLayersImportNoMachinery(t *testing.T) {
	for layer := range strings.FieldsSeq(layers) {
		imports, _ := importsOf(diagram, layer)
		for _, imported := range slices.Concat(imports, strings.Fields(core)) { // core is for the tests
			require.NotContains(t, strings.Fields(machinery), imported, "%s must ask package inner", layer)
		}
	}
}

// Without an import, a layer could still get a Line from a field or a result.
func TestLayersGetNoMachineryFromOtherPackages(t *testing.T) {
	var names []string
	for pkg := range strings.FieldsSeq(machinery) {
		names = append(names, path.Base(pkg))
	}
	leak := regexp.MustCompile(`\b(` + strings.Join(names, "|") + `)\.[A-Z]`)
	for layer := range strings.FieldsSeq(layers) {
		imports, _ := importsOf(diagram, layer)
		for _, imported := range imports {
			if !strings.HasPrefix(imported, "wal/internal/") {
				continue
			}
			decls, err := declarations("../../"+imported, nil)
			require.NoError(t, err)
			for _, d := range decls {
				if !strings.HasPrefix(d, "type Parts ") { // wal.Open passes them in
					require.NotRegexp(t, leak, d, "%s shows this to %s", imported, layer)
				}
			}
		}
	}
}

// The log asks the table in package kind. It knows only the journal, which changes what the files of a log mean.
func TestLogNamesNoLayer(t *testing.T) {
	c := &checker{files: token.NewFileSet()}
	packages, err := c.load(os.DirFS("../.."))
	require.NoError(t, err)
	layerWord := regexp.MustCompile(`(?i)archiv|machine|streams|consumer|ledger`)
	for _, pkg := range append(strings.Fields(machinery), "wal", "wal/internal/inner") {
		imports, _ := importsOf(diagram, pkg)
		for _, imported := range imports {
			require.NotContains(t, strings.Fields(layers+" "+layerFormats), imported, "%s must ask package kind", pkg)
		}
		require.NotEmpty(t, packages[pkg], pkg)
		for _, src := range slices.DeleteFunc(packages[pkg], func(src *source) bool { return src.test }) {
			for node := range ast.Preorder(src.ast) {
				if name, ok := node.(*ast.Ident); ok && layerWord.MatchString(name.Name) && name.Name != "AwaitArchive" { // a released option
					c.report(src, name, "%s names a layer", name.Name)
				}
			}
		}
	}
	require.Empty(t, c.found)
}
