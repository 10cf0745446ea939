package hashiraft

import (
	"fmt"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/badpage"
)

// Raft would take ErrLogNotFound for a compacted entry, and a missing vote for none.
func TestBadPageCostsOnlyItsEntries(t *testing.T) {
	data := func(index uint64) []byte { return fmt.Appendf(nil, "<%d>%1500s", index, "") }
	onBoth(t, func(t *testing.T, k kind) {
		s := k.create(t, 1, func(o *Options) { o.Log.SegmentSize = 64 << 10 })
		for index := uint64(2); index <= 60; index++ {
			require.NoError(t, s.StoreLog(&raft.Log{Index: index, Term: 1, Data: data(index)}))
			require.NoError(t, s.SetUint64(keyTerm, index))
		}
		require.NoError(t, s.Close())
		lost := 0
		for _, page := range badpage.All(t, s.disk, "raft") {
			c, err := k.open("raft", nil, on(page.Copy(s.disk)))
			if err != nil { // the page may hide the end
				page.IsBlamed(t, err)
				continue
			}
			require.Equal(t, uint64(60), must(c.LastIndex()))
			require.Equal(t, uint64(60), must(c.GetUint64(keyTerm)))
			for index := uint64(2); index <= 60; index++ {
				var e raft.Log
				err := c.GetLog(index, &e)
				if err != nil && page.Hides(data(index)) {
					page.IsBlamed(t, err)
					lost++
					continue
				}
				require.NoError(t, err)
				require.Equal(t, data(index), e.Data)
			}
			require.NoError(t, c.StoreLog(&raft.Log{Index: 61, Term: 1}))
			require.NoError(t, c.DeleteRange(1, 60))
			require.NoError(t, c.Close())
		}
		require.NotZero(t, lost)
	})
}
