package arch

import (
	"go/build"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestPictureShowsTheDiagram compares docs/layers.d2 with diagram. Each arrow must be an import
// that diagram allows, and each package below wal must be in the picture.
func TestPictureShowsTheDiagram(t *testing.T) {
	text, err := os.ReadFile("../../docs/layers.d2")
	require.NoError(t, err)
	packages, shown := map[string]string{}, map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^(\w+): "([\w/]+)`).FindAllStringSubmatch(string(text), -1) {
		packages[m[1]], shown[m[2]] = m[2], true
	}
	imports := map[string][]string{}
	for _, row := range diagram {
		imports[row.pkg] = strings.Fields(row.imports)
	}
	arrows := regexp.MustCompile(`(?m)^(\w+) -> (\w+)$`).FindAllStringSubmatch(string(text), -1)
	require.NotEmpty(t, arrows)
	for _, m := range arrows {
		require.Contains(t, imports[packages[m[1]]], packages[m[2]], m[0])
	}
	for _, pkg := range append(imports["wal"], "wal", "index") {
		require.True(t, shown[pkg] || pkg == "internal/warnings", pkg) // a default logger is no layer
	}
}

// TestPictureOfTheRepositoryShowsImports compares docs/architecture.d2 with the code. Each arrow must be an import.
func TestPictureOfTheRepositoryShowsImports(t *testing.T) {
	text, err := os.ReadFile("../../docs/architecture.d2")
	require.NoError(t, err)
	directory := strings.NewReplacer(".", "/", "_", "/", "engine.face", "internal/engine", "engine", "internal/engine").Replace
	arrows := regexp.MustCompile(`(?m)^([\w.]+) -> ([\w.]+)$`).FindAllStringSubmatch(string(text), -1)
	require.NotEmpty(t, arrows)
	for _, m := range arrows {
		from, err := build.ImportDir("../../"+directory(m[1]), 0)
		require.NoError(t, err, m[0])
		require.Contains(t, from.Imports, module+"/"+directory(m[2]), m[0])
	}
}
