package wal

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// In these tests each append chooses whether it waits for the disk.

func appendAndSync(l *Log, data []byte) (LSN, error) {
	p, err := l.AppendAsync(data)
	if err != nil {
		return 0, err
	}
	return p.First, l.Sync()
}

func appendAndWaitWritten(ctx context.Context, l *Log, data []byte) error {
	p, err := l.AppendAsync(data)
	if err != nil {
		return err
	}
	return p.WaitWritten(ctx)
}

// waysToWrite wait for the write alone, in a relaxed log.
var waysToWrite = map[string]func(l *Log) error{
	"Append":      func(l *Log) error { return second(l.Append([]byte("written"))) },
	"WaitWritten": func(l *Log) error { return appendAndWaitWritten(ctx, l, []byte("written")) },
	"WaitWritten, may leave": func(l *Log) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		return appendAndWaitWritten(ctx, l, []byte("written"))
	},
}

func TestCommittersShareAWriteAndASyncUnderEachPolicy(t *testing.T) {
	const goroutines, n = 16, 50
	for name, do := range map[string]func(*Log, []byte) (LSN, error){
		"Wait": appendAndWait, "Wait, may leave": appendAndMayLeave, "Sync": appendAndSync,
	} {
		for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
			synctest.Test(t, func(t *testing.T) {
				l := openClocked(t, Options{Sync: policy})
				l.slow(10 * time.Millisecond)
				before := l.Stats()
				appendBy(t, l.Log, goroutines, n, do)
				after := l.Stats()
				require.Equal(t, l.LastLSN(), l.DurableLSN())
				if policy == SyncAlways && name == "Sync" { // a Sync that finds no other waits for nobody
					require.Less(t, int(after.Syncs-before.Syncs), 3*n)
					return
				}
				require.LessOrEqual(t, int(after.Syncs-before.Syncs), n*5/4, "syncs with %s under policy %d", name, policy)
				require.LessOrEqual(t, int(after.Groups-before.Groups), n*3/2, "writes with %s under policy %d", name, policy)
			})
		}
	}
}

func TestWritersWaitNeitherForAGatheringNorForItsSync(t *testing.T) {
	const took = 10 * time.Millisecond
	for name, write := range waysToWrite {
		for _, policy := range relaxedPolicies {
			synctest.Test(t, func(t *testing.T) {
				l := openClocked(t, Options{Sync: policy})
				l.slow(took)
				appendBy(t, l.Log, 4, 20, appendAndWait)
				syncs, began := l.Stats().Syncs, time.Now()
				committed := begin(func() error { return second(appendAndWait(l.Log, []byte("waits for three others"))) })
				for len(committed) == 0 {
					before := time.Now()
					require.NoError(t, write(l.Log))
					require.Equal(t, before, time.Now(), "%s has waited", name)
					pass(100 * time.Microsecond)
				}
				require.NoError(t, <-committed)
				require.Greater(t, time.Since(began), took+200*time.Microsecond, "%s has ended the gathering", name)
				require.Less(t, time.Since(began), took+longestWait)
				require.Equal(t, syncs+1, l.Stats().Syncs)
			})
		}
	}
}

func TestCommittersShareSyncsBesideWriters(t *testing.T) {
	const n = 50
	for _, policy := range relaxedPolicies {
		synctest.Test(t, func(t *testing.T) {
			l := openClocked(t, Options{Sync: policy})
			l.slow(time.Millisecond)
			var stop atomic.Bool
			var writers sync.WaitGroup
			for _, write := range waysToWrite {
				writers.Go(func() {
					for !stop.Load() && write(l.Log) == nil {
						pass(250 * time.Microsecond)
					}
				})
			}
			before := l.Stats().Syncs
			appendBy(t, l.Log, 16, n, func(l *Log, data []byte) (LSN, error) {
				lsn, err := appendAndWait(l, data)
				if durable := l.DurableLSN(); durable < lsn {
					t.Errorf("Wait for LSN %d has returned, and DurableLSN is %d", lsn, durable)
				}
				return lsn, err
			})
			stop.Store(true)
			writers.Wait()
			require.NoError(t, l.Err())
			require.LessOrEqual(t, int(l.Stats().Syncs-before), n*5/4)
		})
	}
}

