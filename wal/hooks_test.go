package wal

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// noted are hooks that write down what they are called with. They take no lock:
// they are called one at a time.
func noted(lines *[]string) Hooks {
	note := func(format string, args ...any) { *lines = append(*lines, fmt.Sprintf(format, args...)) }
	return Hooks{
		Rotated:   func(s SegmentInfo) { note("rotated %d from %d", s.ID, s.First) },
		Truncated: func(first, last LSN) { note("truncated %d to %d", first, last) },
		NoSpace:   func(err error) { note("no space") },
		Failed:    func(err error) { note("failed") },
	}
}

func TestHooksAreCalledInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines []string
		l := open(t, Options{Hooks: noted(&lines)})
		step := func(do func()) {
			do()
			synctest.Wait()
			lines = append(lines, "-")
		}
		step(func() {})
		step(func() { l.fill(3) })
		step(func() { require.NoError(t, l.Rotate()) })
		step(func() { l.fill(3); l.truncateFront(2) })
		step(func() { l.truncateBack(4) })
		step(func() { l.reset(50) })
		l.fill(1).reopen()
		step(func() {})
		require.Equal(t, []string{
			"-",
			"rotated 1 from 1", "-",
			"rotated 2 from 4", "-",
			"truncated 2 to 6", "-",
			"rotated 3 from 5", "truncated 2 to 4", "-",
			"rotated 4 from 50", "truncated 50 to 49", "-",
			"-",
		}, lines)
	})
}

func TestHookOfNoSpaceAndOfFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines []string
		l := open(t, Options{SegmentSize: small, Hooks: noted(&lines)})
		l.fill(1)
		l.full()
		l.spaceLeft(-1)
		l.fill(1)
		synctest.Wait()
		require.Equal(t, []string{"rotated 1 from 1", "no space"}, lines[:2])
		require.Regexp(t, "^rotated .* from 2$", lines[2])

		lines = nil
		k, f := faultyLog(t, Options{Hooks: noted(&lines)})
		k.fill(1)
		f.Set(memfs.Fault{Match: on(vfs.Sync)})
		require.Error(t, second(k.Append(nil)))
		require.Error(t, second(k.Append(nil)))
		synctest.Wait()
		require.Equal(t, []string{"rotated 1 from 1", "failed"}, lines)
	})
}

func TestHooksMayCallAnyMethodButClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l *testLog
		var done []string
		l = open(t, Options{SegmentSize: small, Hooks: Hooks{
			Rotated: func(s SegmentInfo) {
				if len(done) > 0 {
					return
				}
				done = append(done, "rotated")
				require.NoError(t, second(l.Append([]byte("by a hook"))))
				require.NoError(t, l.Sync())
				require.NoError(t, l.Rotate())
				require.NoError(t, l.TruncateBack(1))
				require.NoError(t, l.TruncateFront(2))
				require.NoError(t, l.Reset(5))
				require.NoError(t, second(l.Append([]byte("by a hook"))))
				l.Stats()
				l.Segments()
				l.hold("hook", 5).Release()
				require.Len(t, first(collect(l.Records(5))), 1)
			},
		}})
		require.NoError(t, second(l.Append([]byte("x"))))
		pass(time.Second) // the first append of the hook may wait for another committer
		synctest.Wait()
		require.Equal(t, []string{"rotated"}, done)
		require.Equal(t, LSN(5), l.LastLSN())
	})
}

func TestSlowHookDelaysNoCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls, now atomic.Int32
		slow := func(SegmentInfo) {
			require.EqualValues(t, 1, now.Add(1), "one at a time")
			pass(time.Hour)
			calls.Add(1)
			now.Add(-1)
		}
		l := open(t, Options{SegmentSize: small, Hooks: Hooks{Rotated: slow}})
		began := time.Now()
		l.fillSegments(5)
		require.Equal(t, began, time.Now())
		require.Zero(t, calls.Load())
		l.close() // waits for the hooks
		require.EqualValues(t, 5, calls.Load())
	})
}

// slogHandler is a handler of log records.
type slogHandler func(slog.Record)

func (h slogHandler) Enabled(context.Context, slog.Level) bool      { return true }
func (h slogHandler) Handle(_ context.Context, r slog.Record) error { h(r); return nil }
func (h slogHandler) WithAttrs([]slog.Attr) slog.Handler            { return h }
func (h slogHandler) WithGroup(string) slog.Handler                 { return h }

// TestLoggerMayBeSlowAndUseTheLog: it is called by no leader, and with no lock held.
func TestLoggerMayBeSlowAndUseTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l *testLog
		logged := 0
		handler := slogHandler(func(r slog.Record) {
			if r.Message != "wal: slow sync" {
				return
			}
			pass(time.Minute)
			if logged++; logged <= 3 {
				_, _ = l.Append([]byte(r.Message))
			}
		})
		l = open(t, Options{FS: slow(memfs.NewMem(), on(vfs.Sync), time.Millisecond), SlowSync: 1, Logger: slog.New(handler)})
		began := time.Now()
		require.NoError(t, second(l.Append([]byte("a"))))
		require.Less(t, time.Since(began), time.Second)
		pass(time.Hour)
		require.Equal(t, LSN(4), l.DurableLSN())
		require.NoError(t, second(l.Append([]byte("b"))))
		require.NoError(t, l.Close())
		require.Greater(t, logged, 4, "Close returns after the last line")
	})
}

