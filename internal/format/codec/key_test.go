package codec

import (
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
)

var (
	one = "01" + strings.Repeat("0", 62)
	two = "aB" + strings.Repeat("0", 62)
)

func TestKeyFileIsReadAsPeopleSaveIt(t *testing.T) {
	lines := one + "\r\n" + two + "\r\n"
	for name, text := range map[string]string{
		"plain":            one + "\n" + two + "\n",
		"no last newline":  one + "\n" + two,
		"comments, blanks": "# keys\n\n  " + one + " # of 2026\n\t" + two + "\n\n",
		"Notepad":          "\ufeff" + lines,
	} {
		path := filepath.Join(t.TempDir(), "keys")
		require.NoError(t, os.WriteFile(path, []byte(text), 0o400))
		keys, err := KeyFile(path)()
		require.NoError(t, err, name)
		require.Equal(t, []Key{{1}, {0xab}}, keys, name)
	}
}

func TestKeyFileIsDecodedBeforeItIsParsed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys")
	require.NoError(t, os.WriteFile(path, []byte(hex.EncodeToString([]byte(one))), 0o400))
	keys, err := DecodedKeyFile(path, func(data []byte) ([]byte, error) { return hex.AppendDecode(nil, data) })()
	require.NoError(t, err)
	require.Equal(t, []Key{{1}}, keys)
}

func TestBadKeyFileIsRefusedAndNotQuoted(t *testing.T) {
	inUTF16 := "\xff\xfe" + strings.Join(strings.Split(one, ""), "\x00") + "\x00"
	path := filepath.Join(t.TempDir(), "keys")
	for text, says := range map[string]string{
		"":                                "the file has no key",
		"# " + one:                        "the file has no key",
		one + "\n" + two[:40]:             "line 2 has 40 bytes",
		one + two:                         "line 1 has 128 bytes",
		"key=" + two[:60]:                 "line 1 has other characters",
		"\x00" + two[:31]:                 "zero byte",
		inUTF16:                           "in UTF-16: save it as UTF-8",
		one + " # old\r" + two + "\r":     "line 1 has a CR without an LF",
		strings.Repeat(one+"\n", 1<<14+1): "more than 1048576 bytes",
	} {
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		_, err := KeyFile(path)()
		require.ErrorContains(t, err, says)
		require.NotContains(t, strings.TrimPrefix(err.Error(), path), "0000")
	}
}

func TestKeyInThePlaceOfAPathIsNotQuoted(t *testing.T) {
	_, err := KeyFile(one)()
	require.EqualError(t, err, "got a key, want the path of a file that has it")
}

func TestPipeIsReadOnce(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("a pipe has a path only in /dev/fd of Linux")
	}
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer r.Close()
	fmt.Fprintln(w, one)
	require.NoError(t, w.Close())
	read := KeyFile(fmt.Sprint("/dev/fd/", r.Fd()))
	for range 2 {
		keys, err := read()
		require.NoError(t, err)
		require.Equal(t, []Key{{1}}, keys)
	}
}

func FuzzKeyFile(f *testing.F) {
	f.Add([]byte(one + " # one\r\n\n" + two))
	f.Add([]byte("\xff\xfe0\x001\x00"))
	f.Fuzz(func(t *testing.T, data []byte) {
		keys, err := parseKeys(data)
		require.NotEqual(t, err == nil, len(keys) == 0)
		require.LessOrEqual(t, 64*len(keys), len(data))
	})
}

func TestSystemAcceptsTheSyncsOfAKeyFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys")
	require.NoError(t, os.WriteFile(path, []byte(one), 0o600))
	var synced []string
	watched := vfs.Wrap(vfs.OS(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if c.Op == vfs.Sync || c.Op == vfs.SyncDir {
			synced = append(synced, c.Name)
		}
		return do(int(c.Size))
	})
	require.NoError(t, syncWithName(watched, path))
	require.Subset(t, synced, []string{path, filepath.Dir(path)})
}
