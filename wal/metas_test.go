package wal

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTruncateFrontDropsSegmentsWithOnlyOldMetas(t *testing.T) {
	for name, records := range map[string]int{"an empty log": 0, "a log with a record after them": 1} {
		for _, policy := range []SyncPolicy{SyncAlways, SyncNone} {
			t.Run(fmt.Sprint(name, "/", policy), func(t *testing.T) {
				truncations := 0
				l := open(t, Options{Sync: policy, Hooks: Hooks{Truncated: func(_, _ LSN) { truncations++ }}}).fill(10)
				l.truncateFront(11)
				for i := range 5 {
					l.setMeta(fmt.Sprint("vote ", i))
					require.NoError(t, l.Rotate())
				}
				l.fill(records)
				v := l.view()
				l.truncateFront(10)
				require.Len(t, l.Segments(), 6, "below FirstLSN, TruncateFront does nothing")

				l.truncateFront(11)
				require.Len(t, l.Segments(), 1, "the segments with only old metas are dropped")
				later()
				require.Len(t, v.Segments(), 1)
				l.close()
				require.Equal(t, 1, truncations, "only the first call changed FirstLSN")
				l.openAgain().is(11, 10+LSN(records))
				require.Equal(t, "vote 4", string(l.Meta()))
			})
		}
	}
}
