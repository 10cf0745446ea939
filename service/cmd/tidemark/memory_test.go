package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMemoryLimitRisesOnlyForALastingNeed(t *testing.T) {
	p := pacer{budgets: 384 << 20}
	percent, limit := p.next(8<<20, 20<<20)
	require.Equal(t, 400, percent, "a small heap may grow by 32 MiB")
	require.Equal(t, p.budgets, limit)

	for range 3 {
		_, limit = p.next(350<<20, 400<<20)
		require.Equal(t, p.budgets, limit, "the need may be garbage")
	}
	percent, limit = p.next(350<<20, 400<<20)
	require.Equal(t, 100, percent)
	require.EqualValues(t, 500<<20, limit)

	_, limit = p.next(8<<20, 20<<20)
	require.Equal(t, p.budgets, limit, "it falls at once")
}
