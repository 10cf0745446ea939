package wal

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// What a policy promises: when Append returns, and what a crash takes.

func TestSyncAlwaysReturnsAfterTheSync(t *testing.T) {
	l := open(t, Options{FS: memfs.NewCrash(512)}).fill(3)
	require.Equal(t, LSN(3), l.DurableLSN())
	l.crashed().is(1, 3)
}

func TestSyncIntervalReturnsAfterTheWrite(t *testing.T) {
	bubble(t, Options{FS: memfs.NewCrash(512), Sync: SyncInterval, SyncEvery: time.Second}, func(t *testing.T, l *testLog) {
		l.fill(3)
		require.Zero(t, l.DurableLSN())
		require.Equal(t, LSN(3), l.LastLSN())
		require.Zero(t, l.Stats().Syncs)
		l.crashed().is(1, 0)
		pass(time.Second)
		synctest.Wait()
		require.Equal(t, LSN(3), l.DurableLSN())
		l.crashed().is(1, 3)
	})
}

func TestSyncNoneNeverSyncsByItself(t *testing.T) {
	bubble(t, Options{FS: memfs.NewCrash(512), Sync: SyncNone}, func(t *testing.T, l *testLog) {
		l.fill(3)
		pass(time.Hour)
		require.Equal(t, LSN(3), l.LastLSN())
		require.Zero(t, l.DurableLSN())
		l.crashed().is(1, 0)
		require.NoError(t, l.Sync())
		require.Equal(t, LSN(3), l.DurableLSN())
		l.crashed().is(1, 3)
	})
}

func TestSyncNoneKeepsWhatARotationSynced(t *testing.T) {
	l := open(t, Options{FS: memfs.NewCrash(512), Sync: SyncNone}).fill(3)
	require.NoError(t, l.Rotate())
	require.Equal(t, LSN(3), l.DurableLSN())
	l.fill(2)
	l.crashed().is(1, 3)
}

func TestEveryPolicySurvivesAKilledProcess(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		l := open(t, Options{Sync: policy, SegmentSize: small}).fill(300)
		l.killed().is(1, 300)
	}
}

func TestWaitIsDurableUnderEveryPolicy(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		l := open(t, Options{FS: memfs.NewCrash(512), Sync: policy})
		l.want[1] = "a"
		p := l.async("a")
		require.NoError(t, p.Wait(ctx))
		require.Equal(t, LSN(1), l.DurableLSN())
		l.crashed().is(1, 1)
	}
}
