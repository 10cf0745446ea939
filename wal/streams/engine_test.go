package streams_test

import (
	"io/fs"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

// These tests are about the shard of Example_engine.

func shardOn(t *testing.T, disk *waltest.Disk) (*streams.Set, *shard) {
	t.Helper()
	set, err := streams.Open("set", &streams.Options{Log: wal.Options{FS: disk.FS(), SegmentSize: wal.MinSegmentSize}})
	require.NoError(t, err)
	t.Cleanup(func() { set.Close() })
	s, err := openShard(set, disk, ".", "east")
	require.NoError(t, err)
	return set, s
}

func TestShardSurvivesAPowerLossDuringItsSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the clock stands, so no timer syncs the second record
		disk := waltest.New(512)
		_, s := shardOn(t, disk)
		require.NoError(t, s.add("acknowledged"))
		_, err := s.order("under way")
		require.NoError(t, err)
		var states []*waltest.State
		disk.OnChange(func(waltest.Call) { states = append(states, disk.State()) })
		require.NoError(t, s.snapshot())
		disk.OnChange(nil)

		for _, state := range append(states, disk.State()) {
			for image := range state.Images(3, 1) {
				after := image.Disk()
				set, s := shardOn(t, after)
				require.NoError(t, s.add("later"))
				require.NoError(t, set.Close())
				_, s = shardOn(t, after)
				require.Subset(t, s.Counts, map[string]int{"acknowledged": 1, "later": 1})
				require.LessOrEqual(t, s.Counts["under way"], 1)
			}
		}
	})
}

func TestShardRefusesASnapshotWithoutItsStream(t *testing.T) {
	disk := waltest.New(512)
	set, s := shardOn(t, disk)
	require.NoError(t, s.snapshot())
	require.NoError(t, s.stream.Delete())
	_, err := openShard(set, disk, ".", "east")
	require.ErrorIs(t, err, fs.ErrNotExist)
}

func TestShardIsSafeForAnyGoroutine(t *testing.T) {
	const goroutines, rounds = 4, 5
	disk := waltest.New(512)
	set, s := shardOn(t, disk)
	disk.SetSyncTime(time.Millisecond) // so that the snapshots overlap
	var callers sync.WaitGroup
	for range goroutines {
		callers.Go(func() {
			for range rounds {
				assert.NoError(t, s.add("apples"))
				assert.NoError(t, s.snapshot())
			}
		})
	}
	callers.Wait()
	require.NoError(t, set.Close())
	_, s = shardOn(t, disk)
	require.Equal(t, map[string]int{"apples": goroutines * rounds}, s.Counts)
}
