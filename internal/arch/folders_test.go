package arch

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// folders lists the folders of this module from the top down. A package imports only from its own folder and from later
// ones. It belongs to the nearest folder above it, and the programs belong to the root.
var folders = []string{".", "internal/testkit", "wal", "internal/format", "recovery", "internal/lineage", "internal/frontfile", "internal/unfinished", "segment", "index", "internal"}

func folderOf(pkg string) int {
	for !slices.Contains(folders, pkg) {
		pkg = path.Dir(pkg)
	}
	return slices.Index(folders, pkg)
}

func TestImportsRunOneWayFromFolderToFolder(t *testing.T) {
	for _, from := range diagram {
		for imported := range strings.FieldsSeq(from.imports) {
			require.GreaterOrEqual(t, folderOf(imported), folderOf(from.pkg), "%s -> %s", from.pkg, imported)
		}
	}
}
