package wal

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal/internal/commit"
)

// These tests are about what engines need: a snapshot that replaces the log in one step, state that
// is ahead of the log, appends at a certain LSN, and waits for one.

// TestLogIsReplacedInOneStep: a crash leaves the old log with its meta, or the new one with its
// own.
func TestLogIsReplacedInOneStep(t *testing.T) {
	for _, next := range []LSN{1, 5, 100} { // below, inside and above the log
		for records := range 3 {
			fsys, m := moment(memfs.NewCrash(512), func(c vfs.Call) bool { return c.Op.Mutates() })
			l := open(t, Options{FS: fsys, SegmentSize: small}).fill(9)
			l.setMeta("old")
			_, before := m.taken()
			var b Batch
			b.TruncateAll(next)
			b.SetMeta([]byte("new"))
			for i := range records {
				b.Add(fmt.Append(nil, "new ", i))
			}
			lsn, err := l.AppendBatch(&b)
			require.NoError(t, err)
			require.Equal(t, next, lsn)
			l.settle()
			_, states := m.taken()
			old, now := 0, 0
			for _, state := range states[len(before):] {
				state.Each(scale.Pick(t, 5, 20, 20, 20), uint64(next), func(picks []int) bool {
					k, err := Open("log", &Options{FS: state.Image(picks), SegmentSize: small})
					require.NoError(t, err)
					first, last := k.Bounds()
					if string(k.Meta()) == "old" {
						require.Equal(t, [2]LSN{1, 9}, [2]LSN{first, last})
						old++
					} else {
						require.Equal(t, "new", string(k.Meta()))
						require.Equal(t, [2]LSN{next, next + LSN(records) - 1}, [2]LSN{first, last})
						now++
					}
					require.NoError(t, k.Close())
					return true
				})
			}
			require.NotZero(t, old)
			require.NotZero(t, now)
			require.NoError(t, l.Close())
		}
	}
}

func TestTruncateAllReplacesATruncateBack(t *testing.T) {
	l := open(t, Options{}).fill(5)
	l.truncateFront(4)
	b := newBatch("a")
	b.TruncateAll(3)
	b.TruncateBack(1) // by itself it would fail
	b.SetFirst(5)
	require.Equal(t, &ConflictError{Want: 5, Next: 3}, second(l.AppendBatch(b)))
	b.SetFirst(3)
	require.NoError(t, second(l.AppendBatch(b)))
	first, last := l.Bounds()
	require.Equal(t, [2]LSN{3, 3}, [2]LSN{first, last})
	for _, next := range []LSN{0, MaxFirstLSN + 1} {
		b.TruncateAll(next)
		require.ErrorContains(t, second(l.AppendBatch(b)), "want 1 to")
	}
	b.Reset()
	require.NoError(t, second(l.AppendBatch(b)), "an empty batch")
	require.Equal(t, LSN(3), l.LastLSN())
}

// TestLogGoesOnAfterWhatTheEngineHas: the engine has saved LSN 7, and a power loss took the log
// back to LSN 3. New records must not get LSNs that the engine skips in its next replay.
func TestLogGoesOnAfterWhatTheEngineHas(t *testing.T) {
	for _, c := range []struct{ records, covered, first, last LSN }{
		{3, 7, 8, 7}, {0, 7, 8, 7}, {7, 7, 1, 7}, {9, 7, 1, 9}, {3, 0, 1, 3},
	} {
		t.Run(fmt.Sprint(c.records, " records"), func(t *testing.T) {
			l := open(t, Options{}).fill(int(c.records))
			l.setMeta("stays")
			l.close()
			l.opts.CoveredLSN = c.covered
			var told Report
			l.opts.Hooks.Recovered = func(r Report) { told = r }
			l.openAgain()
			first, last := l.Bounds()
			require.Equal(t, [2]LSN{c.first, c.last}, [2]LSN{first, last})
			require.Equal(t, "stays", string(l.Meta()))
			r := l.Recovery()
			require.Equal(t, [2]LSN{c.first, c.last}, [2]LSN{r.First, r.Last})
			require.Equal(t, c.last, r.Durable)
			if behind := c.records < c.covered; behind {
				require.Equal(t, c.covered, r.Covered)
				require.Contains(t, r.String(), "the log ended before LSN 7")
			} else {
				require.Zero(t, r.Covered)
			}
			l.append("new")
			require.Equal(t, c.last+1, l.LastLSN())
			l.close()
			require.Equal(t, r, told)
			l.openAgain()
			require.Equal(t, c.last+1, l.LastLSN())
		})
	}
}

