// Package listtest checks the generated lists that docs/server/kafka.md links.
package listtest

import (
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write the lists that docs/server/kafka.md links")

// Check compares the generated end of a file with want. With -update it writes that end, and keeps the introduction.
func Check(t *testing.T, path, want string) {
	const mark = "-update\" writes the rest.\n\n"
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	intro, got, found := strings.Cut(string(text), mark)
	require.True(t, found, "%s lacks %q", path, mark)
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(intro+mark+want), 0o644))
		return
	}
	require.Equal(t, want, got)
}
