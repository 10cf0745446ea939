package lineage

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/segment"
)

func TestEmptyFileIsUnusedUnlessFrontNamesIt(t *testing.T) {
	for newest, wasBegun := range []bool{false, true} {
		var got []Link
		Walk(frontfile.Front{First: 1, Oldest: 1, Newest: uint64(newest)}, slices.Values([]uint64{1}), func(l Link) *segment.Pin {
			got = append(got, l)
			return nil
		})
		require.Equal(t, []Link{{ID: 1, WasBegun: wasBegun}}, got)
	}
}
