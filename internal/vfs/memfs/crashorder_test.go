package memfs

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
)

func TestOrderedNamesSurviveAsAPrefix(t *testing.T) {
	c := NewCrash(512)
	c.OrderNames()
	create := func(name string) vfs.File {
		f, err := c.Create(name)
		require.NoError(t, err)
		return f
	}
	leaves := func(want ...string) {
		t.Helper()
		s, got := c.State(), map[string]bool{}
		s.Each(1000, 1, func(picks []int) bool {
			require.Equal(t, s.Hash(picks), s.Hash(s.Effective(picks)))
			got[strings.Join(slices.Sorted(maps.Keys(s.Image(picks).Dump().Files)), " ")] = true
			return true
		})
		require.ElementsMatch(t, want, slices.Collect(maps.Keys(got)))
	}
	require.NoError(t, c.Mkdir("d"))
	create("a")
	b := create("d/b")
	create("e")
	leaves("", "a", "a d/b", "a d/b e")
	require.NoError(t, b.Sync())
	leaves("a d/b", "a d/b e")
	require.NoError(t, c.Rename("d/b", "d/c"))
	require.NoError(t, c.Remove("a"))
	leaves("a d/b", "a d/b e", "a d/c e", "d/c e")
	require.NoError(t, c.SyncDir("d"))
	leaves("a d/c e", "d/c e")
}
