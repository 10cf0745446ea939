package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestEachTargetMeasuresSomething(t *testing.T) {
	for _, table := range tables(64) {
		for _, row := range table.Rows {
			for _, target := range table.Targets {
				rate, err := row.Measure(target, t.TempDir(), time.Millisecond)
				require.NoError(t, err)
				require.Positive(t, rate, "%s, %s", row.Name, target)
			}
		}
	}
}

func TestEachTargetKeepsTheSameEntries(t *testing.T) {
	const early = compactEvery - 3 // this group compacts with entry 3
	for _, target := range table(64).Targets {
		s, err := load{groups: compactEvery, writers: 1}.open(target, t.TempDir())
		require.NoError(t, err)
		data := make([]byte, 2*entrySize)
		for index := uint64(1); index <= 5; index++ {
			require.NoError(t, s.step([]save{saveOf(0, index, data), saveOf(early, index, data)}))
		}
		require.NoError(t, s.settle())
		for group, want := range map[int][2]uint64{0: {1, 5}, early: {3, 5}} {
			first, last, err := s.(store).bounds(group)
			require.NoError(t, err)
			require.Equal(t, want, [2]uint64{first, last}, target)
		}
		require.NoError(t, s.Close())
	}
}
