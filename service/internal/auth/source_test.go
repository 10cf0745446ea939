package auth

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// With two reads, a rename between them would give the old certificate and the new key.
func TestAFileWithCertificateAndKeyIsReadOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "server.pem")
	require.NoError(t, os.WriteFile(path, []byte("both"), 0o600))
	var s source[[][]byte]
	s.init("certificate", func(contents [][]byte) (*[][]byte, error) { return &contents, nil }, path, path)
	require.NoError(t, s.read())
	got := *s.Load()
	require.Same(t, &got[0][0], &got[1][0])
}
