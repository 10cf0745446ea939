package wal

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	original "github.com/tidwall/wal"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

func inBothFormats(t *testing.T, test func(*testing.T, LogFormat)) {
	t.Run("binary", func(t *testing.T) { test(t, Binary) })
	t.Run("json", func(t *testing.T) { test(t, JSON) })
}

// imported imports dir, which must not change. After success it returns the entries of the new log.
func imported(t *testing.T, dir string, format LogFormat) (content, Imported, error) {
	before, opts := filesIn(dir), onDisk(waltest.New(512))
	found, err := Import(t.Context(), dir, "log", &ImportOptions{Format: format, Log: opts.Log})
	require.Equal(t, before, filesIn(dir))
	if err != nil {
		return nil, found, err
	}
	opts.AllowEmpty = true
	l := open(t, "log", opts)
	require.Equal(t, found.First, must(l.FirstIndex()))
	require.Equal(t, found.Last, must(l.LastIndex()))
	return contentOf(l), found, nil
}

func TestImportKeepsIndexesAndData(t *testing.T) {
	inBothFormats(t, func(t *testing.T, format LogFormat) {
		for _, want := range []Imported{{First: 1}, {First: 11, Last: 10}, {First: 30, Last: 99}, {First: 1, Last: 94, EmptyAtEnd: 1}} {
			dir := oldLog(t, format, want.First, want.Last)
			put(t, filepath.Join(dir, nameOf(40)+".START.TEMP"), []byte("ignored"))
			got, found, err := imported(t, dir, format)
			require.NoError(t, err)
			require.Equal(t, want, found)
			require.Equal(t, entries(want.First, want.Last), got)
		}
	})
}

func TestImportCompletesAnInterruptedTruncation(t *testing.T) {
	front, back := pathsIn(oldLog(t, Binary, 40, 90)), pathsIn(oldLog(t, Binary, 1, 40))
	for _, c := range []struct {
		rest, suffix string
		want         content
	}{{front[0], ".START", entries(40, 90)}, {back[len(back)-1], ".END", entries(1, 40)}} {
		for removed := range 2 {
			dir := oldLog(t, Binary, 1, 90)
			put(t, filepath.Join(dir, filepath.Base(c.rest)+c.suffix), must(os.ReadFile(c.rest)))
			if removed > 0 { // the segment of entry 40
				require.NoError(t, os.Remove(filepath.Join(dir, filepath.Base(back[len(back)-1]))))
			}
			got, _, err := imported(t, dir, Binary)
			require.NoError(t, err)
			require.Equal(t, c.want, got)
			theirs := must(original.Open(dir, nil))
			require.Equal(t, contentOf(theirs), got)
			require.NoError(t, theirs.Close())
		}
	}
}

func TestImportLeavesOutATornTailOfAnySize(t *testing.T) {
	inBothFormats(t, func(t *testing.T, format LogFormat) {
		off, dir := len(filesIn(oldLog(t, format, 13, 13))[nameOf(13)]), oldLog(t, format, 13, 14)
		path := pathsIn(dir)[0]
		whole := must(os.ReadFile(path))
		require.Greater(t, len(whole), off+1)
		for end := len(whole) - 1; end > off; end -= scale.Pick(t, 5, 1, 1, 1) {
			require.NoError(t, os.Truncate(path, int64(end)))
			got, found, err := imported(t, dir, format)
			require.NoError(t, err)
			require.Equal(t, entries(13, 13), got)
			require.Equal(t, TornTail{path, int64(off), int64(end - off)}, found.Torn)
		}
		_, err := original.Open(dir, originalOptions(format))
		require.Same(t, original.ErrCorrupt, err)
	})
}

func TestImportReportsZerosAtTheEnd(t *testing.T) {
	inBothFormats(t, func(t *testing.T, format LogFormat) {
		dir := oldLog(t, format, 1, 3)
		put(t, pathsIn(dir)[0], append(filesIn(dir)[nameOf(1)], make([]byte, 5000)...))
		_, found, err := imported(t, dir, format)
		require.NoError(t, err)
		require.EqualValues(t, 5000, found.EmptyAtEnd+uint64(found.Torn.Size))
		require.EqualValues(t, 3, found.Last-found.EmptyAtEnd)
	})
}

func TestImportRefusesDamage(t *testing.T) {
	type dir = map[string]string
	one, two, line := nameOf(1), nameOf(2), `{"index":"1","data":"+a"}`+"\n"
	for format, cases := range map[LogFormat]map[string]dir{
		Binary: {
			"entry 2 at offset 2: the file ends": {one: "\x01a\x05b", two: "\x01c"},
			"begins with entry 3, want 2":        {one: "\x01a", nameOf(3): "\x01c"},
			"begins with entry 2, want 3":        {one: "\x01a\x01b", two: "\x01c"},
			".END: entry 1 at offset 0":          {one + ".END": "\x05a"},
			"both exist":                         {one + ".START": "\x01a", two + ".END": ""},
			"above 1 GiB":                        {one: "\xff\xff\xff\xff\x7f"},
			"format JSON, want Binary":           {one: line},
		},
		JSON: {
			"want the JSON":        {one: "\x01a"},
			"entry 2 at offset 26": {one: line + line},
			"not a string":         {one: `{"index":"1","data":"+` + "\xff\"}\n"},
			"want + or $":          {one: `{"index":"1","data":"a"}` + "\n"},
			"base64":               {one: `{"index":"1","data":"$!"}` + "\n"},
		},
	} {
		for want, files := range cases {
			old := t.TempDir()
			for name, data := range files {
				put(t, filepath.Join(old, name), []byte(data))
			}
			_, _, err := imported(t, old, format)
			require.ErrorIs(t, err, ErrCorrupt, want)
			require.ErrorContains(t, err, want)
		}
	}
}

