package wal

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// TestOutcomeIsToldToAllWhoWait: seven appends commit together, while another one syncs. Whatever
// becomes of them, each returns it.
func TestOutcomeIsToldToAllWhoWait(t *testing.T) {
	for want, fault := range map[error]memfs.Fault{
		nil:               {At: -1},
		ErrUnknownOutcome: {Match: onSegments(vfs.Sync), At: 1, Err: syscall.EIO},
		ErrNoSpace:        {Match: onSegments(vfs.WriteAt), Err: syscall.ENOSPC},
	} {
		synctest.Test(t, func(t *testing.T) {
			faulty := memfs.NewFaulty(memfs.NewMem())
			g := newGate(faulty)
			l := open(t, Options{FS: g, SegmentSize: small}).fill(1)
			g.shut(t, onSegments(vfs.Sync), nil)
			first := begin(func() error { return second(l.Append([]byte("first"))) })
			var others []<-chan error
			for range 7 {
				others = append(others, begin(func() error { return second(l.Append([]byte("other"))) }))
			}
			faulty.Set(fault)
			g.open()
			require.NoError(t, <-first)
			for _, other := range others {
				require.ErrorIs(t, <-other, want)
			}
		})
	}
}

func TestFailedSyncEndsTheLog(t *testing.T) {
	for _, cause := range []syscall.Errno{syscall.EIO, syscall.ENOSPC, syscall.EDQUOT} {
		synctest.Test(t, func(t *testing.T) {
			faulty := memfs.NewFaulty(memfs.NewMem())
			trace := memfs.NewTrace(faulty)
			l := open(t, Options{FS: trace, SegmentSize: small}).append("durable")

			faulty.Set(memfs.Fault{Match: onSegments(vfs.Sync), Err: cause})
			a, b := l.async("a"), l.async("b")
			trace.Take()
			require.ErrorIs(t, second(l.Append([]byte("c"))), ErrUnknownOutcome)
			for _, p := range []Pending{a, b} {
				err := p.Wait(ctx)
				require.ErrorIs(t, err, ErrUnknownOutcome)
				require.ErrorIs(t, err, cause)
				require.NotErrorIs(t, err, ErrNoSpace)
			}
			err := second(l.Append([]byte("d")))
			require.ErrorIs(t, err, ErrFailed)
			require.NotErrorIs(t, err, ErrUnknownOutcome)
			require.ErrorIs(t, err, cause)
			require.ErrorIs(t, l.Sync(), ErrFailed)
			require.ErrorIs(t, l.TruncateBack(1), ErrFailed)
			require.ErrorIs(t, l.Err(), ErrFailed)
			l.has("durable")

			pass(time.Second) // the flusher must leave it alone
			require.ErrorIs(t, l.Close(), ErrFailed)
			calls := trace.Take()
			require.Equal(t, 1, strings.Count(calls, ".seg: ")+strings.Count(calls, "sync 0000000000000001.seg\n"),
				"calls of sync for what failed:\n%s", calls)
			l.on(faulty).has("durable", "a", "b", "c") // the system still has all that was written
		})
	}
}

func TestFailedWriteEndsTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, faulty := faultyLog(t, Options{SegmentSize: small})
		l.append("durable")
		synctest.Wait() // what the background does is no part of it
		faulty.Set(memfs.Fault{Match: on(vfs.WriteAt), Short: 70})
		require.ErrorIs(t, second(l.Append([]byte("half"))), ErrUnknownOutcome)
		err := second(l.Append([]byte("none")))
		require.ErrorIs(t, err, ErrFailed)
		require.NotErrorIs(t, err, ErrUnknownOutcome)
		l.has("durable")
		require.ErrorIs(t, l.Close(), ErrFailed)
		l.openAgain().has("durable")
	})
}

