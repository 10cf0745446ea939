// Package manual gives tests the pages of the server's manual, which lie outside this module.
package manual

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// Page returns the text of a file in the repository's docs/server, such as "start.md".
func Page(t *testing.T, name string) string {
	t.Helper()
	module, err := os.Getwd()
	require.NoError(t, err)
	for ; module != filepath.Dir(module); module = filepath.Dir(module) {
		if _, err := os.Stat(filepath.Join(module, "go.mod")); err == nil {
			break
		}
	}
	// The cache of "go test" watches only paths that begin with the module's directory. After
	// filepath.Join had removed the "..", a changed page would not run the test again.
	page, err := os.ReadFile(module + filepath.FromSlash("/../docs/server/"+name))
	require.NoError(t, err)
	return string(page)
}
