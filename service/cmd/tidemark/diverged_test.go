package main

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/internal/engine"
)

// It follows "Copies that differ" in docs/cluster/failures.md.
func TestOperatorGetsTheRecordsOfAStoppedPartitionAndReplacesTheMember(t *testing.T) {
	t.Parallel()
	cluster, d := startCluster(t, 3, engine.Cluster{})
	a, b, c := cluster.Members[0], cluster.Members[1], cluster.Members[2]
	d.run("append", "base").ok(t)
	cluster.Settle()
	c.Stop()
	b.Stop()
	dir, older := b.Options.Engine.Dir, t.TempDir()
	require.NoError(t, os.CopyFS(older, os.DirFS(dir)))
	b.Restart()
	d.run("append", "acknowledged").ok(t)
	cluster.Settle()
	a.Stop()
	b.Stop()
	require.NoError(t, os.RemoveAll(dir))
	require.NoError(t, os.CopyFS(dir, os.DirFS(older)))
	b.Restart()
	c.Restart()
	d.run("append", "other").ok(t)
	a.Restart()

	// If a and b have held an election, the meta log differs too.
	await := func(done func() bool) { require.Eventually(t, done, time.Minute, 100*time.Millisecond) }
	await(func() bool {
		return a.Engine.Err() != nil || strings.Contains(tidemark("status", "-s", c.URL).stdout, "log default is stopped on a")
	})
	if a.Engine.Err() == nil {
		tidemark("status", "-s", a.URL).fails(t, exitError, "log default is stopped on a")
		response, err := http.Get(a.URL + "/metrics")
		require.NoError(t, err)
		defer response.Body.Close()
		metrics, _ := io.ReadAll(response.Body)
		require.Contains(t, string(metrics), `tidemark_partition_diverged{log="default",partition="0"} 1`)
		require.Equal(t, "base\nother\n", d.run("read", "--values").ok(t), "the client goes to another member")
	}

	file := filepath.Join(t.TempDir(), "records")
	require.NoError(t, os.WriteFile(file, []byte(tidemark("dump", a.Options.Engine.Dir, "--from", "1", "--json").stdout), 0o600))
	a.Wipe()
	tidemark("members", "replace", "a", "-s", c.URL).ok(t)
	d.run("append", "--records", "-f", file).ok(t)
	cluster.Settle()
	require.Equal(t, "base\nother\nacknowledged\n", tidemark("read", "--values", "-s", a.URL).ok(t))
	await(func() bool { return d.run("status").code == 0 })
}
