package wal

import (
	"context"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// relaxedPolicies are those under which an append waits for the operating system alone.
var relaxedPolicies = map[string]SyncPolicy{"SyncInterval": SyncInterval, "SyncNone": SyncNone}

// eachRelaxed runs f under each of these policies, in memory, with a clock of its own. A
// sync of a segment takes so long.
func eachRelaxed(t *testing.T, took time.Duration, f func(t *testing.T, l *testLog)) {
	t.Helper()
	for name, policy := range relaxedPolicies {
		t.Run(name, func(t *testing.T) {
			disk := slow(memfs.NewMem(), onSegments(vfs.Sync), took)
			bubble(t, Options{FS: disk, Sync: policy, SegmentSize: small}, f)
		})
	}
}

func TestAppendsDoNotWaitForASync(t *testing.T) {
	eachRelaxed(t, time.Minute, func(t *testing.T, l *testLog) {
		l.fill(1)
		synced := begin(l.Sync)
		began := time.Now()
		for range 5 {
			l.fill(1).batch(2, nil)
			l.async("an async one")
			pass(2 * handAfter)
		}
		require.Less(t, time.Since(began), time.Second)
		require.Empty(t, synced)
		require.Zero(t, l.DurableLSN())
		require.NoError(t, <-synced)
		require.NotZero(t, l.DurableLSN())
		l.is(1, 21)
	})
}

func TestSyncWaitsForWhatWasOrderedBeforeItAlone(t *testing.T) {
	eachRelaxed(t, time.Minute, func(t *testing.T, l *testLog) {
		l.fill(1)
		began := time.Now()
		first := begin(l.Sync)
		l.fill(1)
		second := begin(l.Sync)
		require.NoError(t, <-first)
		require.Equal(t, time.Minute, time.Since(began))
		require.NoError(t, <-second)
		require.Equal(t, 2*time.Minute, time.Since(began).Truncate(time.Second), "the second record was written after the first sync had begun")
		require.Equal(t, LSN(2), l.DurableLSN())
	})
}

func TestLogRunsAheadOfItsSyncsByABoundedNumberOfSegments(t *testing.T) {
	eachRelaxed(t, time.Minute, func(t *testing.T, l *testLog) {
		began := time.Now()
		for len(l.Segments()) <= maxAhead {
			l.fill(1)
			require.Less(t, time.Since(began), time.Minute, "with %d segments", len(l.Segments()))
		}
		l.fillSegments(maxAhead + 2)
		require.GreaterOrEqual(t, time.Since(began), time.Minute)
		require.NotZero(t, l.DurableLSN())
		require.NoError(t, l.Sync())
		require.Equal(t, l.LastLSN(), l.DurableLSN())
	})
}

func TestSyncThatFailsBesideTheLeaderEndsTheLog(t *testing.T) {
	for name, policy := range relaxedPolicies {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newGate(memfs.NewMem())
				l := open(t, Options{FS: g, Sync: policy}).fill(1)
				require.NoError(t, l.Sync())
				g.shut(t, onSegments(vfs.Sync), syscall.EIO)
				p := l.async("lost")
				short, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				require.ErrorIs(t, p.Wait(short), context.DeadlineExceeded)
				waited, synced := begin(func() error { return p.Wait(ctx) }), begin(l.Sync)
				l.async("handed over")
				g.open()
				for _, outcome := range []<-chan error{waited, synced} {
					err := <-outcome
					require.ErrorIs(t, err, ErrUnknownOutcome)
					require.ErrorIs(t, err, syscall.EIO)
				}
				require.ErrorIs(t, second(l.Append([]byte("too late"))), ErrFailed)
				require.Equal(t, LSN(1), l.DurableLSN())
				require.ErrorIs(t, l.Close(), ErrFailed)
			})
		})
	}
}

