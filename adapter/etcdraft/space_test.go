package etcdraft_test

import (
	"cmp"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// fill commits entries of that size until the disk is full, and closes s. It returns their number.
func fill(t *testing.T, s opened, size int) (n int) {
	for ; ; n++ {
		list := entries(must(s.LastIndex())+1, 1)
		list[0].Data = make([]byte, size)
		if err := s.Save(update{HardState: hard(1, 0, list[0].GetIndex()), Entries: list}); err != nil {
			require.ErrorIs(t, err, wal.ErrNoSpace)
			require.ErrorIs(t, s.Close(), wal.ErrNoSpace)
			return n
		}
	}
}

func TestFullDiskHasRoomForASnapshot(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		const disk = 2 << 20
		for _, c := range []struct {
			keepFree        int64
			entry, snapshot int
		}{
			{keepFree: 0, entry: 3000, snapshot: 400 << 10},
			{keepFree: 0, entry: 70_000, snapshot: 0},
			{keepFree: 100 << 10, entry: 9000, snapshot: 50 << 10},
		} {
			d := waltest.New(512)
			d.SetLimit(disk)
			o := &etcdraft.Options{Files: d, Log: wal.Options{FS: d.FS(), KeepFree: c.keepFree}}
			if k == inSet { // its default exceeds this disk
				o.Log.SegmentSize, o.Log.KeepFree = 128<<10, cmp.Or(c.keepFree, 1<<20)
			}
			s := k.open(t, o)
			require.NoError(t, s.Save(etcdraft.NewGroup(voters(1), nil)))
			for range 3 {
				require.Greater(t, fill(t, s, c.entry)*c.entry, disk/8, "%+v: the space has not come back", c)
				s = k.open(t, o)
				last := must(s.LastIndex())
				require.NoError(t, s.CreateSnapshot(last, nil, make([]byte, c.snapshot)), "%+v: no room for the snapshot", c)
				require.NoError(t, s.Compact(last))
				if k == inSet { // or it does so in the background
					require.NoError(t, s.groups.Set().Reclaim(t.Context()))
				}
			}
		}
	})
}

func TestNegativeKeepFreeLetsEntriesFillTheDisk(t *testing.T) {
	d := waltest.New(512)
	d.SetLimit(256 << 10)
	s := inLog.open(t, &etcdraft.Options{Files: d, Log: wal.Options{FS: d.FS(), KeepFree: -1}})
	require.Greater(t, fill(t, s, 10<<10), 15)
}

// The limit is about half of what the votes write. A set reclaims in the background, so its peak varies.
func TestNodeThatOnlyVotesStaysSmall(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		synctest.Test(t, func(t *testing.T) {
			first := etcdraft.NewGroup(voters(1, 2, 3), nil)
			first.AppState = make([]byte, 2000) // each vote repeats it
			s, d := k.filled(t, first)
			for term := uint64(2); term <= 200; term++ {
				if term%40 == 0 {
					require.NoError(t, s.Close())
					s = k.open(t, on(d))
				}
				require.NoError(t, s.Save(update{HardState: hard(term, 2, 1)}))
				synctest.Wait()
				require.Less(t, d.Used(), int64(192<<10), "the log grows")
			}
			require.Equal(t, dump(s), dump(k.open(t, on(d.State().Oldest().Disk()))))
		})
	})
}
