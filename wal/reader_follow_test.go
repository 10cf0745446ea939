package wal

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// soon is how long a follower may wait for the proof of an idle writer.
const soon = 200 * time.Millisecond

// followers has the ways to follow a log. Each returns the last record that it gets within soon.
var followers = map[string]func(ctx context.Context, l *Log) LSN{
	"Follow": func(ctx context.Context, l *Log) (last LSN) {
		for r := range l.Follow(ctx, 1) {
			last = max(last, r.LSN)
		}
		return last
	},
	"Wait": func(ctx context.Context, l *Log) (last LSN) {
		r := first(l.NewReader(1))
		for r.Wait(ctx) == nil {
			for r.Next() {
				last = r.Record().LSN
			}
		}
		return last
	},
}

func (l *testLog) followersGet(want LSN) {
	l.t.Helper()
	for name, follow := range followers {
		ctx, cancel := context.WithTimeout(context.Background(), soon)
		require.Equal(l.t, want, follow(ctx, l.Log), name)
		cancel()
	}
}

func TestFollowerWaitsForTheWritersSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		g := newGate(mem)
		l := open(t, Options{FS: g}).fill(1)
		view := l.viewOn(mem)
		view.followersGet(1)

		g.shut(t, onSegments(vfs.Sync), nil)
		l.async(text(2, 0))
		view.followersGet(1)
		require.Equal(t, LSN(2), view.LastLSN())
		open(t, Options{FS: mem, ReadOnly: true, ShowUnsynced: true}).followersGet(2)

		g.open()
		view.followersGet(2)
	})
}

func TestLastRecordOfAKilledWriterIsReplayedAtOnceAndFollowedAfterTheRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := open(t, Options{FS: memfs.NewMem()}).fill(3).memory().Clone()
		view := open(t, Options{FS: disk, ReadOnly: true})
		view.followersGet(2)
		records, err := collect(view.Records(1))
		require.NoError(t, err)
		require.Len(t, records, 3)
		r := first(view.NewReader(3))
		require.True(t, r.Next(), "a reader that has never waited")

		open(t, Options{FS: disk})
		view.followersGet(3)
	})
}

func TestFollowerGetsAllOfAClosedLogAndOfACheckpoint(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		bubble(t, Options{Sync: policy}, func(t *testing.T, l *testLog) {
			l.fill(3)
			require.NoError(t, second(l.Checkpoint("copy")))
			openAt(t, "copy", Options{FS: l.fs, ReadOnly: true}).followersGet(3)
			l.fill(1).close()
			l.view().followersGet(4)
		})
	}
}

// The manual names both ways.
func TestFollowerOfSyncNoneNeedsASyncOrShowUnsynced(t *testing.T) {
	bubble(t, Options{Sync: SyncNone}, func(t *testing.T, l *testLog) {
		view := l.fill(3).view()
		view.followersGet(0)
		l.followersGet(3) // the writer's own process has chosen the policy
		open(t, Options{FS: l.fs, ReadOnly: true, ShowUnsynced: true}).followersGet(3)

		require.NoError(t, l.Sync())
		view.followersGet(3)
	})
}

func TestFollowerOfSyncIntervalStopsAtTheLastSync(t *testing.T) {
	bubble(t, Options{Sync: SyncInterval, SyncEvery: time.Minute}, func(t *testing.T, l *testLog) {
		view := l.fill(3).view()
		view.followersGet(0)
		pass(time.Minute)
		view.followersGet(3)
	})
}

func TestReaderThatPollsIsAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		g := newGate(mem)
		l := open(t, Options{FS: g}).fill(1)
		careful := first(l.viewOn(mem).NewReader(2))
		eager := first(open(t, Options{FS: mem, ReadOnly: true, ShowUnsynced: true}).NewReader(2))
		require.False(t, careful.Next())
		require.False(t, eager.Next())

		g.shut(t, onSegments(vfs.Sync), nil)
		l.async(text(2, 0))
		time.Sleep(soon)
		require.True(t, eager.Next())
		require.False(t, careful.Next(), "a power loss may still take the record")

		g.open()
		time.Sleep(soon)
		require.True(t, careful.Next())
	})
}

func TestFollowerOfAReadOnlyLogEndsWithItsContextWhileTheDiskHangs(t *testing.T) {
	for name, c := range map[string]struct {
		hangsFirst bool
		follow     func(context.Context, *Log, *Reader) error
	}{
		"Wait":           {true, func(ctx context.Context, _ *Log, r *Reader) error { return r.Wait(ctx) }},
		"Follow":         {true, followFromTwo},
		"waiting Follow": {false, followFromTwo},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := memfs.NewMem()
				open(t, Options{FS: mem}).fill(1)
				g := newGate(mem)
				view := open(t, Options{FS: g, ReadOnly: true})
				r := first(view.NewReader(2))
				time.Sleep(soon)
				ctx, cancel := context.WithTimeout(t.Context(), 2*soon)
				defer cancel()
				hang := func() { g.shut(t, func(vfs.Call) bool { return true }, nil) }
				if c.hangsFirst {
					hang()
				}
				ended := make(chan error, 1)
				go func() { ended <- c.follow(ctx, view.Log, r) }()
				time.Sleep(soon)
				if !c.hangsFirst {
					hang()
				}
				time.Sleep(2 * soon)
				require.Len(t, ended, 1, "the call has returned")
				require.ErrorIs(t, <-ended, context.DeadlineExceeded)
			})
		})
	}
}

func followFromTwo(ctx context.Context, l *Log, _ *Reader) error {
	_, err := collect(l.Follow(ctx, 2))
	return err
}
