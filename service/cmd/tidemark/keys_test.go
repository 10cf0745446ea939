//go:build unix

package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/client"
)

func TestNoPlantedValueIsReadableAfterRecyclingCompactionAndRotation(t *testing.T) {
	t.Chdir(t.TempDir())
	tidemark("keys", "add", "keys").ok(t)
	first, err := os.ReadFile("keys")
	require.NoError(t, err)
	process, url := spawnServer(t, "--data", "data", "--keys", "keys")
	t.Setenv("TIDEMARK_SERVER", url)
	tidemark("logs", "create", planted+"log", "--compact", "--segment-size=64KiB").ok(t)
	t.Setenv("TIDEMARK_LOG", planted+"log")
	c, err := client.New(url, nil)
	require.NoError(t, err)
	defer c.Close()
	var seen []os.FileInfo
	reused := false // a segment is in the file of an earlier one
	churn := func() {
		for range 30 { // each compaction frees segments, which later appends reuse
			_, err := c.Log(planted+"log").Append(t.Context(), &client.Record{Key: []byte(planted + "key"), Value: []byte(strings.Repeat(planted, 1000))})
			require.NoError(t, err)
		}
		segments, _ := filepath.Glob("data/logs/*/0/wal/*.seg")
		for _, name := range segments {
			if file, err := os.Open(name); err == nil { // while it is open, no other file gets its inode
				t.Cleanup(func() { file.Close() })
				info, _ := file.Stat()
				reused = reused || slices.ContainsFunc(seen, func(old os.FileInfo) bool { return os.SameFile(old, info) && old.Name() != info.Name() })
				seen = append(seen, info)
			}
		}
		tidemark("groups", "reset", planted+"group", "--log", planted+"log", "--to", "earliest").ok(t)
		tidemark("backup", "backup").ok(t)
		tidemark("logs", "compact", planted+"log").ok(t)
		require.Empty(t, filesWith(t, ".", planted))
	}
	churn()
	write(t, "keys", "spoilt")
	require.NoError(t, process.Signal(syscall.SIGHUP))
	process.AwaitOutput(t, "the earlier keys stay in use")
	tidemark("status").fails(t, exitError, "the key file is refused")
	added := tidemark("keys", "add", write(t, "keys", string(first))).ok(t)
	require.NoError(t, process.Signal(syscall.SIGHUP))
	process.AwaitOutput(t, "encrypts="+strings.Fields(added)[2])
	tidemark("status").ok(t)
	churn()
	require.True(t, reused)
	c.Close()
	require.NoError(t, process.Stop(syscall.SIGTERM))

	old := write(t, "old", string(first))
	require.Regexp(t, `(?s)only the checksums are checked.*is sound, as far as`, tidemark("verify", "data").ok(t))
	require.Contains(t, tidemark("verify", "data", "--keys", "keys").ok(t), planted+"log")
	tidemark("verify", "data", "--keys", old).fails(t, exitError, "Add the key with that id")
	require.Contains(t, tidemark("dump", "data", "--keys", "keys").ok(t), planted+"key")
	for _, command := range []string{"serve --listen=127.0.0.1:0 --data data", "config check --data data", "dump data", "restore backup --data new"} {
		tidemark(strings.Fields(command)...).fails(t, exitError, "Pass --keys")
		tidemark(strings.Fields(command+" --keys old")...).fails(t, exitError, "also the older ones")
	}

	tidemark("restore", "backup", "--data", "new", "--keys", "keys").ok(t)
	require.Empty(t, filesWith(t, ".", planted))
	both, err := os.ReadFile("keys")
	require.NoError(t, err)
	tidemark("verify", "new", "--keys", write(t, "newest", string(both[len(first):]))).ok(t)
}

func TestAPlainServerBeginsToEncrypt(t *testing.T) {
	t.Chdir(t.TempDir())
	_, url, stop := serve(t)
	tidemark("append", "-s", url, "before").ok(t)
	stop()
	added := tidemark("keys", "add", "keys").ok(t)
	banner, url, _ := serve(t, "--keys", "keys")
	require.Contains(t, banner, "encrypted with key "+strings.Fields(added)[2])
	tidemark("append", "-s", url, planted).ok(t)
	require.Equal(t, "before\n"+planted+"\n", tidemark("read", "--values", "-s", url).ok(t))
	require.Contains(t, tidemark("verify", "--keys", "keys").ok(t), "not encrypted: 1, in 1 partition")
	require.NotEmpty(t, filesWith(t, ".", "before"))
	require.Empty(t, filesWith(t, ".", planted))
}

func TestKeysAddKeepsEveryFileUsable(t *testing.T) {
	t.Chdir(t.TempDir())
	tidemark("keys", "add", "new").ok(t)
	info, err := os.Stat("new")
	require.NoError(t, err)
	require.EqualValues(t, 0o600, info.Mode())
	require.Contains(t, tidemark("keys", "add", write(t, "typed", "\uFEFF# ours\r\n"+strings.Repeat("ab", 32))).ok(t), "2 keys")

	write(t, "other", "some text\n")
	before := snapshot(t, ".")
	tidemark("keys", "add", "other").fails(t, exitError, "line 1")
	tidemark("serve", "--listen=127.0.0.1:0", "--keys", "missing").fails(t, exitError, "tidemark keys add")
	require.Equal(t, before, snapshot(t, "."))
}
