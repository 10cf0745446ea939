package etcdraft_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// fullOfOne returns the groups "big" and "other" on a disk that the first has filled, and its last index.
func fullOfOne(t *testing.T, keepFree int64) (g many, d *waltest.Disk, last uint64) {
	d = waltest.New(512)
	d.SetLimit(512 << 10)
	o := on(d)
	o.Log.KeepFree = keepFree
	g = openMany(t, dir, o)
	require.NoError(t, g.Create("big", "other"))
	require.NoError(t, g.of("big").Save(etcdraft.NewGroup(voters(1), nil)))
	for last = 1; ; last++ {
		u := sized(last+1, 3000)
		u.HardState = hard(1, 0, last+1)
		err := g.of("big").Save(u)
		if rest(); err != nil {
			require.ErrorIs(t, g.of("big").Close(), wal.ErrNoSpace)
			return g, d, last
		}
	}
}

func TestVotesLeaveRoomToCompact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _, last := fullOfOne(t, 0)
		term := uint64(1)
		for g.of("other").Save(update{HardState: hard(term, 1, 0)}) == nil {
			term++
		}
		require.Greater(t, term, uint64(20))
		require.NoError(t, g.of("big").CreateSnapshot(last, nil, nil))
		require.NoError(t, g.of("big").Compact(last))
	})
}

func TestSnapshotOfARefusedSaveLeavesNoFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, d, _ := fullOfOne(t, 128<<10)
		u := sized(1001, 100<<10)
		u.Snapshot = snapshot(1000, 1)
		require.ErrorIs(t, g.of("other").Save(u), wal.ErrNoSpace)
		require.Empty(t, snapshotFiles(d))
	})
}
