//go:build unix

package main

import (
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/internal/vfs"
)

func TestFileThatRootHasReplacedKeepsItsOwner(t *testing.T) {
	need.Root(t)
	t.Chdir(t.TempDir())
	l := open(t, vfs.OS())
	appendAll(t, l, "one")
	require.NoError(t, l.Close())
	for _, name := range []string{"log/FRONT", path(1)} {
		require.NoError(t, os.Chown(name, 1234, 5678))
		answers(t, sector{name, 0, page}.on(vfs.OS()), "repair log", exitSound, "sound: nothing is damaged")
		now := must(os.Stat(name)).Sys().(*syscall.Stat_t)
		require.Equal(t, [2]uint32{1234, 5678}, [2]uint32{now.Uid, now.Gid}, name)
	}
}
