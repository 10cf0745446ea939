package wal

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestLoggerAndName(t *testing.T) {
	var out lines
	o := Options{Logger: out.logger(), Name: "orders"}
	l := open(t, o).fill(1)
	l.close()
	require.Contains(t, out.String(), "wal=orders")
	out.Reset()
	l.opts.Name = ""
	l.openAgain().close()
	require.Contains(t, out.String(), "wal=log", "the directory stands for the name")
}

func TestFailureIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out lines
		l, f := faultyLog(t, Options{Logger: out.logger()})
		l.fill(3)
		f.Set(memfs.Fault{Err: syscall.EIO, Match: on(vfs.Sync)})
		require.ErrorIs(t, second(l.Append([]byte("x"))), ErrUnknownOutcome)
		require.ErrorIs(t, second(l.Append([]byte("x"))), ErrFailed)
		require.Len(t, out.with("level=ERROR", "failed", filepath.FromSlash("path=log/0000000000000001.seg"), "durable=3", "written=4", "input/output error"), 1,
			"%s", out.String())
		require.Len(t, out.with("level=ERROR"), 1)
	})
}

// That appends are refused is logged when it begins and when it ends.
func TestStallIsLoggedOnce(t *testing.T) {
	for _, err := range []error{syscall.ENOSPC, syscall.EMFILE} {
		synctest.Test(t, func(t *testing.T) {
			var out lines
			l, f := faultyLog(t, Options{Logger: out.logger()})
			l.fill(3)
			for round := 1; round <= 2; round++ {
				f.Set(memfs.Fault{Sticky: true, Err: err, Match: func(c vfs.Call) bool { return c.Op == vfs.Create || c.Op == vfs.Allocate }})
				for range 5 {
					require.ErrorIs(t, second(l.Append(make([]byte, 2<<20))), err)
					require.NoError(t, l.Sync()) // it writes nothing
				}
				require.Len(t, out.with("level=ERROR", "refused", err.Error()), round, "%s", out.String())
				require.Len(t, out.with("are written again"), round-1)
				f.Clear()
				for range 3 {
					require.NoError(t, second(l.Append(make([]byte, 2<<20))))
				}
				require.Len(t, out.with("level=INFO", "are written again"), round, "%s", out.String())
			}
		})
	}
}

// TestLogThatFailsWhileItLooksForSpaceLogsNoStall, since no append succeeds later.
func TestLogThatFailsWhileItLooksForSpaceLogsNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out lines
		l, f := faultyLog(t, Options{Logger: out.logger()})
		l.fill(3)
		f.Set(memfs.Fault{Sticky: true, Err: syscall.ENOSPC, Match: on(vfs.Create)})
		require.ErrorIs(t, second(l.Append(make([]byte, 2<<20))), ErrNoSpace)
		f.Set(memfs.Fault{Sticky: true, Err: syscall.EIO, Match: on(vfs.Sync)})
		require.ErrorIs(t, second(l.Append(make([]byte, 2<<20))), ErrFailed)
		require.Len(t, out.with("refused"), 1, "%s", out.String())
	})
}

// A handler may append: it runs on no goroutine that the log waits for.
func TestHandlerMayAppendAboutAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l *testLog
		f := memfs.NewFaulty(memfs.NewMem())
		l = open(t, Options{FS: f, Logger: slog.New(slog.NewTextHandler(writer(func(p []byte) {
			if bytes.Contains(p, []byte("refused")) {
				_, _ = l.AppendAsync(p)
				_ = l.Err()
			}
		}), nil))}).fill(3)
		f.Set(memfs.Fault{Err: syscall.ENOSPC, Match: on(vfs.Create)})
		require.ErrorIs(t, second(l.Append(make([]byte, 2<<20))), ErrNoSpace)
	})
}
