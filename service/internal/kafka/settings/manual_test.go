package settings

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write the list of configs that docs/server/kafka.md links")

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

func TestTheManualHasEachConfig(t *testing.T) {
	require.True(t, slices.IsSortedFunc(settings, func(a, b setting) int { return cmp.Compare(a.name, b.name) }))
	const columns = "%-40s %-11s %s\n"
	acting := fmt.Sprintf(columns, "WITH AN EFFECT", "DEFAULT", "NOTES")
	idle := fmt.Sprintf(columns, "WITHOUT AN EFFECT", "DEFAULT", "WHY")
	for _, s := range settings {
		standard := strings.Replace(cmp.Or(s.byDefault, "none"), never, "no limit", 1)
		note := strings.ReplaceAll(s.note, ". ", ".\n"+strings.Repeat(" ", 53)) // one sentence a line
		row := fmt.Sprintf(columns, s.name, standard, note)
		if s.effect.set != nil {
			acting += row
		} else {
			idle += row
		}
	}
	checkList(t, "../testdata/topic-configs.txt", acting+"\n"+idle)
}
