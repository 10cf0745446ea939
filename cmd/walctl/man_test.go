package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// manPage is the man page in the repository.
const manPage = "docs/walctl.1"

func TestManPageIsThatOfTheHelp(t *testing.T) {
	page := walctl(memfs.NewMem(), "", "man").out
	if *update {
		require.NoError(t, os.WriteFile(filepath.Join(root, manPage), []byte(page), 0o666))
	}
	require.Equal(t, page, document(t, manPage))
	plain := strings.NewReplacer(`\-`, "-", `\e`, `\`, `\&`, "").Replace(page)
	for _, c := range all() {
		help := walctl(memfs.NewMem(), "", "help", c.name).out
		for _, line := range strings.Split(strings.TrimSpace(c.long), "\n") {
			require.Contains(t, help, line)
			require.Contains(t, plain, line, c.name)
		}
		for _, v := range c.prints {
			what, fields := fieldsOf(v)
			require.NotEmpty(t, what, "%T", v)
			for _, f := range fields {
				require.NotEmpty(t, f.name, "%T", v)
				require.NotEmpty(t, f.doc, "%T: %s", v, f.name)
				require.Contains(t, plain, f.doc)
			}
		}
	}
}