func TestSyncThatFailsAndThatNobodyAwaitsEndsTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, faulty := faultyLog(t, Options{Sync: SyncInterval})
		faulty.Set(memfs.Fault{Match: onSegments(vfs.Sync)})
		l.fill(1)
		pass(time.Second)
		require.ErrorIs(t, l.Err(), ErrFailed)
		require.ErrorIs(t, l.Close(), ErrFailed)
	})
}

func TestWhatNeedsAllToBeDurableJoinsTheSyncThatRuns(t *testing.T) {
	for name, do := range map[string]func(l *Log) error{
		"Rotate":        func(l *Log) error { return l.Rotate() },
		"TruncateFront": func(l *Log) error { return l.TruncateFront(3) },
		"TruncateBack":  func(l *Log) error { return l.TruncateBack(3) },
		"Reset":         func(l *Log) error { return l.Reset(2) },
		"Close":         func(l *Log) error { return l.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			eachRelaxed(t, time.Minute, func(t *testing.T, l *testLog) {
				l.fill(5)
				begin(l.Sync)
				l.fill(1)
				done := make(chan error, 1)
				go func() { done <- do(l.Log) }()
				for synctest.Wait(); len(done) == 0; synctest.Wait() {
					require.LessOrEqual(t, l.DurableLSN(), l.LastLSN(), "a truncation has dropped what that sync was of")
					pass(time.Second)
				}
				require.NoError(t, <-done)
				if name != "Close" {
					require.NoError(t, l.Sync())
					require.Equal(t, l.LastLSN(), l.DurableLSN())
					require.NoError(t, l.Close())
				}
			})
		})
	}
}

func TestAppendsWaitForNoTruncateFrontAndNoRotate(t *testing.T) {
	for name, do := range map[string]func(l *testLog) error{
		"TruncateFront": func(l *testLog) error { return l.TruncateFront(4) },
		"Rotate":        func(l *testLog) error { return l.Rotate() },
	} {
		for _, policy := range relaxedPolicies {
			t.Run(name, func(t *testing.T) {
				bubble(t, Options{FS: slow(memfs.NewMem(), on(vfs.Sync, vfs.SyncDir), time.Minute), Sync: policy}, func(t *testing.T, l *testLog) {
					l.fill(5)
					done := make(chan error, 1)
					began := time.Now()
					go func() { done <- do(l) }()
					for len(done) == 0 {
						before := time.Now()
						l.fill(1)
						require.Equal(t, before, time.Now(), "an append waited")
						pass(time.Second)
					}
					require.NoError(t, <-done)
					require.GreaterOrEqual(t, time.Since(began), time.Minute)
					require.GreaterOrEqual(t, l.DurableLSN(), LSN(5))
					if name == "Rotate" {
						require.Len(t, l.Segments(), 2)
						l.exact(1, l.LastLSN())
					} else {
						l.exact(4, l.LastLSN())
					}
				})
			})
		}
	}
}

// steady appends n records of 1 KiB, one each so often. None of them may wait.
func (l *testLog) steady(n int, every time.Duration) {
	l.t.Helper()
	data := make([]byte, 1<<10)
	for i := range n {
		began := time.Now()
		require.NoError(l.t, second(l.Append(data)))
		require.Equal(l.t, began, time.Now(), "append %d waited, with %d segments", i, len(l.Segments()))
		pass(every)
	}
}

func TestAppendsDoNotWaitForTheNextFile(t *testing.T) {
	for _, policy := range relaxedPolicies {
		opts := Options{FS: slow(memfs.NewMem(), on(vfs.Sync, vfs.SyncDir), 300*time.Millisecond), Sync: policy, SegmentSize: 1 << 20, firstSegment: 16 << 10}
		bubble(t, opts, func(t *testing.T, l *testLog) {
			l.fill(1) // waits for the first file
			l.steady(8000, time.Millisecond)
			segments := l.Segments()
			require.Less(t, segments[0].Size, int64(800<<10), "it grows until the next one is ready")
			for _, s := range segments {
				require.LessOrEqual(t, s.Size, int64(1<<20))
			}
		})
	}
}

