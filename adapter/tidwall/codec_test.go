package wal

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/codectest"
	tidemark "github.com/tidemark/tidemark/wal"
)

func TestImportedLogIsEncrypted(t *testing.T) {
	dir, o := filepath.Join(t.TempDir(), "new"), new(Options)
	o.Log.Codec = must(tidemark.NewCodec(tidemark.CodecOptions{Keys: codectest.NewKeys(1).Get}))
	must(Import(t.Context(), oldLog(t, Binary, 3, 20), dir, &ImportOptions{Log: o.Log}))
	l := open(t, dir, o)
	write(t, l, 21, 30)
	require.Equal(t, entries(3, 30), contentOf(l))
	require.NoError(t, l.Close())
	for name, data := range filesIn(dir) {
		require.NotContains(t, string(data), "<\"é", name)
	}
	_, err := Open(dir, nil)
	require.ErrorIs(t, err, tidemark.ErrKey)
}
