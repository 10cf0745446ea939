package etcdraft_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/etcdraft"
)

func TestNodeThatOnlyVotesStaysSmall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := etcdraft.NewGroup(voters(1, 2, 3), nil)
		first.AppState = make([]byte, 2000) // each vote repeats it
		s, d := filled(t, first)
		for term := uint64(2); term <= 200; term++ {
			if term%40 == 0 {
				require.NoError(t, s.Close())
				s = open(t, on(d))
			}
			require.NoError(t, s.Save(update{HardState: hard(term, 2, 1)}))
			synctest.Wait()
			require.Less(t, d.Used(), int64(128<<10), "the log grows")
		}
		require.Equal(t, dump(s), dump(open(t, on(d.State().Oldest().Disk()))))
	})
}
