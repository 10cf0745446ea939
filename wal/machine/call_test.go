package machine_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/machinefmt"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestConcurrentCallsShareSyncsAndApplyInOrder(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		var lsns []wal.LSN
		var records []string
		s.apply = func(lsn wal.LSN, record string) {
			lsns = append(lsns, lsn)
			records = append(records, record)
		}
		s.open()
		s.disk.SetSyncTime(time.Millisecond)
		byResult := make([]string, 32*10)
		var callers sync.WaitGroup
		for g := range 32 {
			callers.Go(func() {
				for i := range 10 {
					record := fmt.Sprintf("k=%d.%d", g, i)
					n, err := s.Do(t.Context(), []byte(record))
					assert.NoError(t, err)
					byResult[n-1] = record
				}
			})
		}
		callers.Wait()
		require.IsIncreasing(t, lsns)
		require.Equal(t, records, byResult)
		require.Less(t, s.Log().Stats().Syncs, uint64(80))
		records = nil
		s.open()
		require.Equal(t, byResult, records)
	})
}

func TestViewNeitherShowsNorWaitsForARunningSync(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		s.do("k=old")
		s.disk.SetSyncTime(time.Minute)
		done := make(chan error, 1)
		go func() { done <- s.try("k=new") }()
		time.Sleep(time.Second)
		require.Equal(t, "old", s.state().Rows["k"])
		require.NoError(t, <-done)
		require.Equal(t, "new", s.state().Rows["k"])
	})
}

func TestViewsSeeWholeBatches(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		var viewers sync.WaitGroup
		s.apply = func(wal.LSN, string) {
			viewers.Go(func() { assert.Equal(t, 3, s.state().Records) })
			runtime.Gosched()
		}
		results, err := s.DoBatch(t.Context(), []byte("a=1"), nil, []byte("b=2"))
		require.NoError(t, err)
		require.Equal(t, []int{1, 2, 3}, results)
		viewers.Wait()
	})
}

func TestRecordsThatLookLikeTheMachinesOwnStayRecords(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		chunk := string(machinefmt.AppendChunkHeader(nil, 0, 0))
		s.do(chunk+"=1", string(machinefmt.End()), "")
		require.Equal(t, table{Rows: map[string]string{chunk: "1"}, Records: 3}, s.state())
		s.survives()
	})
}

func TestCancelledCallSaysWhetherItMayTakeEffect(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		s.do("a=1")
		s.disk.SetSyncTime(time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		record := []byte("b=2")
		_, err := s.Do(ctx, record)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, wal.ErrUnknownOutcome)
		copy(record, "c=3") // the caller has it back
		_, err = s.Do(ctx, record)
		require.Equal(t, context.DeadlineExceeded, err)

		require.NoError(t, s.Sync(t.Context()))
		require.Equal(t, map[string]string{"a": "1", "b": "2"}, s.state().Rows)
		s.survives()
	})
}

func TestFailedSyncStopsCallsButNotViews(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		s.do("a=1")
		synctest.Wait()
		s.disk.Fail(waltest.Fault{Match: func(c waltest.Call) bool { return c.Op == waltest.Sync }, Sticky: true})
		require.ErrorIs(t, s.try("b=2"), wal.ErrUnknownOutcome)
		err := s.try("c=3")
		require.ErrorIs(t, err, wal.ErrFailed)
		require.NotErrorIs(t, err, wal.ErrUnknownOutcome)
		require.ErrorIs(t, s.Err(), syscall.EIO)
		require.Equal(t, 1, s.state().Records)
		s.disk.Heal()
		s.open()
		require.NotContains(t, s.state().Rows, "c")
	})
}

