package main

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/bench/engines/internal/compare"
)

func TestEachRowRuns(t *testing.T) {
	require.NoError(t, compare.Plan{Dir: t.TempDir(), Rounds: 1}.Run(io.Discard, table, streamTable))
}
