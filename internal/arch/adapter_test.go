package arch

import (
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Adapters show that the public API is enough for an engine. The go command would let them import
// all internal packages. They need only internal/owner, which keeps other writers out of their logs, and internal/detach.
const (
	adaptersImport     = "wal wal/archive wal/files wal/queue wal/streams recovery adapter/compress internal/owner internal/warnings internal/detach wal/tidwallkit internal/format/restoremark internal/vfs"
	adapterTestsImport = adaptersImport + " internal/testkit/combined internal/testkit/oracle wal/waltest internal/testkit/badpage internal/testkit/hang internal/testkit/codectest internal/testkit/scale internal/testkit/child internal/testkit/need internal/testkit/sample internal/testkit/storetest"
)

func TestAdaptersUseOnlyThePublicAPI(t *testing.T) {
	root, modules := os.DirFS("../.."), 0
	require.NoError(t, fs.WalkDir(root, "adapter", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Base(name) != "go.mod" {
			return err
		}
		modules++
		c, dir := &checker{files: token.NewFileSet()}, path.Dir(name)
		packages, err := c.load(os.DirFS(filepath.Join("../..", dir)))
		for _, sources := range packages {
			for _, src := range sources {
				c.checkAdapter(src, "adapter/"+strings.Split(dir, "/")[1])
			}
		}
		for _, v := range c.found {
			t.Errorf("%s/%v", dir, v)
		}
		return err
	}))
	require.Positive(t, modules)
}

// checkAdapter checks the imports of a file of the adapter in the directory own.
func (c *checker) checkAdapter(src *source, own string) {
	allowed := adaptersImport
	if src.test {
		allowed = adapterTestsImport
	}
	for _, spec := range src.ast.Imports {
		imported, ours := strings.CutPrefix(importPath(spec), module+"/")
		if ours && !strings.HasPrefix(imported+"/", own+"/") && !slices.Contains(strings.Fields(allowed), imported) {
			c.report(src, spec, "an adapter may not import %s", imported)
		}
	}
}