func TestWaitWrittenReturnsWhenAppendWould(t *testing.T) {
	for policy, durable := range map[SyncPolicy]LSN{SyncAlways: 1, SyncInterval: 0, SyncNone: 0} {
		bubble(t, Options{Sync: policy}, func(t *testing.T, l *testLog) {
			began := time.Now()
			require.NoError(t, l.async("a").WaitWritten(ctx))
			require.Equal(t, began, time.Now())
			require.Equal(t, durable, l.DurableLSN())
			l.has("a").killed().has("a")
		})
	}
	require.ErrorIs(t, Pending{}.WaitWritten(ctx), ErrNotFound)
}

func TestWaitWrittenReportsALoss(t *testing.T) {
	bubble(t, Options{Sync: SyncNone}, func(t *testing.T, l *testLog) {
		l.fill(1).settle()
		l.spaceLeft(0)
		require.ErrorIs(t, appendAndWaitWritten(ctx, l.Log, make([]byte, 2<<20)), ErrNoSpace)
		l.spaceLeft(1 << 30)
		l.fill(1).is(1, 2) // no Sync must report the loss again
	})
}

func TestWaitWrittenEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGate(memfs.NewMem())
		l := open(t, Options{FS: g, Sync: SyncNone}).fill(1)
		g.shut(t, onSegments(vfs.WriteAt), nil)
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		p := l.async("late")
		require.ErrorIs(t, p.WaitWritten(short), context.DeadlineExceeded)
		g.open()
		require.NoError(t, p.WaitWritten(ctx))
		l.is(1, 2)
	})
}

// Each of the calls must leave a mark, which proves the sync to another process.
func TestConcurrentSyncsAreProved(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncNone} {
		synctest.Test(t, func(t *testing.T) {
			l := openClocked(t, Options{Sync: policy})
			l.slow(time.Millisecond)
			appendBy(t, l.Log, 8, 5, appendAndSync)
			require.Equal(t, l.LastLSN(), l.view().DurableLSN())
		})
	}
}

func TestRotateOfARelaxedLogDoesNotWaitForZeros(t *testing.T) {
	disk := memfs.NewMem()
	disk.UseZeros()
	bubble(t, Options{FS: disk, Sync: SyncNone, SegmentSize: 4 << 20, firstSegment: 4 << 20}, func(t *testing.T, l *testLog) {
		require.NoError(t, l.async("the log learns that callers wait").Wait(ctx))
		require.NoError(t, l.Rotate())
		for l.Stats().Bytes < 2<<20+8<<10 { // from half of the segment on, the log fills the next one with zeros
			require.NoError(t, second(appendAndWait(l.Log, make([]byte, 8<<10))))
		}
		synctest.Wait()
		require.False(t, l.nextIsReady())
		began := time.Now()
		require.NoError(t, l.Rotate())
		require.Equal(t, began, time.Now())
	})
}

func TestRelaxedLogWritesZerosOnlyWhileCallersWait(t *testing.T) {
	for _, policy := range relaxedPolicies {
		synctest.Test(t, func(t *testing.T) {
			var zeros atomic.Int64
			disk := intercept(memfs.NewMem(), func(c vfs.Call) error {
				if c.Op == vfs.Zero {
					zeros.Add(1)
				}
				return nil
			})
			l := open(t, Options{FS: disk, Sync: policy, SegmentSize: 128 << 10})
			zerosOf := func(do func(*Log, []byte) (LSN, error)) int64 {
				zeros.Store(0)
				for range 200 {
					require.NoError(t, second(do(l.Log, make([]byte, 4<<10))))
					pass(10 * time.Millisecond)
				}
				return zeros.Load()
			}
			require.Zero(t, zerosOf((*Log).Append))
			require.NotZero(t, zerosOf(appendAndWait))
			zerosOf((*Log).Append)
			require.Zero(t, zerosOf((*Log).Append))
		})
	}
}
