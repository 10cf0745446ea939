package wal

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
)

func TestStuckIsCalledWhileACallHangs(t *testing.T) {
	appendOne := func(l *testLog) error { return second(l.Append([]byte("x"))) }
	appendLarge := func(l *testLog) error { return second(l.Append(make([]byte, 2*small))) }
	for name, c := range map[string]struct {
		policy SyncPolicy
		hangs  func(vfs.Call) bool
		do     func(*testLog) error
		words  string
	}{
		"sync":            {SyncAlways, onSegments(vfs.Sync), appendOne, "call=sync path=" + segment1},
		"write":           {SyncAlways, onSegments(vfs.WriteAt), appendOne, "call=write"},
		"background sync": {SyncNone, onSegments(vfs.Sync), func(l *testLog) error { _ = appendOne(l); return l.Sync() }, "call=sync"},
		"FRONT":           {SyncAlways, onFile(vfs.Sync, frontFile), func(l *testLog) error { return l.TruncateFront(2) }, "FRONT"},
		"directory":       {SyncAlways, on(vfs.SyncDir), appendLarge, "call=syncdir"},
		"next segment":    {SyncAlways, func(c vfs.Call) bool { return c.Op == vfs.Sync && isTemp(c) }, appendLarge, ".tmp"},
		"its creation":    {SyncAlways, on(vfs.Create), appendLarge, "call=create"},
		"its space":       {SyncAlways, on(vfs.Allocate), appendLarge, "call=allocate"},
		"its name":        {SyncAlways, on(vfs.Rename), appendLarge, "call=rename"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var logged lines
				disk, ages := newGate(NewMemFS()), make(chan time.Duration, 9)
				l := open(t, Options{FS: disk, Sync: c.policy, Logger: logged.logger(), SegmentSize: 2 * small,
					Hooks: Hooks{Stuck: func(age time.Duration) { ages <- age }}})
				l.append("one")
				pass(time.Second) // the timer of that append still runs
				disk.shut(t, c.hangs, nil)
				done := begin(func() error { return c.do(l) })

				pass(DefaultStuckAfter - 1)
				require.Empty(t, ages, "too early")
				pass(time.Minute)
				require.Len(t, ages, 1, "calls of Stuck")
				require.Equal(t, DefaultStuckAfter, <-ages)
				require.Equal(t, time.Minute+DefaultStuckAfter-1, l.Stats().SyncAge)
				require.Len(t, logged.with("does not answer", c.words), 1)

				disk.open()
				require.NoError(t, <-done)
				synctest.Wait()
				require.Zero(t, l.Stats().SyncAge)
			})
		})
	}
}

func TestStuckPassesAHookThatWaitsForTheSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l *testLog
		var resigned time.Time
		disk, called := newGate(NewMemFS()), make(chan struct{}, 1)
		l = open(t, Options{FS: disk, StuckAfter: time.Second, Hooks: Hooks{
			Truncated: func(_, _ LSN) {
				disk.shut(t, on(vfs.Sync), nil)
				_, _ = l.Append(nil)
			},
			Stuck: func(time.Duration) {
				called <- struct{}{}
				pass(time.Hour)
				resigned = time.Now()
			},
		}})
		l.append("one").truncateFront(2)
		pass(2 * time.Second)
		require.Len(t, called, 1, "calls of Stuck")
		disk.open()
		l.close()
		require.False(t, resigned.IsZero(), "Close waits for the hook")
	})
}

// A leader must not resign because its backup is slow.
func TestSlowCheckpointIsNotStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged lines
		elsewhere := func(c vfs.Call) bool { return c.Name == "copy" || filepath.Dir(c.Name) == "copy" }
		l := open(t, Options{FS: slow(NewMemFS(), elsewhere, time.Minute), Logger: logged.logger()}).fill(3)
		require.NoError(t, second(l.Checkpoint("copy")))
		require.Empty(t, logged.with("does not answer"))
	})
}
