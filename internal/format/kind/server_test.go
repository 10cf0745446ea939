package kind

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
)

func serverWith(t *testing.T, identity string) string {
	root := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(root, "server.json"), []byte(identity), 0o600))
	return root
}

func TestServerIsKnownByTheStartOfItsIdentity(t *testing.T) {
	for identity, want := range map[string]bool{
		`{"format":12,"server_id":"a1"}`:       true,
		`{"format":,"server_id":"a1"}`:         false,
		`{"format":1,"a":1,"server_id":"a1"}`:  false,
		`{"format":1,"port":8080}`:             false,
		`{"format":"1","server_id":"another"}`: false,
		``:                                     false,
	} {
		require.Equal(t, want, IsServer(vfs.OS(), serverWith(t, identity)), identity)
	}
}

func TestServerIsFoundOnlyFromThePathsOfItsLogs(t *testing.T) {
	root := serverWith(t, `{"format":1,"server_id":"a1"}`)
	for _, log := range []string{"meta", "journal", "logs/7/0/wal", "logs/7/0.2/wal", "logs/7/0/runs/a", "logs/7/0/runs/meta"} {
		require.Equal(t, root, ServerOf(vfs.OS(), filepath.Join(root, log)), log)
	}
	for _, other := range []string{".", "wal", "my-meta", "a/meta", "logs/7/0", "logs/7/0/runs", "logs/a/0/wal", "logs/7/0a/wal", "old/7/0/wal"} {
		require.Empty(t, ServerOf(vfs.OS(), filepath.Join(root, other)), other)
	}
	require.Empty(t, ServerOf(vfs.OS(), filepath.Join(t.TempDir(), "meta")))
}
