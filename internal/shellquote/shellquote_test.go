package shellquote

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/need"
)

func TestPlainPathsGetNoQuotes(t *testing.T) {
	for _, path := range []string{"/var/lib/db-1/wal", "größe"} {
		require.Equal(t, path, Word(path))
	}
}

func TestShellReadsTheWordBack(t *testing.T) {
	need.Programs(t, "sh")
	for _, text := range []string{"", "a log", "it's $HOME", "`pwd`", `back\slash`, `"`, "two\nlines", "~", "#1", "*"} {
		out, err := exec.Command("sh", "-c", "printf '[%s]' "+Word(text)).Output()
		require.NoError(t, err)
		require.Equal(t, "["+text+"]", string(out))
	}
}
