package kafka

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write the list of APIs that docs/server/kafka.md links")

// checkList compares the generated end of a file with want. It keeps the introduction.
func checkList(t *testing.T, path, want string) {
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

func TestTheManualHasEachAPIWithItsVersions(t *testing.T) {
	var rows []string
	for key, a := range apis {
		rows = append(rows, fmt.Sprintf("%-30s %d-%d\n", key.Name(), a.oldest, a.newest))
	}
	slices.Sort(rows)
	checkList(t, "testdata/apis.txt", strings.Join(rows, ""))
}