// lockedHandler has one lock for its level and its output.
type lockedHandler struct {
	lock chan struct{} // holds one while it is locked: a bubble sees that a goroutine waits
	do   func(slog.Record)
}

func (h lockedHandler) Enabled(_ context.Context, level slog.Level) bool {
	h.lock <- struct{}{}
	defer func() { <-h.lock }()
	return level >= slog.LevelWarn
}

func (h lockedHandler) Handle(_ context.Context, r slog.Record) error {
	h.lock <- struct{}{}
	defer func() { <-h.lock }()
	h.do(r)
	return nil
}

func (h lockedHandler) WithAttrs([]slog.Attr) slog.Handler { return h }
func (h lockedHandler) WithGroup(string) slog.Handler      { return h }

func TestHandlerMayAppendUnderTheLockOfItsLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l *testLog
		logged := 0
		handler := lockedHandler{make(chan struct{}, 1), func(r slog.Record) {
			require.GreaterOrEqual(t, r.Level, slog.LevelWarn)
			if logged++; logged <= 3 {
				require.NoError(t, second(l.Append([]byte(r.Message)))) // its sync is slow, too
			}
		}}
		l = open(t, Options{FS: slow(memfs.NewMem(), on(vfs.Sync), time.Millisecond), SlowSync: 1, Logger: slog.New(handler)})
		l.fill(1)
		pass(time.Second)
		require.Equal(t, LSN(4), l.DurableLSN())
	})
}

// TestHookThatHangsHoldsBackABoundedNumberOfCalls, and the report of a failure still comes.
func TestHookThatHangsHoldsBackABoundedNumberOfCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{})
		release := sync.OnceFunc(func() { close(gate) })
		defer release()
		var rotated, failures int
		var failing atomic.Bool
		disk := intercept(memfs.NewMem(), func(c vfs.Call) error {
			if failing.Load() && c.Op == vfs.Sync {
				return syscall.EIO
			}
			return nil
		})
		l := open(t, Options{FS: disk, SegmentSize: small, Hooks: Hooks{
			Rotated: func(SegmentInfo) { <-gate; rotated++ },
			Failed:  func(error) { failures++ },
		}})
		const rotations = 2 * maxCalls
		for range rotations {
			l.fill(1)
			require.NoError(t, l.Rotate())
		}
		require.Equal(t, uint64(rotations+1-maxCalls-1), l.Stats().DroppedCalls) // one runs
		failing.Store(true)
		require.Error(t, second(l.Append([]byte("a"))))
		release()
		require.Error(t, l.Close())
		require.Equal(t, []int{maxCalls + 1, 1}, []int{rotated, failures})
	})
}

// TestHookMayEndItsGoroutine, as a test does that fails in one: the next hooks are called all the
// same, and Close returns.
func TestHookMayEndItsGoroutine(t *testing.T) {
	called, filled := 0, make(chan struct{})
	l := open(t, Options{SegmentSize: small, Hooks: Hooks{Rotated: func(SegmentInfo) {
		<-filled
		called++
		runtime.Goexit()
	}}})
	l.fillSegments(4)
	close(filled)
	l.close()
	require.GreaterOrEqual(t, called, 3)
}

// TestFailingOpenWaitsForNoHook: its caller may hold a lock that a hook or the log handler takes.
func TestFailingOpenWaitsForNoHook(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, crashed *testLog) {
		crashed.fill(5).tearTail()
		f := memfs.NewFaulty(crashed.memory().Clone())
		f.Set(memfs.Fault{Err: syscall.EIO, Match: func(c vfs.Call) bool { return c.Op == vfs.Sync && filepath.Base(c.Name) == "0000000000000002.seg" }})
		gate, calls := make(chan struct{}), 0
		call := func() { <-gate; calls++ }
		_, err := Open(crashed.dir, &Options{FS: f, Hooks: Hooks{Failed: func(error) { call() }},
			Logger: slog.New(slogHandler(func(slog.Record) { call() }))})
		require.ErrorIs(t, err, syscall.EIO)
		require.Zero(t, calls)
		close(gate)
		synctest.Wait()
		require.GreaterOrEqual(t, calls, 2)
	})
}

func TestSlowSyncIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out lines
		l := open(t, Options{
			FS:       slow(memfs.NewMem(), on(vfs.Sync), 200*time.Millisecond),
			SlowSync: 150 * time.Millisecond,
			Logger:   out.logger(),
		})
		synctest.Wait() // the handler has been called
		require.NotContains(t, out.String(), "slow sync")
		l.append("x")
		synctest.Wait()
		require.Contains(t, out.String(), "level=WARN msg=\"wal: slow sync\"")
		require.Contains(t, out.String(), "took=200ms")
	})
}

func TestSlowSyncIsOneThatTakesLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out lines
		l := openClocked(t, Options{SlowSync: 50 * time.Millisecond, Logger: out.logger()})
		for _, took := range []time.Duration{50, 51, 1, 70} {
			l.slow(took * time.Millisecond)
			l.append("x")
		}
		l.slow(0)
		require.NoError(t, l.Close()) // waits for the handler
		require.Len(t, out.with("slow sync"), 2)
		require.Len(t, out.with("slow sync", "took=51ms"), 1)
		require.Len(t, out.with("slow sync", "took=70ms"), 1)
	})
}