// TestCoveredLSNOfANewLogIsBeforeItsFirst needs no second step.
func TestCoveredLSNOfANewLogIsBeforeItsFirst(t *testing.T) {
	l := open(t, Options{CoveredLSN: 41})
	require.Zero(t, l.Recovery().Covered)
	l.append("x")
	require.Equal(t, LSN(42), l.FirstLSN())
	require.ErrorContains(t, second(Open("other", &Options{FS: l.fs, CoveredLSN: MaxFirstLSN})), "CoveredLSN")
}

// TestOpenBehindTheEngineNeedsSpace: without it Open fails, and succeeds later.
func TestOpenBehindTheEngineNeedsSpace(t *testing.T) {
	mem := memfs.NewMem()
	l := open(t, Options{FS: mem}).fill(3)
	l.close()
	l.opts.CoveredLSN = 7
	mem.SetLimit(1)
	failsWith(t, second(Open(l.dir, &l.opts)), ErrNoSpace, "the log ends at LSN 3", "LSN 7")
	mem.SetLimit(0)
	l.openAgain()
	require.Equal(t, LSN(8), l.FirstLSN())
}

// TestOpenBehindTheEngineUsesTheSpaceOfItsOldRecords: the disk is full, and the engine needs none
// of the records that are left.
func TestOpenBehindTheEngineUsesTheSpaceOfItsOldRecords(t *testing.T) {
	mem := memfs.NewMem()
	l := open(t, Options{FS: mem, SegmentSize: small, firstSegment: small}).fillSegments(4)
	last := l.LastLSN()
	l.close()
	l.opts.CoveredLSN = last + 10
	mem.SetLimit(mem.Used())
	l.openAgain()
	require.Equal(t, last+11, l.FirstLSN())
	require.Equal(t, last+11, first(l.Append([]byte("new"))))
}

// TestAppendAtTakesTheLSNOrNothing: no record is ordered at another LSN.
func TestAppendAtTakesTheLSNOrNothing(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		for want := LSN(1); want <= 3; want++ {
			for _, lsn := range []LSN{want - 1, want + 1, want + 100} {
				_, err := l.AppendAt(lsn, []byte("wrong"))
				require.Error(t, err)
				if lsn > 0 {
					require.ErrorIs(t, err, ErrConflict)
					require.Equal(t, &ConflictError{Want: lsn, Next: want}, err)
				}
			}
			p, err := l.AppendAt(want, []byte("right"))
			require.NoError(t, err)
			require.Equal(t, [2]LSN{want, want}, [2]LSN{p.First, p.Last})
		}
		require.NoError(t, l.Sync())
		require.Equal(t, []string{"right", "right", "right"}, first(collect(l.Records(1))))
	})
}

// TestEngineAheadOfTheLogCannotAppend: the disk was full for one append, and the engine had applied
// it and the next one. Every further append fails until the engine asks for the LSN that the log
// has, even if somebody has seen the error of the lost append.
func TestEngineAheadOfTheLogCannotAppend(t *testing.T) {
	bubble(t, Options{SegmentSize: small, firstSegment: small}, func(t *testing.T, l *testLog) {
		l.fill(2)
		pass(time.Second)
		l.memory().SetLimit(1)
		three, err := l.AppendAt(3, make([]byte, 3*small))
		require.NoError(t, err)
		four, err := l.AppendAt(4, []byte("four"))
		require.NoError(t, err)
		require.ErrorIs(t, three.Wait(ctx), ErrNoSpace)
		require.ErrorIs(t, four.Wait(ctx), ErrNoSpace)
		l.memory().SetLimit(0)
		for range 3 {
			_, err = l.AppendAt(5, []byte("five"))
			require.Equal(t, &ConflictError{Want: 5, Next: 3}, err)
		}
		require.NoError(t, second(l.AppendAt(l.LastLSN()+1, []byte("the state was built anew"))))
	})
}

// TestWaitDurableWaitsForOneRecord: not for appends that came after it.
func TestWaitDurableWaitsForOneRecord(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		synctest.Test(t, func(t *testing.T) {
			l := open(t, Options{FS: slow(memfs.NewMem(), onSegments(vfs.Sync), time.Second), Sync: policy, SyncEvery: time.Hour, gatherOff: true}).fill(1)
			require.NoError(t, l.Sync())
			began := time.Now()
			require.NoError(t, l.WaitDurable(ctx, 1))
			require.Zero(t, time.Since(began), "it was durable")
			l.async("2")
			waits := begin(func() error { return l.WaitDurable(ctx, 2) })
			pass(time.Millisecond)
			l.async("3")
			require.NoError(t, <-waits)
			require.Less(t, time.Since(began), 1100*time.Millisecond, "the time of one sync")
			require.Equal(t, LSN(2), l.DurableLSN())
			require.NoError(t, l.WaitDurable(ctx, 3))
			require.Less(t, time.Since(began), 2100*time.Millisecond)

			failsWith(t, l.WaitDurable(ctx, 4), ErrNotFound, "LSN 4")
			ended, cancel := context.WithTimeout(ctx, time.Millisecond)
			defer cancel()
			l.async("4")
			require.ErrorIs(t, l.WaitDurable(ended, 4), context.DeadlineExceeded)
			require.NoError(t, l.TruncateFront(3))
			require.NoError(t, l.WaitDurable(ctx, 1), "dropped")
		})
	}
}

