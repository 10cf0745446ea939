package pebblewal_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/pebblewal"
	"github.com/tidemark/tidemark/wal"
)

func TestNilOptionsAndSecondOpen(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a new", "db")
	db := open(t, dir, nil)
	add(t, db, "a=1")
	fails(t, errOf(pebblewal.Open(dir, nil)), wal.ErrLocked, dir)
	fails(t, pebblewal.Attach(dir, nil), wal.ErrLocked, dir)
	fails(t, pebblewal.Detach(dir, nil), wal.ErrLocked, dir)
	require.NoError(t, db.Close())
	require.Equal(t, "a=1", dump(t, open(t, dir, nil)))
}

func TestBadOptionsAreNamed(t *testing.T) {
	for name, o := range map[string]pebblewal.Options{
		"Pebble.ReadOnly":        {Pebble: &pebble.Options{ReadOnly: true}},
		"Log.ReadOnly":           {Log: wal.Options{ReadOnly: true}},
		"FirstLSN":               {Log: wal.Options{FirstLSN: 2}},
		"ExpectLSN":              {Log: wal.Options{ExpectLSN: 2}},
		"CoveredLSN":             {Log: wal.Options{CoveredLSN: 2}},
		"PointInTime":            {Log: wal.Options{Recovery: wal.PointInTime}},
		"PassDamage":             {Log: wal.Options{PassDamage: true}},
		"SegmentSize":            {Log: wal.Options{SegmentSize: 1}},
		"AppliedKey is required": {Pebble: &pebble.Options{Comparer: caseless()}},
		"AppliedKey: a space":    {Pebble: &pebble.Options{Comparer: caseless()}, AppliedKey: []byte(" ")},
	} {
		dir := filepath.Join(t.TempDir(), "db")
		require.ErrorContains(t, errOf(pebblewal.Open(dir, &o)), name)
		require.NoDirExists(t, dir)
	}
	require.ErrorContains(t, errOf(pebblewal.Open("", nil)), "empty")
}

func TestMissingDatabase(t *testing.T) {
	d, o := fresh()
	fails(t, pebblewal.Attach("db", o), fs.ErrNotExist, "pebble")
	fails(t, pebblewal.Detach("db", o), fs.ErrNotExist, "pebble")
	o.Log.MustExist = true
	fails(t, errOf(pebblewal.Open("db", o)), fs.ErrNotExist, "log")
	o.Log.MustExist, o.Pebble.ErrorIfNotExists = false, true
	fails(t, errOf(pebblewal.Open("db", o)), pebble.ErrDBDoesNotExist, "pebble")
	require.Zero(t, d.Used())
}

func TestOnlyTheDatabaseChangesItsLog(t *testing.T) {
	_, o := fresh()
	db, err := pebblewal.Open("db", o)
	require.NoError(t, err)
	require.ErrorIs(t, errOf(db.Log().Append(nil)), wal.ErrOwned)
	require.ErrorIs(t, db.Log().TruncateFront(1), wal.ErrOwned)
	require.NoError(t, db.Close())
	require.ErrorIs(t, errOf(wal.Open("db/log", &o.Log)), wal.ErrOwned)
}

func TestForeignLogKeepsItsRecords(t *testing.T) {
	for meta, want := range map[string]error{
		"":            pebblewal.ErrForeign,
		"hashiraft/1": pebblewal.ErrForeign,
		"pebblewal/2": wal.ErrVersion,
	} {
		_, o := fresh()
		log, err := wal.Open("db/log", &o.Log)
		require.NoError(t, err)
		var b wal.Batch
		b.Add([]byte("theirs"))
		if meta != "" {
			b.SetMeta([]byte(meta + "\n"))
		}
		require.NoError(t, errOf(log.AppendBatch(&b)))
		require.NoError(t, log.Close())

		fails(t, errOf(pebblewal.Open("db", o)), want, strings.TrimSuffix(meta, "/1"))
		fails(t, errOf(pebblewal.Open("db/log", o)), pebblewal.ErrForeign, "a file of a log")
		log, err = wal.Open("db/log", &wal.Options{FS: o.Log.FS, ReadOnly: true})
		require.NoError(t, err)
		require.NoError(t, errOf(log.Read(1, nil)))
		require.NoError(t, log.Close())
	}
}

func TestMixedDirectoriesAreRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	o := onRealDisk()
	db, other := open(t, "db", o), open(t, "other", o)
	add(t, other, "b=1", "b=2", "b=3", "b=4")
	add(t, db, "a=1")
	require.NoError(t, errOf(db.Checkpoint("old")))
	add(t, db, "a=2")
	flush(t, db)
	add(t, db, "a=3")
	require.NoError(t, db.Close())
	require.NoError(t, other.Close())
	require.NoError(t, os.Mkdir("empty", 0o777))
	o.LogDir = "db/log"
	fails(t, pebblewal.Detach("old", o), pebblewal.ErrMismatch, "leave LogDir empty")
	for _, dir := range []string{"db", "old", "other"} {
		require.NoError(t, os.Rename(dir+"/log", dir+".log"))
	}

	for _, c := range []struct {
		dir, logDir string
		want        error
		text        string
	}{
		{"db", "other.log", pebblewal.ErrMismatch, "belongs to database"},
		{"db", "old.log", pebblewal.ErrMismatch, "the log is an older copy"},
		{"old", "db.log", pebblewal.ErrMismatch, "Pebble's files are an older copy"},
		{"missing", "db.log", pebblewal.ErrMismatch, "has no database"},
		{"db", "missing", pebblewal.ErrNoLog, "put the log back"},
		{"db", "empty", pebblewal.ErrNoLog, "put the log back"},
		{"db/pebble", "", pebblewal.ErrForeign, "plain Pebble"},
	} {
		o.LogDir = c.logDir
		fails(t, errOf(pebblewal.Open(c.dir, o)), c.want, c.text)
	}
	o.LogDir, o.AppliedKey = "db.log", []byte("new")
	fails(t, errOf(pebblewal.Open("db", o)), pebblewal.ErrMismatch, "AppliedKey has changed")
	o.AppliedKey = []byte("a")
	fails(t, errOf(pebblewal.Open("db", o)), pebblewal.ErrMismatch, "AppliedKey has other data")
	require.NoDirExists(t, "missing")
	for dir, want := range map[string]string{"db": "a=123", "old": "a=1", "other": "b=1234"} {
		o.LogDir, o.AppliedKey = dir+".log", nil
		require.Equal(t, want, dump(t, open(t, dir, o)))
	}
}

