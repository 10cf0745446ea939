package wal

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	original "github.com/tidwall/wal"

	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/waltest"
)

const guardDir, guardFile = "10000000000000000000", "10000000000000000000.END"

func unguard(t *testing.T, dir string) {
	require.NoError(t, os.Remove(filepath.Join(dir, guardDir)))
	require.NoError(t, os.Remove(filepath.Join(dir, guardFile)))
}

// requireGuarded wants tidwall/wal to refuse dir, to change nothing, and not to ask for a cut.
func requireGuarded(t *testing.T, dir string) {
	t.Helper()
	before := filesIn(dir)
	for _, opts := range []*original.Options{nil, originalOptions(Binary), originalOptions(JSON)} {
		_, err := original.Open(dir, opts)
		require.ErrorContains(t, err, guardFile)
		require.NotErrorIs(t, err, original.ErrCorrupt)
	}
	require.Equal(t, before, filesIn(dir))
}

func TestOriginalRefusesTheLogAndItsCopies(t *testing.T) {
	dir, backup, restored := t.TempDir(), t.TempDir(), t.TempDir()
	l := open(t, dir, &Options{NoSync: true})
	requireGuarded(t, dir)
	store := archive.Dir(t.TempDir())
	a := must(archive.Start(l.Log(), store, nil))
	for i := range uint64(2) { // the second backup finds a guard
		write(t, l, 5*i+1, 5*i+5)
		must(l.Log().Checkpoint(backup))
	}
	require.NoError(t, a.Sync(t.Context()))
	require.NoError(t, a.Close(t.Context()))
	require.NoError(t, l.Close())
	must(archive.Restore(t.Context(), store, restored, nil))
	for _, dir := range []string{dir, backup, restored} {
		requireGuarded(t, dir)
		require.Equal(t, entries(1, 10), contentOf(open(t, dir, nil)))
	}
}

func TestOriginalRefusesAnImportFromItsStart(t *testing.T) {
	old, dir := oldLog(t, Binary, 1, 9), t.TempDir()
	_, err := Import(t.Context(), old, dir, &ImportOptions{Format: JSON})
	require.ErrorIs(t, err, ErrCorrupt)
	requireGuarded(t, dir)
	must(Import(t.Context(), old, dir, nil))
	requireGuarded(t, dir)
}

func TestOpenGuardsTheLogOfARelease(t *testing.T) {
	dir := sample.Unpack(t, "2797597-killed", releasedLogs["2797597-killed"])
	require.NoError(t, open(t, dir, nil).Close())
	requireGuarded(t, dir)
}

func TestOpenCompletesAGuard(t *testing.T) {
	for _, lost := range []string{guardDir, guardFile} {
		dir := t.TempDir()
		require.NoError(t, open(t, dir, nil).Close())
		require.NoError(t, os.Remove(filepath.Join(dir, lost)))
		require.NoError(t, open(t, dir, nil).Close())
		requireGuarded(t, dir)
	}
}

// Some tools copy no empty directory.
func TestOriginalRefusesTheFileOfAGuardAlone(t *testing.T) {
	for _, format := range []LogFormat{Binary, JSON} {
		dir := t.TempDir()
		l := open(t, dir, &Options{NoSync: true})
		write(t, l, 1, 3)
		require.NoError(t, l.Close())
		require.NoError(t, os.Remove(filepath.Join(dir, guardDir)))
		for range 2 {
			_, err := original.Open(dir, originalOptions(format))
			require.Error(t, err)
		}

		_, err := Open(dir, nil)
		require.ErrorContains(t, err, "Move these files to a new directory: "+guardDir+".")
		require.NoError(t, os.Rename(filepath.Join(dir, guardDir), filepath.Join(t.TempDir(), guardDir)))
		require.Equal(t, entries(1, 3), contentOf(open(t, dir, nil)))
		requireGuarded(t, dir)
	}
}

func TestGuardIsDurableAndAFullDiskOnlyDelaysIt(t *testing.T) {
	d := waltest.New(512)
	d.Fail(waltest.Fault{Sticky: true, Err: syscall.ENOSPC, Match: func(c waltest.Call) bool { return strings.Contains(c.Name, guardDir) }})
	l := open(t, "log", onDisk(d))
	write(t, l, 1, 3)
	require.NoError(t, l.Close())

	d.Heal()
	open(t, "log", onDisk(d))
	after := d.State().Oldest().Disk()
	require.True(t, must(after.Stat("log/"+guardDir)).IsDir())
	require.Contains(t, string(must(after.ReadFile("log/"+guardFile))), "adapter/tidwall")
}
