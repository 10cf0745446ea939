package memfs

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDumpKeepsDirectoriesContentAndLinks(t *testing.T) {
	want := Dump{
		Dirs:  []string{"/abs", "a", "a/empty"},
		Files: map[string][]byte{"/abs/f": []byte("one"), "g": nil},
		Links: map[string]string{"a/link": "/abs/f"},
	}
	m, err := want.Mem()
	require.NoError(t, err)
	require.Equal(t, want, m.Dump())
}
