package settings

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/kafka/listtest"
)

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
	listtest.Check(t, "../testdata/topic-configs.txt", acting+"\n"+idle)
}