func TestAttachAfterTheLossOfTheLog(t *testing.T) {
	d, o := fresh()
	db := open(t, "db", o)
	add(t, db, "a=1")
	flush(t, db)
	add(t, db, "a=lost")
	before := firstRun(t, db, 2)
	require.NoError(t, db.CloseUnflushed())
	require.NoError(t, d.RemoveAll("db/log"))
	fails(t, pebblewal.Detach("db", o), pebblewal.ErrNoLog, "Attach")
	for range 2 {
		fails(t, pebblewal.Attach("db", o), pebblewal.ErrNoLog, "LogIsLost")
	}
	o.LogIsLost = true
	require.NoError(t, pebblewal.Attach("db", o))
	db = open(t, "db", o)
	add(t, db, "a=2")
	require.NotEqual(t, before.ID, firstRun(t, db, 3).ID)
	require.Equal(t, "a=12", dump(t, reopen(t, db, o)))
}

func TestWritesGoOnWithoutAutomaticCompactions(t *testing.T) {
	_, o := fresh()
	o.Pebble.DisableAutomaticCompactions = true
	db := open(t, "db", o)
	for range 20 { // by default, Pebble stops writes at 12 overlapping flushes
		add(t, db, "a=1")
		flush(t, db)
	}
	require.Len(t, get(t, reopen(t, db, o), "a"), 20)
}

func TestSecondDatabaseInTheDirectoryIsNotToBeAttached(t *testing.T) {
	d, o := fresh()
	require.NoError(t, open(t, "db", o).Close())
	require.NoError(t, d.Remove("db/"+placeGuard)) // old releases leave none
	plain, err := pebble.Open("db", o.Pebble)
	require.NoError(t, err)
	require.NoError(t, plain.Close())
	fails(t, errOf(pebblewal.Open("db", o)), pebblewal.ErrForeign, "never mix the two")
}

func TestRestartsLeaveNoFiles(t *testing.T) {
	d, o := fresh()
	db := open(t, "db", o)
	for range 80 {
		add(t, db, "a=1")
		db = reopen(t, db, o)
	}
	require.Len(t, get(t, db, "a"), 80)
	require.NoError(t, db.Close())
	for dir, most := range map[string]int{"db/pebble": 20, "db/log": 40} {
		names, err := diskFS{d}.List(dir)
		require.NoError(t, err)
		require.Less(t, len(names), most, names)
	}
}

func TestRestartsWithoutWritesLeaveNoFiles(t *testing.T) {
	_, o := fresh()
	o.Log.KeepReady = true
	db := open(t, "db", o)
	for range 34 {
		db = reopen(t, db, o)
	}
	require.Less(t, db.Log().Stats().Segments, 10, "segments without batches")
}

func TestEmptyLogDoesNotReplaceTheRealOne(t *testing.T) {
	_, o := fresh()
	o.LogDir = "old"
	require.NoError(t, open(t, "other", o).Close())
	require.NoError(t, pebblewal.Detach("other", o)) // leaves an empty log
	o.LogDir = "new"
	db := open(t, "db", o)
	add(t, db, "a=1")
	require.NoError(t, db.Close())

	o.LogDir = "old"
	for _, err := range []error{errOf(pebblewal.Open("db", o)), pebblewal.Attach("db", o), pebblewal.Detach("db", o)} {
		fails(t, err, pebblewal.ErrNoLog, "has had one")
	}
	o.LogDir = "new"
	require.Equal(t, "a=1", dump(t, open(t, "db", o)))
}

func TestLogDirMayBeAnotherNameOfTheDefault(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	require.NoError(t, errors.Join(os.Mkdir("db", 0o777), os.Mkdir("fast", 0o777), os.Symlink("../fast", "db/log")))
	o := onRealDisk()
	for _, o.LogDir = range []string{"fast", filepath.Join(root, "db", "log"), "fast", ""} {
		db := open(t, "db", o)
		add(t, db, "a=1")
		require.NoError(t, db.Close())
	}
	require.Equal(t, "a=1111", dump(t, open(t, "db", o)))
	require.NoError(t, os.Symlink(".", "here"))
	for _, o.LogDir = range []string{filepath.Join(root, "new"), "here/new", "new/pebble"} {
		require.ErrorContains(t, errOf(pebblewal.Open("new", o)), "for the log alone")
	}
	require.NoDirExists(t, "new")
}

func TestOpenDropsWhatAnEarlierRunHasFlushed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, o := fresh()
		o.Retain = 10
		db := open(t, "db", o)
		add(t, db, "a=1", "a=2")
		flush(t, db)
		add(t, db, "a=3")
		o.Retain = 0
		require.NoError(t, db.CloseUnflushed())
		db = open(t, "db", o)
		synctest.Wait()
		require.EqualValues(t, 3, db.Log().FirstLSN())
	})
}