// TestWaitDurableIsAboutTheRecordThatHasTheLSNNow: a truncation is under way, and gives the LSN of
// a durable record to another one.
func TestWaitDurableIsAboutTheRecordThatHasTheLSNNow(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval} {
		synctest.Test(t, func(t *testing.T) {
			l := open(t, Options{FS: slow(memfs.NewMem(), onSegments(vfs.Sync), time.Second), Sync: policy, gatherOff: true}).fill(9)
			require.NoError(t, l.Sync())
			b := newBatch("new")
			b.TruncateBack(4)
			p, err := l.AppendBatchAsync(b)
			require.NoError(t, err)
			began := time.Now()
			require.NoError(t, l.WaitDurable(ctx, 5))
			require.NotZero(t, time.Since(began))
			require.NoError(t, p.Wait(ctx))
			require.Equal(t, "new", string(first(l.Read(5, nil))))
			failsWith(t, l.WaitDurable(ctx, 6), ErrNotFound)
		})
	}
}

// TestWaitDurableWaitsForAResetThatSkipsTheLSN: no record had it, or another truncation drops that
// one first.
func TestWaitDurableWaitsForAResetThatSkipsTheLSN(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval} {
		for lsn, dropped := range map[LSN]bool{33: false, 7: true} {
			synctest.Test(t, func(t *testing.T) {
				l := open(t, Options{FS: slow(memfs.NewMem(), onSegments(vfs.Sync), time.Second), Sync: policy, gatherOff: true}).fill(9)
				require.NoError(t, l.Sync())
				b := newBatch()
				if dropped {
					b.TruncateBack(4)
					require.NoError(t, second(l.AppendBatchAsync(b)))
				}
				b.TruncateAll(34)
				require.NoError(t, second(l.AppendBatchAsync(b)))
				require.NoError(t, l.WaitDurable(ctx, lsn))
				first, last := l.Bounds()
				require.Equal(t, [2]LSN{34, 33}, [2]LSN{first, last})
				require.Equal(t, LSN(33), l.DurableLSN())
			})
		}
	}
}

// TestWaitDurableReportsTheLossOfItsOwnRecordAlone: the next append does not fit on the disk.
func TestWaitDurableReportsTheLossOfItsOwnRecordAlone(t *testing.T) {
	for _, taken := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			mem := memfs.NewMem()
			l := open(t, Options{FS: slow(mem, onSegments(vfs.Sync), time.Second), SegmentSize: small, firstSegment: small, gatherOff: true}).fill(1)
			pass(10 * time.Second)
			mem.SetLimit(1)
			go l.Append([]byte("leads"))
			synctest.Wait()
			l.async("kept")
			lost := l.async(string(make([]byte, 3*small)))
			if taken {
				pass(time.Second + time.Millisecond) // now a leader has both
			}
			require.NoError(t, l.WaitDurable(ctx, lost.First-1))
			require.ErrorIs(t, lost.Wait(ctx), ErrNoSpace)
		})
	}
}

func TestWaitDurableOfALostRecordFails(t *testing.T) {
	bubble(t, Options{SegmentSize: small, firstSegment: small}, func(t *testing.T, l *testLog) {
		l.fill(2)
		pass(time.Second)
		l.memory().SetLimit(1)
		require.NoError(t, second(l.AppendAsync(make([]byte, 3*small))))
		require.ErrorIs(t, l.WaitDurable(ctx, 3), ErrNoSpace)
		require.ErrorIs(t, l.WaitDurable(ctx, 3), ErrNotFound)
	})
	synctest.Test(t, func(t *testing.T) {
		l, f := faultyLog(t, Options{})
		l.fill(1)
		f.Set(memfs.Fault{Match: onSegments(vfs.Sync), Err: syscall.EIO})
		l.async("lost")
		require.ErrorIs(t, l.WaitDurable(ctx, 2), ErrUnknownOutcome)
		require.NoError(t, l.WaitDurable(ctx, 1))
	})
}

