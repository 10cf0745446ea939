package wal

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	original "github.com/tidwall/wal"
)

// rolledBack returns a directory in which this package, and then tidwall/wal, have written so many entries.
// It has no guard, like those of old releases.
func rolledBack(t *testing.T, ours, theirs uint64) string {
	dir := t.TempDir()
	l := must(Open(dir, &Options{NoSync: true}))
	write(t, l, 1, ours)
	require.NoError(t, l.Close())
	unguard(t, dir)
	old := must(original.Open(dir, originalOptions(Binary)))
	write(t, old, 1, theirs)
	require.NoError(t, old.Close())
	return dir
}

func TestAdviceAfterARollbackKeepsBothLogs(t *testing.T) {
	for _, theirs := range []uint64{0, 60} {
		dir, aside := rolledBack(t, 100, theirs), t.TempDir()
		before := filesIn(dir)
		_, _, importErr := imported(t, dir, Binary)
		require.ErrorContains(t, importErr, "two logs")
		_, err := Open(dir, nil)
		require.NotErrorIs(t, err, ErrNotImported, "callers would rename the directory")
		require.Equal(t, before, filesIn(dir))

		advice := regexp.MustCompile(`Move these files to a new directory: (.*?)\. Open`)
		require.Equal(t, advice.FindString(importErr.Error()), advice.FindString(err.Error()))
		for name := range strings.FieldsSeq(advice.FindStringSubmatch(err.Error())[1]) {
			require.NoError(t, os.Rename(filepath.Join(dir, name), filepath.Join(aside, name)))
		}
		require.Equal(t, entries(1, 100), contentOf(open(t, dir, nil)))
		got, _, err := imported(t, aside, Binary)
		require.NoError(t, err)
		require.Equal(t, entries(1, theirs), got)
	}
}

func TestDamagedLogCountsAsASecondOne(t *testing.T) {
	dir := rolledBack(t, 3, 0)
	require.NoError(t, os.Remove(filepath.Join(dir, "FRONT")))
	_, _, err := imported(t, dir, Binary)
	require.ErrorContains(t, err, "two logs")
}

func TestLogThatNeverHadEntriesIsNoSecondOne(t *testing.T) {
	dir := rolledBack(t, 0, 60)
	_, err := Open(dir, nil)
	require.ErrorIs(t, err, ErrNotImported)
	got, _, err := imported(t, dir, Binary)
	require.NoError(t, err)
	require.Equal(t, entries(1, 60), got)
}

func TestImportNoticesALogThatWasMovedIntoAnOlderOne(t *testing.T) {
	ours := t.TempDir()
	must(Import(t.Context(), oldLog(t, Binary, 1, 9), ours, nil))
	for _, newer := range []string{oldLog(t, Binary, 1, 9), ours} {
		older, dir := oldLog(t, Binary, 1, 3), filepath.Join(t.TempDir(), "data")
		nested := filepath.Join(older, "data")
		require.NoError(t, os.Rename(newer, nested))
		_, err := Import(t.Context(), older, dir, nil)
		require.ErrorContains(t, err, "a second log in "+nested)

		require.NoError(t, os.Rename(nested, newer))
		must(Import(t.Context(), older, dir, nil))
		for range 2 { // the target itself is no second log
			must(Import(t.Context(), older, nested, nil))
		}
	}
}