func TestImportNoticesAChangeAfterTheCopy(t *testing.T) {
	for want, change := range map[string][2]string{
		"entry 2 differs":           {nameOf(1), "\x01a\x01B"},
		"entry 3 differs":           {nameOf(1), "\x01a\x01b\x01c"},
		"ends with entry 2, want 1": {nameOf(1), "\x01a"},
		"have changed":              {nameOf(3), "\x01c"},
	} {
		old, dir := t.TempDir(), t.TempDir()
		put(t, filepath.Join(old, nameOf(1)), []byte("\x01a\x01b"))
		_, err := Import(t.Context(), old, dir, &ImportOptions{Progress: func(Progress) {
			put(t, filepath.Join(old, change[0]), []byte(change[1]))
		}})
		require.ErrorContains(t, err, want)
		_, err = Open(dir, nil)
		require.ErrorIs(t, err, ErrNotImported)
	}
}

func TestImportEndsWithItsContext(t *testing.T) {
	old, dir := oldLog(t, Binary, 1, 60), t.TempDir()
	for _, stage := range []string{"copy", "check"} {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		_, err := Import(ctx, old, dir, &ImportOptions{Progress: func(p Progress) {
			require.NoError(t, ctx.Err())
			if p.Stage == stage {
				cancel()
			}
		}})
		require.ErrorIs(t, err, context.Canceled)
	}
}

func TestImportReplacesALogThatNeverHadEntries(t *testing.T) {
	old, dir := oldLog(t, Binary, 1, 3), t.TempDir()
	require.NoError(t, must(Open(dir, nil)).Close())
	must(Import(t.Context(), old, dir, nil))
	l := must(Open(dir, nil))
	defer l.Close()
	require.EqualValues(t, 3, must(l.LastIndex()))
}

func TestImportKeepsALogThatIsNoCopy(t *testing.T) {
	old, dir := oldLog(t, Binary, 1, 3), t.TempDir()
	must(Import(t.Context(), old, dir, nil))
	l := must(Open(dir, nil))
	require.NoError(t, errors.Join(l.Write(4, []byte("new")), l.Close()))
	for _, from := range []string{old, oldLog(t, Binary, 2, 4), oldLog(t, Binary, 1, 5)} {
		_, err := Import(t.Context(), from, dir, nil)
		require.ErrorIs(t, err, fs.ErrExist)
	}
	l = must(Open(dir, nil))
	defer l.Close()
	require.Equal(t, "new", string(must(l.Read(4))))
}

func TestRepeatedImportNoticesAWriter(t *testing.T) {
	old, dir := oldLog(t, Binary, 1, 3), t.TempDir()
	must(Import(t.Context(), old, dir, nil))
	_, err := Import(t.Context(), old, dir, &ImportOptions{Progress: func(Progress) { // after the only file
		l := must(original.Open(old, originalOptions(Binary)))
		require.NoError(t, errors.Join(l.Write(4, []byte("late")), l.Close()))
	}})
	require.ErrorIs(t, err, fs.ErrExist)
}

func TestBadUseOfImportIsNamed(t *testing.T) {
	old := oldLog(t, Binary, 1, 3)
	_, err := Import(t.Context(), old, old, nil)
	require.ErrorIs(t, err, fs.ErrExist)
	_, err = Import(t.Context(), t.TempDir(), old, nil)
	require.ErrorIs(t, err, fs.ErrNotExist)
	_, err = Import(t.Context(), old, t.TempDir(), &ImportOptions{Format: 2})
	require.ErrorContains(t, err, "ImportOptions.Format")
	require.Len(t, pathsIn(old), 1)
}

// FuzzSource checks that tidwall/wal reads the same entries from any file that the importer
// accepts.
func FuzzSource(f *testing.F) {
	for _, format := range []LogFormat{Binary, JSON} {
		file := filesIn(oldLog(f, format, 1, 4))[nameOf(1)]
		f.Add(file, byte(format))
		f.Add(file[:len(file)-3], byte(format))
	}
	f.Add([]byte("\x01a\x80"), byte(Binary))
	f.Fuzz(func(t *testing.T, file []byte, format byte) {
		dir, got := t.TempDir(), content{}
		put(t, filepath.Join(dir, nameOf(1)), file)
		s := source{files.OS(), LogFormat(format % 2), must(listSource(files.OS(), dir))}
		found, err := s.walk(func(i uint64, data []byte) error { got[i] = string(data); return nil }, func(_, _ int64) {})
		if err != nil {
			require.ErrorIs(t, err, ErrCorrupt)
			return
		}
		require.NoError(t, os.Truncate(s.files[0].path, int64(len(file))-found.Torn.Size))
		theirs := must(original.Open(dir, originalOptions(s.format)))
		defer theirs.Close()
		require.Equal(t, must(theirs.LastIndex()), found.Last)
		if !bytes.Contains(bytes.ToLower(file), []byte(`\ud`)) { // parsers differ about half a surrogate pair, which no log has
			require.Equal(t, contentOf(theirs), got)
		}
	})
}