func TestPanicInApplyHidesTheStateAndKeepsTheRecord(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		s.do("a=1")
		proceed := make(chan struct{})
		s.apply = func(_ wal.LSN, record string) {
			if record == "b=2" {
				<-proceed
				panic("a bug")
			}
		}
		errs := make(chan error)
		for _, record := range []string{"b=2", "c=3"} {
			go func() { errs <- s.try(record) }()
			time.Sleep(time.Second)
		}
		close(proceed)
		for range 2 {
			err := <-errs
			require.ErrorIs(t, err, machine.ErrApply)
			require.ErrorIs(t, err, wal.ErrUnknownOutcome)
		}
		require.ErrorIs(t, s.View(func(*table) {}), machine.ErrApply)
		require.ErrorIs(t, s.Save(t.Context()), machine.ErrApply)
		require.NotErrorIs(t, s.try("d=4"), wal.ErrUnknownOutcome)
		require.ErrorContains(t, s.tryOpen(), "LSN 2: panic: a bug")
		s.apply = nil
		s.open()
		require.Equal(t, 3, s.state().Records)
	})
}

func TestExitInApplyStopsTheMachine(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.apply = func(wal.LSN, string) { runtime.Goexit() }
		s.open()
		var caller sync.WaitGroup
		caller.Go(func() { _ = s.try("a=1") })
		caller.Wait()
		require.ErrorIs(t, s.Err(), machine.ErrApply)
	})
}

func TestRefusedCallsLeaveNothing(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.opts.Log.MaxRecordSize = 100
		s.open()
		require.ErrorIs(t, s.try(row(1, 100)), wal.ErrTooLarge)
		_, err := s.Log().Append(nil)
		require.ErrorIs(t, err, wal.ErrOwned)
		require.NoError(t, s.Close())
		require.ErrorIs(t, s.try("a=1"), wal.ErrClosed)
		require.ErrorIs(t, s.View(func(*table) {}), wal.ErrClosed)
		s.open()
		require.Zero(t, s.state().Records)
	})
}

// A relaxed set shows a deletion before its sync, and the deleted stream begins after all its records.
func TestDeletionOfTheStreamMakesNoCallDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, waltest.New(4096), true)
		s.opts.Log.Sync = wal.SyncNone
		s.open()
		s.do("a=1")
		stream, err := s.set.Stream("db")
		require.NoError(t, err)
		durable := stream.DurableLSN()
		s.disk.SetSyncTime(time.Minute)
		var calls sync.WaitGroup
		defer calls.Wait()
		calls.Go(func() { assert.ErrorIs(t, s.try("b=2"), wal.ErrUnknownOutcome) })
		time.Sleep(time.Second)
		calls.Go(func() { assert.NoError(t, stream.Delete()) })
		time.Sleep(time.Second)
		require.Equal(t, durable, stream.DurableLSN())
		require.ErrorIs(t, s.try("c=3"), streams.ErrDeleted)
		require.ErrorIs(t, s.Err(), streams.ErrDeleted)
	})
}

// The calls of a crowd wait together, also with contexts. Each of them must still leave at its own deadline.
func TestEachCallOfACrowdLeavesAtItsDeadlineWhileTheDiskHangs(t *testing.T) {
	const callers = 80
	onBoth(t, func(t *testing.T, s *site) {
		s.opts.SaveAfter = 32 << 10
		s.open()
		s.disk.SetSyncTime(time.Millisecond)
		var (
			running sync.WaitGroup
			calls   atomic.Int64
		)
		hangs := time.Now().Add(200 * time.Millisecond)
		for caller := range callers {
			running.Go(func() {
				deadline := hangs.Add(time.Duration(caller+1) * time.Second)
				ctx, cancel := context.WithDeadline(t.Context(), deadline)
				defer cancel()
				var err error
				for err == nil {
					_, err = s.Do(ctx, []byte(row(caller, 10)))
					if err == nil || errors.Is(err, wal.ErrUnknownOutcome) {
						calls.Add(1)
					}
				}
				assert.ErrorIs(t, err, context.DeadlineExceeded)
				assert.Zero(t, time.Since(deadline), "a call has left late")
			})
		}
		time.Sleep(time.Until(hangs)) // real time: none, it is the bubble's
		s.disk.SetSyncTime(time.Hour)
		running.Wait()
		s.disk.SetSyncTime(0)
		require.NoError(t, s.Sync(t.Context()))
		require.EqualValues(t, calls.Load(), s.state().Records, "each call takes effect once")
		s.survives()
	})
}
