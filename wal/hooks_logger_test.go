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

type writer func(p []byte)

func (w writer) Write(p []byte) (int, error) { w(p); return len(p), nil }

// What a recovery changed is logged, and nothing of a log that was closed in order.
func TestRecoveryIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := memfs.NewCrash(512)
		l := open(t, Options{FS: c, SegmentSize: small, Sync: SyncNone}).fillSegments(3)
		l.truncateFront(l.Segments()[2].First)
		l.fill(20)
		s := c.State()
		var out lines
		k := open(t, Options{FS: s.Image(s.Newest()), SegmentSize: small, Logger: out.logger()})
		require.NotEmpty(t, out.with("recovery rewrote", filepath.FromSlash("path=log/"), "bytes="), "%s", out.String())
		torn := false
		s.Each(200, 1, func(picks []int) bool {
			var out lines
			k := open(t, Options{FS: s.Image(picks), SegmentSize: small, Logger: out.logger()})
			r := k.Recovery()
			require.Equal(t, r.CutPath != "", len(out.with("recovery cut off", "path="+r.CutPath, "lost_from=")) == 1, "%s", out.String())
			require.Equal(t, len(r.Removed) > 0, len(out.with("recovery removed", "names=")) == 1, "%s", out.String())
			torn = torn || r.CutPath != ""
			k.close()
			return true
		})
		require.True(t, torn)
		require.NoError(t, k.Close())
		out.Reset()
		open(t, k.opts)
		require.Empty(t, out.with("recovery"), "%s", out.String())
		_ = l.Close()
	})
}
