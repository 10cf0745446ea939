package textfile

import (
	"bufio"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

// saved has the lines "a" and "ä" as editors save them.
var saved = map[string]string{
	"clean":                   "a\nä\n",
	"no last newline":         "a\nä",
	"CRLF":                    "a\r\nä\r\n",
	"mark":                    "\uFEFFa\nä\n",
	"UTF-16LE":                "\xff\xfea\x00\r\x00\n\x00\xe4\x00\r\x00\n\x00",
	"UTF-16BE":                "\xfe\xff\x00a\x00\n\x00\xe4\x00\n",
	"UTF-16, no last newline": "\xff\xfea\x00\n\x00\xe4\x00",
}

func all(t *testing.T, lines *bufio.Scanner) (got []string) {
	for lines.Scan() {
		got = append(got, lines.Text())
	}
	require.NoError(t, lines.Err())
	return got
}

func fileWith(t *testing.T, data string) string {
	path := filepath.Join(t.TempDir(), "settings")
	require.NoError(t, os.WriteFile(path, []byte(data), 0o600))
	return path
}

func TestEachWayToSaveATextGivesTheSameLines(t *testing.T) {
	for name, data := range saved {
		require.Equal(t, []string{"a", "ä"}, all(t, Lines(iotest.OneByteReader(strings.NewReader(data)), 100)), name)
		text, err := Read(fileWith(t, data))
		require.NoError(t, err, name)
		require.Equal(t, "a\nä\n", string(text), name)
	}
}

func TestLinesInAnotherEncodingKeepTheirBytes(t *testing.T) {
	want := []string{"gr\xfc\xdf", "a\x00b\x00", "", "a\rb", "\uFEFFc"}
	for _, mark := range []string{"", "\uFEFF"} {
		require.Equal(t, want, all(t, Lines(strings.NewReader(mark+strings.Join(want, "\n")), 100)))
	}
}

func TestRawLinesLoseOnlyTheLF(t *testing.T) {
	for name, data := range saved {
		want := strings.Split(strings.TrimSuffix(data, "\n"), "\n")
		require.Equal(t, want, all(t, RawLines(iotest.OneByteReader(strings.NewReader(data)), 100)), name)
	}
	require.Equal(t, []string{"", ""}, all(t, RawLines(strings.NewReader("\n\n"), 100)))
}

func TestALineAtTheLimitIsAnError(t *testing.T) {
	lines := Lines(strings.NewReader("1234\n"), 4)
	require.False(t, lines.Scan())
	require.ErrorIs(t, lines.Err(), bufio.ErrTooLong)
}

func TestSettingsInAnotherEncodingAreRefusedAndStayAsTheyAre(t *testing.T) {
	for data, cause := range map[string]string{
		"SECRET\n# gr\xfc\xdf\n":        "line 2 has an invalid character",
		"\xff\xfeS\x00E":                "line 1 has an invalid character",
		"S\x00E\x00\n\x00":              "UTF-16 without a byte-order mark",
		"\xff\xfe\x00\x00S\x00\x00\x00": "UTF-32",
		"# one\rSECRET\r":               "line 1 has a CR without an LF",
	} {
		path := fileWith(t, data)
		_, err := Read(path)
		require.ErrorContains(t, err, path+": line ")
		require.ErrorContains(t, err, cause)
		require.NotContains(t, err.Error(), "SECRET")

		require.ErrorContains(t, AppendLine(path, "b", 0o600), cause)
		left, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, data, string(left))
	}
}

func TestAnAppendedLineHasTheEncodingOfItsFile(t *testing.T) {
	for name, data := range saved {
		path := fileWith(t, data)
		require.NoError(t, AppendLine(path, "ö", 0o600), name)
		text, err := Read(path)
		require.NoError(t, err, name)
		require.Equal(t, "a\nä\nö\n", string(text), name)
	}
}
