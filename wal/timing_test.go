package wal

import (
	"context"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// TestHandingOverIsDueFromTheFirstAppend orders appends every 400 µs that nobody waits
// for: each is handed over within 1 ms, and synced 10 ms after the first was, or with
// what is handed over next.
func TestHandingOverIsDueFromTheFirstAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{})
		for range 30 {
			require.NoError(t, second(l.AppendAsync([]byte("x"))))
			pass(400 * time.Microsecond)
		}
		require.Equal(t, []string{"write 1ms", "write 2.2ms", "write 3.4ms", "write 4.6ms", "write 5.8ms", "write 7ms",
			"write 8.2ms", "write 9.4ms", "write 10.6ms", "write 11.8ms", "sync 11.8ms"}, l.since())
	})
}

// TestFullQueueIsHandedOverAtOnce orders more than is kept back.
func TestFullQueueIsHandedOverAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{firstSegment: 1 << 20})
		for range 3 {
			require.NoError(t, second(l.AppendAsync(make([]byte, handSize*2/5))))
		}
		require.Equal(t, []string{"write 0s"}, l.since())
		pass(time.Second)
		require.Equal(t, []string{"sync 10ms", "write 110ms"}, l.since())
	})
}

// TestAppendBehindALeaderIsHandedOverAfterIt orders one that nobody waits for while a
// sync is under way.
func TestAppendBehindALeaderIsHandedOverAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{})
		l.slow(20 * time.Millisecond)
		go l.Append([]byte("leads"))
		pass(5 * time.Millisecond)
		require.NoError(t, second(l.AppendAsync([]byte("x"))))
		pass(time.Second)
		require.Equal(t, []string{"write 0s", "sync 0s", "write 20ms", "sync 30ms", "write 150ms"}, l.since())
	})
}

func TestSyncEveryMayBeShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{Sync: SyncInterval, SyncEvery: 100 * time.Microsecond})
		require.NoError(t, second(l.AppendAsync([]byte("x"))))
		pass(50 * time.Millisecond)
		l.append("y")
		pass(50 * time.Millisecond)
		require.Equal(t, []string{"write 1ms", "sync 1.1ms", "write 50ms", "sync 50.1ms"}, l.since())
	})
}

// TestMarkOfSyncIsSyncedWithTheNextAppend: Sync writes a mark, and no sync is made for that alone.
func TestMarkOfSyncIsSyncedWithTheNextAppend(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		synctest.Test(t, func(t *testing.T) {
			l := openClocked(t, Options{Sync: policy})
			l.append("x")
			require.NoError(t, l.Sync())
			pass(time.Hour)
			require.Equal(t, []string{"write 0s", "sync 0s", "write 0s"}, l.since(), "policy %d", policy)
		})
	}
}

// A truncation syncs the mark that Sync has written, and then fails.
func TestIdleLogSleepsAfterAFailedTruncation(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval} {
		synctest.Test(t, func(t *testing.T) {
			l, f := faultyLog(t, Options{Sync: policy, firstSegment: 64 << 10}) // no other file is ready
			l.fill(1)
			require.NoError(t, l.Sync())
			f.Set(memfs.Fault{Sticky: true, Err: syscall.EMFILE, Match: on(vfs.Create)})
			require.ErrorIs(t, l.Reset(9), ErrNotReady)
			pass(time.Hour)
			require.Greater(t, time.Since(l.flusherTurned()), 59*time.Minute, "it wakes for nothing")
		})
	}
}

// The mark that Sync writes after an append that is not synced yet does not claim the append.
func TestIdleLogClaimsAnAppendBesideASync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := memfs.NewMem()
		l := open(t, Options{Sync: SyncInterval, FS: slow(mem, onSegments(vfs.Sync), time.Second)}).fill(1)
		begin(l.Sync)
		l.append("beside the sync")
		pass(time.Hour)
		image := mem.Clone()
		rot(t, image, segment1, "beside the sync")
		k, err := Open("log", &Options{FS: image})
		if err == nil {
			_ = k.Close()
		}
		require.ErrorIs(t, err, ErrCorrupt)
	})
}