func TestAppendsDoNotWaitForAFewSeals(t *testing.T) {
	eachRelaxed(t, time.Minute, func(t *testing.T, l *testLog) {
		l.fillSegments(9)
		require.NoError(t, l.Sync()) // now 8 wait for their seals, and each seal syncs
		began := time.Now()
		l.fillSegments(9 + 7)
		require.Equal(t, began, time.Now())
	})
}

// A TruncateFront waits for a sync that has not begun. What comes meanwhile neither forgets it
// nor leaves it waiting.
func TestTruncateFrontThatWaitsForASyncIsServed(t *testing.T) {
	for name, do := range map[string]func(l *testLog){
		"Close":        func(l *testLog) { l.close(); l.openAgain() },
		"TruncateBack": func(l *testLog) { l.truncateBack(7) },
		"Rotate":       func(l *testLog) { require.NoError(l.t, l.Rotate()) },
		"another":      func(l *testLog) { l.truncateFront(5) },
	} {
		t.Run(name, func(t *testing.T) {
			eachRelaxed(t, time.Minute, func(t *testing.T, l *testLog) {
				l.fillSegments(3)
				begin(l.Sync)
				truncated := begin(func() error { return l.TruncateFront(8) })
				require.Equal(t, LSN(1), l.FirstLSN())
				do(l)
				require.NoError(t, <-truncated)
				l.exact(8, l.LastLSN())
			})
		})
	}
}

func TestTruncateFrontFailsWithTheSyncThatItWaitsFor(t *testing.T) {
	for _, policy := range relaxedPolicies {
		synctest.Test(t, func(t *testing.T) {
			g := newGate(memfs.NewMem())
			l := open(t, Options{FS: g, Sync: policy}).fill(5)
			synctest.Wait()
			g.shut(t, onSegments(vfs.Sync), syscall.EIO)
			begin(l.Sync)
			truncated := begin(func() error { return l.TruncateFront(3) })
			g.open()
			require.ErrorIs(t, <-truncated, ErrUnknownOutcome)
			require.Equal(t, LSN(1), l.FirstLSN())
		})
	}
}

// A waiter with a context may leave at any moment, so it never leads: the flusher does.
func TestWaitWithAContextThatNobodyLeadsForIsServed(t *testing.T) {
	for name, policy := range map[string]SyncPolicy{"SyncAlways": SyncAlways, "SyncInterval": SyncInterval, "SyncNone": SyncNone} {
		t.Run(name, func(t *testing.T) {
			bubble(t, Options{FS: slow(memfs.NewMem(), on(vfs.Sync), time.Millisecond), Sync: policy}, func(t *testing.T, l *testLog) {
				within, cancel := context.WithTimeout(ctx, time.Minute)
				defer cancel()
				l.fill(1)
				require.NoError(t, l.Sync())
				pass(time.Second)
				require.NoError(t, l.async("").Wait(ctx)) // FRONT names the segment
				pass(time.Second)                         // the next segment is ready, and nothing is due
				began := time.Now()
				require.NoError(t, l.async("a").Wait(within))
				require.Equal(t, time.Millisecond, time.Since(began), "the time of a sync alone")
				require.Equal(t, LSN(3), l.DurableLSN())
			})
		})
	}
}

func TestPowerLossAheadOfTheSyncsLeavesAPrefix(t *testing.T) {
	for _, policy := range relaxedPolicies {
		fsys, m := moment(memfs.NewCrash(512), func(c vfs.Call) bool { return c.Op.Mutates() })
		g := newGate(fsys)
		l := open(t, Options{Sync: policy, SegmentSize: small, FS: g}).fill(3)
		require.NoError(t, l.Sync())
		g.shut(t, onSegments(vfs.Sync), nil)
		l.fillSegments(4) // none of them is synced
		g.open()
		require.NoError(t, l.Sync())
		durable := false
		calls, states := m.taken()
		for i := range states {
			k := l.on(worst(states[i]))
			k.is(1, k.LastLSN())
			durable = durable || k.LastLSN() >= 3 && k.LastLSN() < l.LastLSN()
			require.True(t, !durable || k.LastLSN() >= 3, "after %v", calls[i])
			k.close()
		}
		require.True(t, durable)
		l.on(worst(states[len(states)-1]))
	}
}

