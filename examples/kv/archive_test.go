package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/examples/kv/internal/engine"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/files"
	"github.com/tidemark/tidemark/wal/waltest"
)

// site has the directories of a store and of its archive.
type site struct {
	*testing.T
	dir, archive string
}

func newSite(t *testing.T) site {
	t.Parallel()
	root := t.TempDir()
	return site{t, filepath.Join(root, "store"), filepath.Join(root, "archive")}
}

// run runs commands with -archive, and requires that they succeed.
func (s site) run(commands ...string) {
	s.Helper()
	for _, c := range commands {
		s.exits(0, "", c)
	}
}

// exits runs a command with -archive, and requires its exit code and a text in its errors.
func (s site) exits(want int, text, command string) {
	s.Helper()
	code, _, errs := kv(s.dir, append([]string{"-archive", s.archive}, strings.Fields(command)...)...)
	require.Equal(s, want, code, "%s: %s", command, errs)
	require.Contains(s, errs, text, command)
}

func (s site) state() []engine.Entry { return entriesIn(s.T, files.OS(), nil, s.dir) }

func entriesIn(t *testing.T, on files.FS, log wal.FS, dir string) []engine.Entry {
	t.Helper()
	r, err := openStore(on, dir, wal.Options{FS: log, ReadOnly: true})
	require.NoError(t, err)
	entries, err := r.Scan("")
	require.NoError(t, errors.Join(err, r.Close()))
	return entries
}

// restores deletes the store, and requires that the command brings back the state want.
func (s site) restores(want []engine.Entry, command string) {
	s.Helper()
	require.NoError(s, os.RemoveAll(s.dir))
	s.run(command)
	require.Equal(s, want, s.state())
}

// writeUnarchived fills some segments without the archive, and drops them with a snapshot.
func (s site) writeUnarchived() {
	w := open(s.T, s.dir)
	for _, key := range []string{"x", "y", "z"} {
		_, err := w.Put(s.Context(), key, "unarchived")
		require.NoError(s, err)
		require.NoError(s, w.Log().Rotate())
	}
	require.NoError(s, w.Save(s.Context()))
	require.NoError(s, w.Close())
}

func TestRestoreBringsBackTheStore(t *testing.T) {
	s := newSite(t)
	s.run("put a 1", "put b 2", "snapshot", "put c 3", "delete a")
	s.restores(s.state(), "restore")
	s.run("put d 4")
	s.restores(s.state(), "restore")
	requirePrints(t, "b\t2\nc\t3\nd\t4\n", s.dir, "scan")
}

func TestRestoreGoesBackToAnLSNOrATime(t *testing.T) {
	s := newSite(t)
	s.run("put a 1")
	first := s.state()
	s.run("put a 2", "snapshot", "put a 3")
	third := s.state()
	spans, err := archive.History(t.Context(), archive.Dir(s.archive))
	require.NoError(t, err)

	s.restores(first, "restore -lsn 1") // before the snapshot
	s.run("put b 2")
	s.restores(s.state(), "restore")
	requirePrints(t, "a\t1\nb\t2\n", s.dir, "scan")
	s.restores(third, "restore -time "+spans[len(spans)-1].To.Time.Format(time.RFC3339Nano))
}

func TestArchiveOfAnotherStoreIsRefused(t *testing.T) {
	s := newSite(t)
	s.run("put a 1")
	other := site{t, t.TempDir(), s.archive}
	other.exits(1, "nothing was written: "+archive.ErrDiverged.Error(), "put b 2")
	requirePrints(t, "", other.dir, "scan")
	s.restores(s.state(), "restore")
}

func TestStoreBeginsToArchiveLate(t *testing.T) {
	s := newSite(t)
	s.writeUnarchived()
	s.run("put a 1")
	s.restores(s.state(), "restore")
}

func TestStoreKeepsWhatItsArchiveLacks(t *testing.T) {
	s := newSite(t)
	s.run("put a 1", "snapshot")
	s.writeUnarchived()
	s.run("put b 2")
	s.restores(s.state(), "restore")
	spans, err := archive.History(t.Context(), archive.Dir(s.archive))
	require.NoError(t, err)
	require.Len(t, spans, 1, "a gap")
}

func TestArchiveThatIsDownFailsTheCommandAndCatchesUp(t *testing.T) {
	s := newSite(t)
	require.NoError(t, os.WriteFile(s.archive, nil, 0o644))
	s.exits(1, "the archive may lack changes", "put a 1")
	s.exits(1, "the archive may lack changes", "snapshot")
	require.NoError(t, os.Remove(s.archive))
	s.run("put b 2")
	s.restores(s.state(), "restore")
	requirePrints(t, "a\t1\nb\t2\n", s.dir, "scan")
}

func TestBadRestoreIsRefused(t *testing.T) {
	s := newSite(t)
	s.run("put a 1")
	want := s.state()
	s.exits(1, "it has log, want an empty or new directory", "restore")
	site{t, s.archive, s.archive}.exits(1, "want an empty or new directory", "restore")
	site{t, s.dir, ""}.exits(2, "want a path", "restore")
	s.exits(2, "-time", "restore -time noon")
	s.exits(2, "-lsn", "restore -lsn 0")
	s.exits(2, "does not take 1 arguments", "restore 1")
	s.exits(2, "crash does not take -archive", "crash")
	require.Equal(t, want, s.state())

	require.NoError(t, os.RemoveAll(s.dir))
	s.exits(1, archive.ErrNoPoint.Error(), "restore -lsn 2")
	s.exits(1, "run restore again", "put b 2")
	s.run("restore")
	require.Equal(t, want, s.state())
}

func TestInterruptedRestoreIsNoStoreAndRunsAgain(t *testing.T) {
	s := newSite(t)
	s.run("put a 1")
	first := s.state()
	s.run("put b 2", "snapshot", "put c 3")
	whole, from := s.state(), archive.Dir(s.archive)
	for calls, done := 0, false; !done; calls++ {
		d := waltest.New(512)
		d.Fail(waltest.Fault{At: calls, Sticky: true, Err: syscall.EIO})
		_, err := restoreStore(t.Context(), d, from, "store", archive.RestoreOptions{FS: d.FS()})
		done, d = err == nil, d.Kill()
		want := whole
		if list, _ := d.ReadDir("store"); !has(list, logName) {
			require.False(t, done)
			_, err = openStore(d, "store", wal.Options{FS: d.FS(), MustExist: len(list) == 0})
			require.ErrorIs(t, err, errNoStore, "after %d calls", calls)
			// LSN 1 is another point, so leftovers of the first restore would show.
			_, err = restoreStore(t.Context(), d, from, "store", archive.RestoreOptions{FS: d.FS(), LSN: 1})
			require.NoError(t, err, "after %d calls", calls)
			want = first
		}
		require.Equal(t, want, entriesIn(t, d, d.FS(), "store"), "after %d calls", calls)
	}
}