// TestFollowerGetsAllThatIsDurableBehindAFailure: it waits at the end of the log when a sync fails.
func TestFollowerGetsAllThatIsDurableBehindAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, faulty := faultyLog(t, Options{SegmentSize: small})
		l.append("one")
		var got []string
		followed := begin(func() (err error) {
			got, err = collect(l.Follow(ctx, 1))
			return err
		})
		faulty.Set(memfs.Fault{Match: onSegments(vfs.Sync), At: 1})
		l.append("two")
		require.ErrorIs(t, second(l.Append([]byte("three"))), ErrUnknownOutcome)
		require.ErrorIs(t, <-followed, ErrFailed)
		require.Equal(t, []string{"one", "two"}, got)
	})
}

// TestPinNamesOnlyWhatIsDurable: the process dies after the disk has failed to write a mark. The
// segment that follows must not say that the first one ends after the mark: a power loss takes it.
func TestPinNamesOnlyWhatIsDurable(t *testing.T) {
	for size := range 64 { // one has the mark end where a sector does, so that nothing writes it once more
		synctest.Test(t, func(t *testing.T) {
			disk := memfs.NewCrash(512)
			l := open(t, Options{FS: disk, SegmentSize: small}).append("one", strings.Repeat("2", 300+8*size))
			require.NoError(t, l.Sync()) // writes the mark
			require.NoError(t, disk.FailSync(segment1))
			l.dies(disk)
			l.openAgain().append("three")
			state := disk.State()
			l.dies(disk)
			l.each(state, func(k *testLog) { k.is(1, 3) })
		})
	}
}

// TestFrontIsDurableBeforeItIsBelieved: the sync of FRONT fails, so the system shows the new one and
// the disk has the old one. The next Open must write FRONT before it drops segments by it.
func TestFrontIsDurableBeforeItIsBelieved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.NewCrash(512)
		faulty := memfs.NewFaulty(disk)
		l := open(t, Options{SegmentSize: small, FS: vfs.Wrap(faulty, func(c vfs.Call, do func(int) (int, error)) (int, error) {
			n, err := do(int(c.Size))
			if c.Op == vfs.Sync && err != nil {
				err = errors.Join(err, disk.FailSync(c.Name))
			}
			return n, err
		})})
		for i := range 9 {
			l.append(fmt.Sprint(i, strings.Repeat("-", 2500)))
		}
		synctest.Wait()
		faulty.Set(memfs.Fault{Match: onFile(vfs.Sync, frontFile)})
		require.ErrorIs(t, l.TruncateFront(7), ErrUnknownOutcome)
		require.Equal(t, 1, faulty.Hits())
		require.Error(t, l.Close())

		fsys, early := moment(disk, onFile(vfs.WriteAt, frontFile)) // Open writes FRONT again in the end
		l.opts.FS = fsys
		first := l.openAgain().FirstLSN()
		state := disk.State()
		l.dies(disk)
		l.each(state, func(k *testLog) { k.is(first, 9) })
		require.NotEmpty(t, early.states)
		for _, state := range early.states {
			l.each(state, func(k *testLog) { k.is(k.FirstLSN(), 9) })
		}
	})
}

// TestFailureSaysWhatToDo: the error of a failed call names the file once, as it is called now,
// and says how to go on.
func TestFailureSaysWhatToDo(t *testing.T) {
	for op, call := range map[vfs.Op]string{vfs.WriteAt: "write", vfs.Sync: "sync"} {
		synctest.Test(t, func(t *testing.T) {
			l, f := faultyLog(t, Options{SegmentSize: small})
			l.fillSegments(3)
			l.truncateFront(l.LastLSN()) // its files become the next segments
			synctest.Wait()
			l.fillSegments(3)
			require.True(t, l.newest().Header.Reused())
			synctest.Wait()
			f.Set(memfs.Fault{Sticky: true, Err: syscall.EIO, Match: on(op)})
			cause := fmt.Sprintf("wal: failed, open the log again: %s %s: input/output error", call, l.newest().Path)
			require.EqualError(t, second(l.Append([]byte("x"))), "wal: outcome unknown: "+cause)
			require.EqualError(t, second(l.Append([]byte("x"))), cause)
			require.EqualError(t, l.Close(), cause)
		})
	}
}
