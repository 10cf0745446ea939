package queue_test

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/queue"
	"github.com/tidemark/tidemark/wal/waltest"
)

// burst puts and acknowledges item 1. That leaves a large segment and an unused next one, until the queue shrinks.
func (r *rig) burst() {
	r.t.Helper()
	c := r.consumer("a")
	r.put(1, 1<<20)
	require.NoError(r.t, c.DropBefore(2))
	pass(500 * time.Millisecond)
	require.Greater(r.t, r.disk.Used(), int64(4<<20))
}

// awaitShrink checks that an idle queue keeps only one segment, in a small file.
func (r *rig) awaitShrink() {
	r.t.Helper()
	pass(5 * time.Second)
	segments := r.Log().Segments()
	require.Len(r.t, segments, 1)
	file, err := r.disk.Stat(segments[0].Path)
	require.NoError(r.t, err)
	require.LessOrEqual(r.t, file.Size(), int64(128<<10))
}

func (r *rig) reopenOn(image waltest.Image) {
	r.t.Helper()
	r.Close()
	r.disk = image.Disk()
	r.open()
}

func TestAShrinkGoesOnAfterAPowerLossAtEachCall(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.burst()
		var states []*waltest.State
		r.disk.OnChange(func(waltest.Call) { states = append(states, r.disk.State()) })
		r.awaitShrink()
		r.disk.OnChange(nil)
		require.NotEmpty(t, states)
		for _, state := range states {
			for image := range state.Images(2, 1) {
				r.reopenOn(image)
				r.awaitShrink()
				r.put(1, 10)
				require.Equal(t, ids{2}, r.take("a"), image)
			}
		}
	})
}

func TestAShrinkGoesOnAfterAnErrorAtEachCall(t *testing.T) {
	for at, hit := 0, true; hit; at++ {
		run(t, queue.Options{}, func(t *testing.T, r *rig) {
			r.burst()
			r.disk.Fail(waltest.Fault{Match: waltest.Call.Changes, At: at})
			pass(time.Second)
			hit = r.disk.Failed() > 0
			require.True(t, hit || at > 0, "the shrink has not begun")
			r.disk.Heal()
			if errors.Is(r.Err(), wal.ErrFailed) {
				r.crash()
			}
			r.awaitShrink()
			r.put(1, 10)
			r.reopenOn(r.disk.State().Oldest())
			require.Equal(t, ids{2}, r.take("a"), "call %d", at)
		})
	}
}

func TestAPutDuringEachSyncOfAShrinkSurvives(t *testing.T) {
	const syncTime = 10 * time.Millisecond
	for delay := syncTime / 2; delay < 5*syncTime; delay += syncTime {
		run(t, queue.Options{}, func(t *testing.T, r *rig) {
			r.burst()
			r.disk.SetSyncTime(syncTime)
			begun := make(chan struct{})
			begin := sync.OnceFunc(func() { close(begun) })
			r.disk.OnChange(func(waltest.Call) { begin() })
			<-begun
			pass(delay)
			r.put(1, 10)
			afterPut := r.disk.State().Oldest()
			r.awaitShrink()
			require.Equal(t, ids{2}, r.take("a"), delay)
			r.reopenOn(afterPut)
			require.Equal(t, ids{2}, r.take("a"), delay)
		})
	}
}

func TestAShrinkKeepsAHeldItemAndRotatesOnce(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		hold, err := r.Log().Hold("reader", 1)
		require.NoError(t, err)
		r.burst()
		before := r.Log().Stats().Rotations
		pass(time.Minute)
		require.Less(t, r.disk.Used(), int64(2<<20))
		_, err = r.Log().Read(1, nil)
		require.NoError(t, err)
		hold.Release()
		r.awaitShrink()
		require.Equal(t, before+1, r.Log().Stats().Rotations)
	})
}

func TestAnIdleQueueKeepsNoLargeFile(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		for items := 14; items < 50; items += 5 { // the bursts end at all places of a segment
			for range items {
				r.put(1, 200_000)
			}
			r.drain("a")
			pass(5 * time.Second)
			require.Less(t, r.disk.Used(), int64(1<<20), "after %d items", items)
		}
	})
}

func TestSingleItemsBetweenPausesShareASegment(t *testing.T) {
	for _, first := range []int64{0, 4 << 20} {
		run(t, queue.Options{Log: wal.Options{FirstSegmentSize: first}}, func(t *testing.T, r *rig) {
			for range 10 {
				r.put(1, 100)
				r.drain("a")
				pass(5 * time.Second)
			}
			require.EqualValues(t, 1, r.Log().Stats().Rotations)
		})
	}
}

func TestALargeSegmentWithoutItemsShrinks(t *testing.T) {
	run(t, queue.Options{}, func(t *testing.T, r *rig) {
		r.burst()
		require.NoError(t, r.Log().Rotate())
		require.NoError(t, r.Sync())
		r.awaitShrink()
		r.disk.Trace()
		pass(time.Hour)
		require.Empty(t, r.disk.Trace(), "an idle queue")
	})
}
