package share

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachGreedyPrincipalLeavesRoomForTheNext(t *testing.T) {
	var held Ledger
	total := 0
	for _, principal := range []string{"ann", "", "bob", "cy", "di", "ann", "bob"} {
		for ; Fits(principal, held[principal]+1, total+1, 10_000); total++ {
			held.Add(principal, 1)
		}
	}
	require.Equal(t, Ledger{"ann": 10_000, "bob": 1000, "cy": 200, "di": 40}, held)
	require.Equal(t, " (ann has 88 % of that)", held.Largest())
	require.Empty(t, Ledger{"": 1}.Largest())
}

func TestEvictionEvensTheOwnersOut(t *testing.T) {
	items, owner := []string{"c1", "b1", "b2", "a1", "a2", "a3", "a4"}, func(item string) byte { return item[0] }
	require.Equal(t, []string{"a1", "a2", "b1", "a3"}, Evict(items, owner, map[byte]int{'a': 4, 'b': 2, 'c': 1}, 4))
}