// BenchmarkAppendBesideSlowSyncs appends 1,000 records a second to a disk whose syncs take
// 300 ms more, and says how long an append takes. Run it with -benchtime 10000x or so.
func BenchmarkAppendBesideSlowSyncs(b *testing.B) {
	disk := intercept(vfs.OS(), func(c vfs.Call) error {
		if c.Op == vfs.Sync {
			time.Sleep(300 * time.Millisecond) // real time: that of the disk
		}
		return nil
	})
	for name, policy := range relaxedPolicies {
		b.Run(name, func(b *testing.B) {
			l := openAt(b, b.TempDir(), Options{FS: disk, Sync: policy, SyncEvery: 10 * time.Millisecond})
			data := make([]byte, 256)
			l.fill(1)
			took := make([]time.Duration, 0, b.N)
			for b.Loop() {
				if policy == SyncNone && len(took)%100 == 0 {
					go func() { _ = l.Sync() }() // one waits for the disk
				}
				began := time.Now()
				if _, err := l.Append(data); err != nil {
					b.Fatal(err)
				}
				took = append(took, time.Since(began))
				time.Sleep(time.Millisecond) // real time: it is measured
			}
			slices.Sort(took)
			for _, q := range []struct {
				name string
				of   float64
			}{{"p50-ns", 0.5}, {"p99-ns", 0.99}, {"max-ns", 1}} {
				b.ReportMetric(float64(took[int(q.of*float64(len(took)-1))]), q.name)
			}
		})
	}
}

// TestOneSegmentIsMadeAtATime: a Rotate has the next segment made while a leader, which found
// none, is at it. A second one would stay open, and in the directory.
func TestOneSegmentIsMadeAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		faulty := memfs.NewFaulty(memfs.NewMem())
		faulty.Set(memfs.Fault{At: -1, Match: on(vfs.Allocate)})
		l := open(t, Options{FS: slow(faulty, on(vfs.Allocate), time.Millisecond), Sync: SyncNone})
		leader := begin(l.prepare)
		l.makeNow()
		require.NoError(t, <-leader)
		require.Equal(t, 1, faulty.Calls())
	})
}

// TestCutOfASegmentThatGrewIsMadeDurable: the process ended between the cut of a segment for want
// of space and its sync. A segment that grew may then be larger than it was made.
func TestCutOfASegmentThatGrewIsMadeDurable(t *testing.T) {
	for _, appends := range []int{2, 10} { // the second grows
		mem := memfs.NewMem()
		var full, cut atomic.Bool
		disk := vfs.Wrap(mem, func(c vfs.Call, do func(int) (int, error)) (int, error) {
			switch first := filepath.Base(c.Name) == filepath.Base(segment1); {
			case cut.Load() && c.Op == vfs.Sync && first:
				return 0, syscall.EIO
			case c.Op == vfs.Create && filepath.Base(c.Name) == "0000000000000002.tmp":
				return 0, syscall.EMFILE
			case full.Load() && c.Op == vfs.WriteAt && first:
				n, _ := do(int(c.Size) / 2)
				return n, syscall.ENOSPC
			}
			if c.Op == vfs.Truncate {
				cut.Store(true)
			}
			return do(int(c.Size))
		})
		l := open(t, Options{FS: disk, Sync: SyncNone, SegmentSize: 64 << 10, firstSegment: 8 << 10})
		for range appends {
			require.NoError(t, second(l.Append(make([]byte, 1000))))
		}
		require.NoError(t, l.Sync()) // a mark follows all records
		full.Store(true)
		require.Error(t, second(l.Append(make([]byte, 1000))))
		_ = l.Close()
		trace := memfs.NewTrace(mem)
		open(t, Options{FS: trace}).close()
		require.Contains(t, trace.Take(), "sync 0000000000000001.seg")
	}
}
