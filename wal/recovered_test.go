package wal

import (
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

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
