package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func inUTF16(text string, order unicode.Endianness, mark unicode.BOMPolicy) string {
	return must(unicode.UTF16(order, mark).NewEncoder().String(text))
}

// eachSaving runs a subtest for each way in which an editor may save a text. It passes the path of that file.
func eachSaving(t *testing.T, text string, test func(t *testing.T, path string)) {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	for name, saved := range map[string]string{
		"clean":           text,
		"byte-order mark": "\ufeff" + text,
		"UTF-16LE":        inUTF16(crlf, unicode.LittleEndian, unicode.UseBOM),
		"UTF-16BE":        inUTF16(text, unicode.BigEndian, unicode.UseBOM),
		"CRLF":            crlf,
		"no last newline": strings.TrimSuffix(text, "\n"),
	} {
		t.Run(name, func(t *testing.T) { test(t, savedFile(t, saved)) })
	}
}

func savedFile(t *testing.T, data string) string {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(data), 0o600))
	return path
}

func TestLinesAreAppendedAsEditorsSaveThem(t *testing.T) {
	const lines = "one\n\nGrüße, 世界\n"
	eachSaving(t, lines, func(t *testing.T, path string) {
		fsys := memfs.NewMem()
		succeeds(t, fsys, "append", "-segment-size=8KiB", dir, path)
		require.Equal(t, lines, succeeds(t, fsys, "dump", "-raw", dir))
	})
}

func TestJSONIsImportedAsEditorsSaveIt(t *testing.T) {
	fsys := threeSegments(t)
	export := succeeds(t, fsys, "export", "-json", dir, "-")
	eachSaving(t, export, func(t *testing.T, path string) {
		fsys := memfs.NewMem()
		write(t, fsys, "in", must(os.ReadFile(path)))
		succeeds(t, fsys, "import", "-segment-size=8KiB", "in", dir)
		require.Equal(t, export, succeeds(t, fsys, "export", "-json", dir, "-"))
	})
}

func TestKeysAreReadAsEditorsSaveThem(t *testing.T) {
	fsys, keys := encrypted(t), keyFile(t, 1, 2)
	want := succeeds(t, fsys, "dump", "-keys", keys, dir)
	eachSaving(t, string(must(os.ReadFile(keys))), func(t *testing.T, path string) {
		require.Equal(t, want, succeeds(t, fsys, "dump", "-keys", path, dir))
	})
}

func TestKeysInAnotherEncodingAreRefused(t *testing.T) {
	keys := string(must(os.ReadFile(keyFile(t, 1, 2))))
	r := walctl(encrypted(t), "", "dump", "-keys", savedFile(t, inUTF16(keys, unicode.LittleEndian, unicode.IgnoreBOM)), dir)
	require.Equal(t, exitError, r.exit)
	require.Contains(t, r.errors, "UTF-16")
}

func TestRecordsKeepTheirBytes(t *testing.T) {
	for _, c := range []struct{ name, flag, lines string }{
		{"Latin-1", "-raw=false", "Gr\xfc\xdfe\n"},
		{"UTF-16 without a mark", "-raw=false", "\x00a\x00\n\x00b\x00\n"},
		{"a CR and a mark within", "-raw=false", "a\rb\n\ufeffc\n"},
		{"raw UTF-8", "-raw", "\ufeffa\r\n\r\n\n"},
		{"raw UTF-16", "-raw", "\xfe\xff\x00a\x00\n"},
	} {
		fsys := memfs.NewMem()
		require.Zero(t, walctl(fsys, c.lines, "append", "-segment-size=8KiB", c.flag, dir).exit, c.name)
		require.Equal(t, c.lines, succeeds(t, fsys, "dump", "-raw", dir), c.name)
	}
}
