package etcdraft_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestRetryWaitsForSpace(t *testing.T) {
	onBoth(t, func(t *testing.T, k kind) {
		d := waltest.New(512)
		var calls []int
		o := &etcdraft.Options{Files: d, Log: wal.Options{FS: d.FS(), KeepFree: -1}, Retry: func(err error, attempts int) bool {
			require.ErrorIs(t, err, wal.ErrNoSpace)
			if calls = append(calls, attempts); len(calls) == 2 {
				d.SetLimit(0)
			}
			return len(calls) <= 2
		}}
		s := k.open(t, o)
		require.NoError(t, s.Save(etcdraft.NewGroup(voters(1), nil)))
		saveOnFullDisk := func(index uint64, size int) error {
			list := entries(index, 1)
			list[0].Data = make([]byte, size)
			d.SetLimit(d.Used())
			return s.Save(update{Entries: list})
		}
		require.NoError(t, saveOnFullDisk(2, 1<<20))
		require.ErrorIs(t, saveOnFullDisk(3, 12<<20), wal.ErrNoSpace) // more than a segment that is made ahead
		require.Equal(t, []int{1, 2, 1}, calls)
		require.EqualValues(t, 2, must(k.open(t, on(d.State().Oldest().Disk())).LastIndex()))
	})
}
