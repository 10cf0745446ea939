package main

import (
	"errors"
	"io/fs"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// beside runs the command line once for each read that it makes, or for each third one at scale quick.
// Before that read, change runs in the program that has the log open. build makes that log.
func beside(t *testing.T, line string, build, change func(*testing.T, vfs.FS, *wal.Log), check func(t *testing.T, r result, before, after string)) {
	for at, reached := scale.Pick[int64](t, 2, 1, 1, 1), true; reached; at += scale.Pick[int64](t, 3, 1, 1, 1) {
		inStillTime(t, func(t *testing.T) {
			fsys := memfs.NewMem()
			l := open(t, fsys)
			build(t, fsys, l)
			synctest.Wait()
			before := contents(t, fsys, dir)
			var calls atomic.Int64
			r := walctl(vfs.Wrap(fsys, func(c vfs.Call, do func(int) (int, error)) (int, error) {
				if c.Op != vfs.Close && c.Op != vfs.Stat && calls.Add(1) == at {
					change(t, fsys, l)
					synctest.Wait() // for seals and removals
				}
				return do(int(c.Size))
			}), "", strings.Fields(line)...)
			reached = calls.Load() >= at
			require.NoError(t, l.Close())
			check(t, r, before, contents(t, fsys, dir))
		})
	}
}

// imported returns the contents of the log that import makes of in, or its error.
func imported(t *testing.T, in string, flags ...string) string {
	fsys := memfs.NewMem()
	if r := walctl(fsys, in, append([]string{"import", "-", "copy"}, flags...)...); r.exit != 0 {
		require.Equal(t, exitError, r.exit, r.errors)
		_, err := fsys.List("copy")
		require.Error(t, err, "nothing is left")
		return r.errors
	}
	return contents(t, fsys, "copy")
}

func TestSavingBesideATruncationIsWholeOrSaysSo(t *testing.T) {
	build := func(t *testing.T, _ vfs.FS, l *wal.Log) {
		for _, name := range []string{"a", "b"} {
			appendAll(t, l, name+"1", name+"2")
			require.NoError(t, l.Rotate())
		}
		appendMeta(l, "vote") // alone in its segment
	}
	for name, truncate := range map[string]func(l *wal.Log) error{
		"front":      func(l *wal.Log) error { return l.TruncateFront(5) },
		"back":       func(l *wal.Log) error { return l.TruncateBack(1) },
		"back twice": func(l *wal.Log) error { return errors.Join(l.TruncateBack(2), l.TruncateBack(1)) },
		"reset":      func(l *wal.Log) error { return l.Reset(500) },
		"reset to 1": func(l *wal.Log) error { return l.Reset(1) },
	} {
		change := func(t *testing.T, _ vfs.FS, l *wal.Log) {
			require.NoError(t, truncate(l))
			appendAll(t, l, "n1", "n2", "n3", "n4")
		}
		t.Run(name, func(t *testing.T) {
			failed := 0
			beside(t, "export -log-only log -", build, change, func(t *testing.T, r result, before, after string) {
				if r.exit == exitSound {
					require.Contains(t, []string{before, after}, imported(t, r.out))
					return
				}
				failed++
				require.Equal(t, exitError, r.exit, r.errors)
				require.Contains(t, r.errors, "a program has truncated the log")
				require.NotContains(t, r.errors, "record 1 is gone", "export can begin again")
				require.Contains(t, imported(t, r.out), "cut off")
			})
			require.NotZero(t, failed)
			beside(t, "recover -json log -", build, change, func(t *testing.T, r result, before, after string) {
				if r.exit == exitSound {
					const both = "records 1 to 8: a1 a2 b1 b2 n1 n2 n3 n4 meta vote" // recover reads on after the plan
					require.Contains(t, []string{before, after, both}, imported(t, r.out))
					return
				}
				require.Equal(t, exitCorrupt, r.exit, r.errors)
				require.Contains(t, r.out, `{"lost":`)
				require.True(t, strings.HasPrefix(imported(t, r.out, "-renumber"), "record"))
			})
		})
	}
}

func TestFailedExportIsNotImported(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		l := open(t, fsys)
		appendAll(t, l, strings.Repeat("x", 5000), strings.Repeat("y", 5000), "bad")
		require.NoError(t, l.Rotate())
		appendAll(t, l, "last")
		require.NoError(t, l.Close())
		require.Zero(t, walctl(fsys, "", "export", dir, "earlier").exit)
		flip(t, fsys, path(3), "bad") // each long record fills a segment
		for _, json := range []string{"-json=true", "-json=false"} {
			r := walctl(fsys, "", "export", json, dir, "-")
			require.Equal(t, exitCorrupt, r.exit)
			require.NotEmpty(t, r.out)
			for _, flag := range []string{"-json=false", "-renumber", "-keep-to-gap", "-to=1"} {
				require.Contains(t, imported(t, r.out, flag), "cut off")
			}
			require.Contains(t, imported(t, r.out, "-partial"), ": xxx")
		}
		before := fsys.Hash()
		require.NotZero(t, walctl(fsys, "", "export", dir, "earlier").exit)
		require.NotZero(t, walctl(fsys, "", "export", dir, "later").exit)
		require.Equal(t, before, fsys.Hash())
	})
}

func TestExportDoesNotCallAForbiddenFileMissing(t *testing.T) {
	r := walctl(vfs.Wrap(threeSegments(t), func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if c.Op == vfs.Open && c.Name == path(1) {
			return 0, fs.ErrPermission
		}
		return do(int(c.Size))
	}), "", "export", dir, "-")
	require.Equal(t, exitError, r.exit)
	require.Contains(t, r.errors, "permission denied")
	require.NotContains(t, r.errors, "recover")
}