// TestWaitDurableOfAFailedLogFails: the log has failed before the call, when it wrote the record.
func TestWaitDurableOfAFailedLogFails(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval} {
		synctest.Test(t, func(t *testing.T) {
			l, f := faultyLog(t, Options{Sync: policy})
			l.fill(1)
			require.NoError(t, l.Sync())
			f.Set(memfs.Fault{Match: onSegments(vfs.WriteAt), Err: syscall.EIO})
			lost := l.async("lost")
			require.ErrorIs(t, lost.Wait(ctx), ErrUnknownOutcome)
			require.ErrorIs(t, l.WaitDurable(ctx, lost.First), ErrUnknownOutcome)
			require.NoError(t, l.WaitDurable(ctx, 1))
		})
	}
}

// TestConflictsNeedNoSpinning: goroutines append only what they have computed from the newest
// record. After a conflict they wait for the record that was faster, and try again once.
func TestConflictsNeedNoSpinning(t *testing.T) {
	const goroutines, each = 8, 100
	l := open(t, Options{}).append("0")
	var tries atomic.Int64
	var all sync.WaitGroup
	for range goroutines {
		all.Go(func() {
			for range each {
				for last := l.LastLSN(); ; {
					tries.Add(1)
					n := 0
					_, err := fmt.Sscan(string(first(l.Read(last, nil))), &n)
					if err == nil {
						_, err = l.AppendAt(last+1, fmt.Append(nil, n+1))
					}
					var c *ConflictError
					if !errors.As(err, &c) {
						require.NoError(t, err)
						break
					}
					require.NoError(t, l.WaitDurable(ctx, c.Next-1))
					last = c.Next - 1
				}
			}
		})
	}
	all.Wait()
	require.NoError(t, l.Sync())
	require.Equal(t, fmt.Sprint(goroutines*each), string(first(l.Read(l.LastLSN(), nil))))
	require.Less(t, tries.Load(), int64(10*goroutines*goroutines*each))
}

func TestHoldsAreListed(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(9)
		require.Empty(t, l.Holds())
		began := time.Now()
		slow, err := l.Hold("slow", 5)
		require.NoError(t, err)
		pass(time.Minute)
		fast, err := l.Hold("fast", 3)
		require.NoError(t, err)
		require.Equal(t, []HoldInfo{{"fast", 3, time.Now()}, {"slow", 5, began}}, l.Holds())
		fast.Move(8)
		require.NoError(t, l.TruncateFront(9))
		require.Equal(t, l.FirstLSN(), l.Holds()[0].LSN, "what limits the truncation")
		slow.Release()
		require.Equal(t, "fast", l.Holds()[0].Name)
	})
}

// TestWaitDurableAfterAFailure: neither an append that was being written nor a later one is
// reported as durable, even if its LSN is that of an older record.
func TestWaitDurableAfterAFailure(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		for _, failing := range []vfs.Op{vfs.WriteAt, vfs.Sync} {
			for _, truncates := range []bool{false, true} {
				synctest.Test(t, func(t *testing.T) {
					l, disk := faultyLog(t, Options{Sync: policy})
					l.fill(4)
					require.NoError(t, l.Sync())
					disk.Set(memfs.Fault{Match: onSegments(failing), Sticky: true})
					b, next := newBatch("new"), LSN(5)
					if truncates {
						b.TruncateBack(1)
						next = 2
					}
					p, err := l.AppendBatchAsync(b)
					require.NoError(t, err)
					l.async("after it")
					require.ErrorIs(t, p.Wait(ctx), ErrFailed)
					require.ErrorIs(t, l.WaitDurable(ctx, next), ErrUnknownOutcome)
					require.ErrorIs(t, l.WaitDurable(ctx, next+1), ErrUnknownOutcome)
					if !truncates {
						require.NoError(t, l.WaitDurable(ctx, 4), "it was durable before")
					}
				})
			}
		}
	}
}

// TestWaitDurableAfterManyLosses: the log has forgotten which appends it has lost, but not that the
// record is durable. A truncation is under way, which may give its LSN to another record.
func TestWaitDurableAfterManyLosses(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(2)
		l.memory().SetLimit(1)
		var b Batch
		b.TruncateAll(1)
		for range commit.MaxCuts + 2 {
			p, err := l.AppendBatchAsync(&b)
			if err == nil {
				require.ErrorIs(t, p.Wait(ctx), ErrNoSpace)
			}
			_ = l.Sync()
		}
		l.memory().SetLimit(0)
		b.Reset()
		b.TruncateBack(1)
		require.NoError(t, second(l.AppendBatchAsync(&b)))
		require.NoError(t, l.WaitDurable(ctx, 1))
	})
}
