package server_test

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/servertest"
)

func TestADiskWithoutInodesShowsBeforeAnAppendFails(t *testing.T) {
	need.Root(t)
	disk := t.TempDir()
	need.Command(t, "mount", "-t", "tmpfs", "-o", "size=256m,nr_inodes=200", "tmpfs", disk)
	t.Cleanup(func() { require.NoError(t, syscall.Unmount(disk, syscall.MNT_DETACH)) })
	r := &rig{Server: servertest.Start(t, servertest.Options{Engine: engine.Options{Dir: filepath.Join(disk, "data")}}), t: t}
	require.Equal(t, 1.0, r.metric("tidemark_disk_ok"))

	others := filepath.Join(disk, "others")
	for i := 0; os.MkdirAll(filepath.Join(others, fmt.Sprint(i)), 0o700) == nil; i++ {
	}
	require.Contains(t, r.curl("GET /v1/status", ""), "only 0 of 200 inodes left")
	require.Zero(t, r.metric("tidemark_disk_ok"))
	require.Zero(t, r.metric("tidemark_disk_free_inodes"))
	require.Contains(t, r.curl("GET /readyz", ""), "503 the disk has run out of inodes")

	for i := range 9 {
		require.NoError(t, os.Remove(filepath.Join(others, fmt.Sprint(i))))
	}
	require.Contains(t, r.curl("GET /v1/status", ""), "only 9 of 200 inodes left")
	require.Equal(t, "200 ok", r.curl("GET /readyz", ""))

	require.NoError(t, os.RemoveAll(others))
	require.NotContains(t, r.curl("GET /v1/status", ""), "inodes")
	require.Equal(t, 1.0, r.metric("tidemark_disk_ok"))
}
