package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEachTargetMeasuresSomething(t *testing.T) {
	for _, table := range tables() {
		for _, i := range []int{(len(table.Rows) - 1) / 2, len(table.Rows) - 1} { // the first rows take seconds
			for _, target := range table.Targets {
				result, err := table.Rows[i].Measure(target, t.TempDir(), 5*time.Millisecond)
				require.NoError(t, err)
				if table.Unit != "per 100 commits" { // so short a time may see no message or sync
					require.Positive(t, result, "%s, %s", table.Rows[i].Name, target)
				}
			}
		}
	}
}
