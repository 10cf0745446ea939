package memfs_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// sizeOf returns the size of the file a in an image.
func sizeOf(t *testing.T, s *memfs.State, picks []int) int {
	return len(strings.TrimPrefix(show(t, s.Image(picks), "."), "a="))
}

func TestFileMayEndAtEachUnitWithinACall(t *testing.T) {
	for call, want := range map[string][]int{
		"write a 3 DEFGHIJKLMN": {3, 4, 8, 12, 14},
		"write a 13 N":          {3, 4, 8, 12, 14},
		"write a 3 DEFGH":       {3, 4, 8},
		"alloc a 14":            {3, 4, 8, 12, 14},
		"trunc a 14":            {3, 14},
	} {
		c := memfs.NewCrash(4)
		play(t, c, "create a", "write a 0 ABC", "sync a", "syncdir .", call)
		s := c.State()
		picks := s.Newest()
		var got []int
		for picks[0] = range s.Choices()[0].N {
			got = append(got, sizeOf(t, s, picks))
		}
		require.Equal(t, want, got, call)
	}
}

func TestShortEndsAreThoseOfTheLastGrowth(t *testing.T) {
	c := memfs.NewCrash(4)
	play(t, c, "create a", "syncdir .", "write a 0 AB")
	require.Empty(t, c.State().ShortEnds())
	play(t, c, "write a 2 CDEF", "write a 6 GHIJKLMNOPQRSTUVWXYZ", "write a 26 A")
	s := c.State()
	var got []string
	for _, picks := range s.ShortEnds() {
		size, within := s.EndsWithin(s.Parts()[0], picks)
		got = append(got, fmt.Sprint(show(t, s.Image(picks), "."), " ", size, within))
		require.Contains(t, picksOf(t, s, 32, 1), fmt.Sprint(picks))
	}
	require.Equal(t, []string{"a=ABCDEFGH 8 true", "a=ABCDEFGHIJKLMNOP 16 true", "a=ABCDEFGHIJKLMNOPQRSTUVWX 24 true"}, got)
}

func TestSizesWithinALargeWriteLeaveRoomForTheOthers(t *testing.T) {
	c := memfs.NewCrash(4)
	play(t, c, "create a", "syncdir .", "write a 0 "+strings.Repeat("A", 401), "write a 401 "+strings.Repeat("B", 401))
	s := c.State()
	drawn := map[int]int{}
	s.Each(1000, 1, func(picks []int) bool {
		drawn[sizeOf(t, s, picks)]++
		return true
	})
	require.Greater(t, drawn[401], 10)
	require.Greater(t, len(drawn), 10)
}

// The last size is also the boundary of a unit within the first write.
func TestFailedSyncKeepsTheNewestSizeLast(t *testing.T) {
	c := memfs.NewCrash(4)
	play(t, c, "create a", "syncdir .", "write a 0 ABCDEF", "trunc a 0", "write a 0 WXYZ", "fail a", "sync a")
	s := c.State()
	require.Equal(t, "a=WXYZ", show(t, s.Image(s.Newest()), "."))
}