// TestIdleLogIsQuietAfterASyncBesideAnother: that Sync has written a mark while another sync ran. No
// sync covers this mark, and the next mark is the last.
func TestIdleLogIsQuietAfterASyncBesideAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{Sync: SyncInterval})
		l.took = time.Second
		l.append("x")
		done := begin(l.Sync)
		l.append("beside the sync")
		require.NoError(t, <-done)
		pass(10 * time.Second)
		calls := l.since()
		require.Equal(t, "write 2.1s", calls[len(calls)-1])
		require.Len(t, calls, 6) // a sync and a mark began at the same moment, in any order
	})
}

// TestRefusedAppendsDoNotKeepALogFromItsMark: what is not written is no work.
func TestRefusedAppendsDoNotKeepALogFromItsMark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := openClocked(t, Options{MaxRecordSize: 10})
		l.append("x")
		for range 20 {
			pass(10 * time.Millisecond)
			require.ErrorIs(t, second(l.Append(make([]byte, 11))), ErrTooLarge)
			l.LastLSN()
			require.NoError(t, second(l.Read(1, nil)))
		}
		require.Equal(t, []string{"write 0s", "sync 0s", "write 100ms"}, l.since())
	})
}

// TestWaitForDurabilityEndsWithItsContext waits, as the leader and for another leader, for a sync of 10 ms
// with a context that ends before, at the same time, later, or has ended.
func TestWaitForDurabilityEndsWithItsContext(t *testing.T) {
	for _, leads := range []bool{true, false} {
		for _, after := range []time.Duration{0, 4 * time.Millisecond, 15 * time.Millisecond, time.Hour} {
			synctest.Test(t, func(t *testing.T) {
				l := openClocked(t, Options{gatherOff: true})
				l.slow(10 * time.Millisecond)
				if !leads {
					go l.Append([]byte("leads"))
					synctest.Wait()
				}
				p := l.async("x")
				ctx, cancel := context.WithTimeout(t.Context(), after)
				defer cancel()
				began := time.Now()
				err := p.Wait(ctx)
				done := 10 * time.Millisecond
				if !leads {
					done *= 2 // the sync before, and its own
				}
				if after < done {
					require.ErrorIs(t, err, context.DeadlineExceeded)
					require.Equal(t, after, time.Since(began))
					require.Less(t, l.DurableLSN(), p.Last)
				} else {
					require.NoError(t, err)
					require.Equal(t, done, time.Since(began))
				}
				require.NoError(t, p.Wait(t.Context()), "the append was not taken back")
				require.LessOrEqual(t, time.Since(began), 2*done)
				require.GreaterOrEqual(t, l.DurableLSN(), p.Last)
			})
		}
	}
}

// TestSlowSyncIsOneThatTakesLonger: syncs take as long as Options.SlowSync, and
// longer. The hook is slow itself, and delays nothing.
func TestSlowSyncIsOneThatTakesLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow []time.Duration
		l := openClocked(t, Options{SlowSync: 50 * time.Millisecond, Hooks: Hooks{SlowSync: func(took time.Duration) {
			slow = append(slow, took)
			pass(time.Minute)
		}}})
		began := time.Now()
		for _, took := range []time.Duration{50, 51, 1, 70} {
			l.slow(took * time.Millisecond)
			l.append("x")
		}
		require.Equal(t, 172*time.Millisecond, time.Since(began))
		l.slow(0)
		require.NoError(t, l.Close()) // waits for the hooks
		require.Equal(t, []time.Duration{51 * time.Millisecond, 70 * time.Millisecond}, slow)
		require.Equal(t, 51*time.Millisecond+2*time.Minute, time.Since(began)-50*time.Millisecond)
	})
}
