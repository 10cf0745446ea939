package human

import (
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func encode(order binary.ByteOrder, text string) string {
	data, _ := binary.Append(nil, order, utf16.Encode([]rune(text)))
	return string(data)
}

func le(text string) string { return encode(binary.LittleEndian, text) }
func be(text string) string { return encode(binary.BigEndian, text) }

// drain returns the lines, each with "|" as its end, and the notes.
func drain(l Lines) (lines, notes string, err error) {
	var all strings.Builder
	l.Note = func(note string) { notes += note + "\n" }
	if l.Max == 0 {
		l.Max = 1 << 20
	}
	for {
		line, err := l.Next()
		if err == io.EOF {
			return all.String(), notes, nil
		} else if err != nil {
			return all.String(), notes, err
		}
		all.WriteString(string(line) + "|")
	}
}

func pipe(text string) Lines    { return Lines{In: strings.NewReader(text)} }
func trickle(text string) Lines { return Lines{In: iotest.OneByteReader(strings.NewReader(text))} }

func file(t *testing.T, text string) Lines {
	path := filepath.Join(t.TempDir(), "text")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	f, err := os.Open(path)
	require.NoError(t, err)
	t.Cleanup(func() { f.Close() })
	return Lines{In: f, File: f}
}

func TestLinesAreTheSameFromAFileAndAPipe(t *testing.T) {
	for _, c := range []struct{ text, want, note string }{
		{"", "", "^$"},
		{"a\n\nb", "a||b|", "^$"},
		{"\x00\xff\nab\x00\ncd\x00\n\xe4\n", "\x00\xff|ab\x00|cd\x00|\xe4|", "^$"},
		{mark, "", "UTF-8 with a byte-order mark"},
		{mark + "a\n" + mark + "b\n", "a|b|", "mark at the start of a line"},
		{"a\r\n\r\nb", "a||b|", "^the lines end in CRLF[^\n]*\n$"},
		{"a\r\r\n", "a\r|", "second CR"},
		{"a\nb\r\nc\r\n", "a|b\r|c\r|", "^only some lines[^\n]*\n$"},
		{"a\rb\r", "a\rb\r|", "a CR alone"},
		{le(mark + "上\r\n😀\r\n"), "上|😀|", "(?s)UTF-16.*CRLF"},
		{be(mark + "a\n" + mark + "b"), "a|b|", "UTF-16"},
		{"first\n" + le("bc"), "first|" + le("bc") + "|", "looks like UTF-16"},
	} {
		for _, l := range []Lines{pipe(c.text), trickle(c.text), file(t, c.text)} {
			got, notes, err := drain(l)
			require.NoError(t, err, "%q", c.text)
			require.Equal(t, c.want, got)
			require.Regexp(t, c.note, notes, "%q", c.text)
		}
	}
}

func TestUnclearTextIsRefusedByName(t *testing.T) {
	for text, cause := range map[string]string{
		le("a\r\nb\r\n"):            "UTF-16 without",
		be("one\n"):                 "UTF-16 without",
		le("привет\r\nмир\r\n"):     "UTF-16 without",
		be("你好世界\n再见朋友\n"):          "UTF-16 without",
		"\xff\xfe\x00\x00a":         "UTF-32",
		le(mark+"a\r\n") + "bc\r\n": "another encoding",
		le(mark+"a\n") + "b":        "within a character",
		le(mark) + "\x00\xd8a\x00":  "surrogate",
		le(mark) + "a\x00\x00\xd8a": "within a character",
	} {
		_, _, err := drain(pipe(text))
		require.ErrorContains(t, Advise(err, "-raw"), cause)
		require.ErrorContains(t, Advise(err, "-raw"), "-raw keeps")
		_, err = Text([]byte(text))
		require.ErrorContains(t, err, cause)
	}
}

func TestOneLateLFDecidesForAFileAndStopsAPipe(t *testing.T) {
	long := strings.Repeat("x", 64<<10-1) // its CR ends a buffer
	got, _, err := drain(file(t, long+"\r\n"+long+"\r\nb\n"))
	require.NoError(t, err)
	require.True(t, got == long+"\r|"+long+"\r|b|")

	got, _, err = drain(pipe(long + "\r\n" + long + "\r\nb\n"))
	require.ErrorIs(t, err, ErrForm)
	require.True(t, got == long+"|"+long+"|")

	got, _, err = drain(pipe("a\r\nb\n")) // both lines have arrived
	require.NoError(t, err)
	require.Equal(t, "a\r|b|", got)
}

func TestAFileIsReadFromItsPosition(t *testing.T) {
	l := file(t, "head\na\r\n")
	_, err := l.File.Seek(5, io.SeekStart)
	require.NoError(t, err)
	got, _, err := drain(l)
	require.NoError(t, err)
	require.Equal(t, "a|", got)
}

type readFunc func([]byte) (int, error)

func (f readFunc) Read(p []byte) (int, error) { return f(p) }

func TestALineDoesNotWaitForTheNext(t *testing.T) {
	for _, text := range []string{"\n", "a\n", "a\r\n", le(mark + "😀\r\n"), be(mark + "\n")} {
		waits := readFunc(func([]byte) (int, error) { panic("a read that would wait") })
		l := Lines{In: io.MultiReader(trickle(text).In, waits), Max: 9, Note: func(string) {}}
		require.NotPanics(t, func() {
			_, err := l.Next()
			require.NoError(t, err)
		}, "%q", text)
	}
}

func TestALineIsWholeAndBounded(t *testing.T) {
	broken := errors.New("broken")
	for text, want := range map[string]string{"": "", "half": "", "a\r\nhalf": "a|", le(mark + "a\nhalf"): "a|"} {
		got, _, err := drain(Lines{In: io.MultiReader(strings.NewReader(text), failing{broken})})
		require.ErrorIs(t, err, broken)
		require.Equal(t, want, got)
	}
	got, _, err := drain(Lines{In: strings.NewReader(mark + "abc\r\nabcd\r\n"), Max: 3})
	require.ErrorIs(t, err, ErrTooLong)
	require.Equal(t, "abc|", got)
	_, _, err = drain(Lines{In: readFunc(func(p []byte) (int, error) { clear(p); return len(p), nil }), Max: 3})
	require.ErrorIs(t, err, ErrTooLong)
}

// checkForms saves text in each form, and reads it back. text has no CR, mark or control character.
func checkForms(t *testing.T, text string) {
	windows := mark + strings.ReplaceAll(text, "\n", "\r\n")
	for _, saved := range []string{text, windows[len(mark):], windows, le(windows), be(mark + text)} {
		got, _, err := drain(trickle(saved))
		require.NoError(t, err)
		require.Equal(t, strings.ReplaceAll(text, "\n", "|"), got)

		more, err := NextLine([]byte(saved), "ü")
		require.NoError(t, err)
		whole, err := Text(append([]byte(saved), more...))
		require.NoError(t, err)
		require.Equal(t, text+"ü\n", string(whole))
	}
}

func TestRandomTextReadsBackFromEachForm(t *testing.T) {
	random, letters := rand.New(rand.NewPCG(3, 4)), []rune("\n\na \tä上\u0a0d\ufffd😀")
	for range 20 {
		text := make([]rune, random.IntN(30))
		for i := range text {
			text[i] = letters[random.IntN(len(letters))]
		}
		checkForms(t, string(text)+"\n")
	}
}

func TestTextOfJoinedFiles(t *testing.T) {
	got, err := Text([]byte(mark + "a\r\n" + mark + "b\rc"))
	require.NoError(t, err)
	require.Equal(t, "a\nb\nc", string(got))
	_, err = Text([]byte("the first line\n" + le("b\n")))
	require.ErrorContains(t, err, "line 2")
}

// FuzzLines checks that raw lines are exact, and that plain lines differ only with a note or an error.
func FuzzLines(f *testing.F) {
	for _, seed := range []string{"a\r\nb\nc", mark + "\n", le(mark + "a\r\n"), be("ab\n"), "ä"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		want := ""
		for line := range strings.Lines(text) {
			want += strings.TrimSuffix(line, "\n") + "|"
		}
		got, notes, err := drain(Lines{In: strings.NewReader(text), Form: Raw})
		require.NoError(t, err)
		require.Equal(t, want, got+notes)
		if got, notes, err = drain(trickle(text)); err != nil {
			require.ErrorIs(t, err, ErrForm)
		} else if notes == "" {
			require.Equal(t, want, got)
		}
		if utf8.ValidString(text) && !strings.ContainsAny(text, "\x00\r"+mark) {
			checkForms(t, text+"\n")
		}
	})
}
