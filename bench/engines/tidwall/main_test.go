package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/bench/engines/internal/compare"
)

func TestEveryRowRuns(t *testing.T) {
	var out strings.Builder
	small := table(10)
	require.NoError(t, compare.Plan{Dir: t.TempDir(), Rounds: 1, For: time.Millisecond}.Run(&out, small))
	for _, row := range small.Rows {
		require.Contains(t, out.String(), row.Name)
	}
}
