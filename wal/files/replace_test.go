package files_test

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

// The contents of the file. Each has several sectors, and the last one is not full.
var (
	older = strings.Repeat("older ", 200)
	old   = strings.Repeat("old ", 500)
	new1  = strings.Repeat("new", 400)
)

// replace replaces the file dir/f. The text comes in two writes.
func replace(on files.FS, text string) error {
	return files.Replace(on, "dir/f", 0o644, func(w io.Writer) error {
		_, err := io.WriteString(w, text[:10])
		if err == nil {
			_, err = io.WriteString(w, text[10:])
		}
		return err
	})
}

// prepared returns a disk on which dir/f has that content, or does not exist if it is "".
func prepared(t *testing.T, text string) *waltest.Disk {
	t.Helper()
	d := waltest.New(512)
	require.NoError(t, d.Mkdir("dir", 0o755))
	require.NoError(t, d.SyncDir("."))
	if text != "" {
		require.NoError(t, replace(d, text))
	}
	return d
}

// content returns the content of dir/f, or "" if there is none.
func content(t *testing.T, d *waltest.Disk) string {
	t.Helper()
	text, err := d.ReadFile("dir/f")
	if !errors.Is(err, fs.ErrNotExist) {
		require.NoError(t, err)
	}
	return string(text)
}

// leaves wants every power loss in the state to leave one of the contents, and a disk on which the
// file can be replaced again. It returns how many of the contents it has seen.
func leaves(t *testing.T, s *waltest.State, contents ...string) int {
	t.Helper()
	seen := map[string]bool{}
	for img := range s.Images(300, 1) {
		d := img.Disk()
		got := content(t, d)
		require.Contains(t, contents, got, "%v", img)
		seen[got] = true
		require.NoError(t, replace(d, older), "%v", img)
		require.Equal(t, older, content(t, d))
	}
	return len(seen)
}

func TestReplaceIsAllOrNothingWheneverThePowerFails(t *testing.T) {
	for _, before := range []string{"", old} {
		d := prepared(t, before)
		var states []*waltest.State
		d.OnChange(func(waltest.Call) { states = append(states, d.State()) })
		d.Trace()
		require.NoError(t, replace(d, new1))
		d.OnChange(nil)
		calls := d.Trace()
		both := 0
		for _, s := range states {
			if leaves(t, s, before, new1) == 2 {
				both++
			}
		}
		leaves(t, d.State(), new1)
		require.Equal(t, 1, both, "only the last call decides")
		require.Equal(t, "create f.tmp\nwrite f.tmp 0+1200\nsync f.tmp\nclose f.tmp\nrename f.tmp f\nsyncdir dir\n", calls)
	}
}

func TestReplaceIsAllOrNothingWheneverTheProcessEnds(t *testing.T) {
	for n := 0; ; n++ {
		d := prepared(t, old)
		d.KillAt(n)
		err := replace(d, new1)
		if err == nil {
			require.Greater(t, n, 4)
			return
		}
		require.ErrorIs(t, err, fs.ErrClosed)
		d = d.Kill()
		require.Contains(t, []string{old, new1}, content(t, d))
		require.NoError(t, replace(d, older), "beside the temporary file")
		leaves(t, d.State(), older)
		_, err = d.Stat("dir/f" + files.TempSuffix)
		require.ErrorIs(t, err, fs.ErrNotExist)
	}
}

func TestReplaceIsAllOrNothingWhicheverCallFails(t *testing.T) {
	failed, done := 0, 0
	for _, fault := range []waltest.Fault{
		{}, {Sticky: true}, {After: true}, {Err: syscall.ENOSPC, Short: 600}, {Err: syscall.ENOSPC, Sticky: true},
	} {
		for n := 0; ; n++ {
			d := prepared(t, old)
			fault.At = n
			d.Fail(fault)
			err := replace(d, new1)
			hit := d.Failed() > 0
			d.Heal()
			if !hit {
				require.NoError(t, err)
				break // there is no call n
			}
			require.Error(t, err, "%+v", fault)
			failed++
			if content(t, d) == new1 {
				done++
			}
			leaves(t, d.State(), old, new1)
			if !fault.Sticky {
				_, err = d.Stat("dir/f" + files.TempSuffix)
				require.ErrorIs(t, err, fs.ErrNotExist, "%+v", fault)
			}
			require.NoError(t, replace(d, older), "%+v", fault)
			leaves(t, d.State(), older)
		}
	}
	require.Equal(t, 5*6, failed)
	require.Equal(t, 5+1, done, "the new file is there if only the sync of the directory fails, or a rename that is done")
}

func TestReplaceReturnsTheErrorOfWriteAndChangesNothing(t *testing.T) {
	d := prepared(t, old)
	wrong := errors.New("wrong")
	require.Equal(t, wrong, files.Replace(d, "dir/f", 0o644, func(w io.Writer) error {
		_, err := io.WriteString(w, strings.Repeat(new1, 1000))
		require.NoError(t, err)
		return wrong
	}))
	leaves(t, d.State(), old)
	entries, err := d.ReadDir("dir")
	require.NoError(t, err)
	require.Len(t, entries, 1)
}

// A crash may leave a temporary file that others may read, or that has a second name.
func TestReplaceTakesNothingFromTheFilesBefore(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("NOT TESTED: Windows has no permissions")
	}
	name := filepath.Join(t.TempDir(), "f")
	temp := name + files.TempSuffix
	require.NoError(t, os.WriteFile(name, []byte("old"), 0o666))
	require.NoError(t, os.WriteFile(temp, []byte("left"), 0o666))
	require.NoError(t, os.Link(temp, name+".link"))
	require.NoError(t, files.Replace(files.OS(), name, 0o600, func(w io.Writer) error {
		_, err := io.WriteString(w, "new")
		return err
	}))
	info, err := os.Stat(name)
	require.NoError(t, err)
	require.Equal(t, fs.FileMode(0o600), info.Mode())
	for path, want := range map[string]string{name: "new", name + ".link": "left"} {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Equal(t, want, string(text))
	}
	require.NoFileExists(t, temp)
}

func TestOverlappingReplaceIsRefused(t *testing.T) {
	name := filepath.Join(t.TempDir(), "f")
	second := func() error {
		return files.Replace(files.OS(), name, 0o600, func(w io.Writer) error {
			_, err := io.WriteString(w, "second")
			return err
		})
	}
	require.NoError(t, files.Replace(files.OS(), name, 0o600, func(io.Writer) error {
		require.ErrorIs(t, second(), files.ErrLocked)
		return nil
	}))
	require.NoError(t, second())
}
