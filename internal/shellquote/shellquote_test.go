package shellquote

import (
	"os/exec"
	"runtime"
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
	if runtime.GOOS == "windows" {
		t.Skip("on Windows, Word does not quote for sh")
	}
	need.Programs(t, "sh")
	for _, text := range []string{"", "a log", "it's $HOME", "`pwd`", `back\slash`, `"`, "two\nlines", "~", "#1", "*"} {
		out, err := exec.Command("sh", "-c", "printf '[%s]' "+Word(text)).Output()
		require.NoError(t, err)
		require.Equal(t, "["+text+"]", string(out))
	}
}

func TestWindowsGetsTheQuotesOfItsShells(t *testing.T) {
	for text, want := range map[string]string{
		`C:\data\log`:          `C:\data\log`,
		`C:\Users\Ann Lee\log`: `"C:\Users\Ann Lee\log"`,
		`C:\Ann's & Bo's\`:     `"C:\Ann's & Bo's\\"`,
		`a,b`:                  `"a,b"`,
		``:                     `""`,
		`\\wsl$\Ann's`:         `'\\wsl$\Ann''s'`,
		`%TEMP%`:               `'%TEMP%'`,
		`C:\größe`:             `C:\größe`,
		`C:\Ann’s`:             `"C:\Ann’s"`,
		`C:\“;old;”`:           `'C:\“;old;”'`,
		`$‘a’`:                 `'$‘‘a’’'`,
		"no\u00a0break":        "\"no\u00a0break\"",
	} {
		require.Equal(t, want, windowsWord(text))
	}
}
