package pebblewal_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/pebblewal"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

const placeGuard = "marker.pebblewal-has-moved-the-database--call-its-Detach-first"

// plainValue returns what plain Pebble has for the key "a" in dir, or "refused".
func plainValue(t *testing.T, dir string, o *pebblewal.Options) string {
	t.Helper()
	plain, err := pebble.Open(dir, o.Pebble)
	if err != nil {
		require.ErrorContains(t, err, "call-its-Detach-first")
		return "refused"
	}
	defer plain.Close()
	return get(t, plain, "a")
}

func TestPlainPebbleHasEveryWriteAfterClose(t *testing.T) {
	for _, policy := range []wal.SyncPolicy{wal.SyncAlways, wal.SyncNone} {
		d, o := fresh()
		o.Log.Sync = policy
		db := open(t, "db", o)
		add(t, db, "a=1")
		require.NoError(t, db.Merge([]byte("a"), []byte("2"), pebble.NoSync))
		require.NoError(t, db.Close())
		require.Equal(t, "12", plainValue(t, "db/pebble", on(d.State().Oldest().Disk())), "after a power loss")
		require.Equal(t, "a=12", dump(t, open(t, "db", o)))
	}
}

func TestPlainPebbleRefusesTablesThatLackAWrite(t *testing.T) {
	for name, leave := range map[string]func(*waltest.Disk, *pebblewal.DB) (*waltest.Disk, string){
		"a power loss": func(d *waltest.Disk, _ *pebblewal.DB) (*waltest.Disk, string) {
			return d.State().Oldest().Disk(), "db"
		},
		"a checkpoint": func(d *waltest.Disk, db *pebblewal.DB) (*waltest.Disk, string) {
			require.NoError(t, errOf(db.Checkpoint("copy")))
			return d.State().Oldest().Disk(), "copy"
		},
		"a failed log": func(d *waltest.Disk, db *pebblewal.DB) (*waltest.Disk, string) {
			d.Fail(waltest.Fault{Match: segment(waltest.Sync)})
			require.Error(t, db.Set([]byte("b"), nil, nil))
			require.ErrorIs(t, db.Close(), wal.ErrFailed)
			return d, "db"
		},
		"a flush that fails": func(d *waltest.Disk, db *pebblewal.DB) (*waltest.Disk, string) {
			d.Fail(waltest.Fault{Sticky: true, Err: syscall.ENOSPC, Match: func(c waltest.Call) bool {
				return c.Op == waltest.Create && strings.HasSuffix(c.Name, ".sst")
			}})
			require.NoError(t, db.Close())
			d.Heal()
			return d, "db"
		},
	} {
		d, o := fresh()
		db := open(t, "db", o)
		add(t, db, "a=1")
		d, dir := leave(d, db)
		o = on(d)
		require.Equal(t, "refused", plainValue(t, dir+"/pebble", o), name)
		require.Equal(t, "refused", plainValue(t, dir, o), name)
		require.NoError(t, pebblewal.Detach(dir, o), name)
		require.Equal(t, "1", plainValue(t, dir+"/pebble", o), name)
		require.NotContains(t, listOf(t, d, dir), placeGuard, name)
	}
}

func listOf(t *testing.T, d *waltest.Disk, dir string) []string {
	names, err := diskFS{d}.List(dir)
	require.NoError(t, err)
	return names
}

func TestCloseBeginsNoFlushOnAFullDisk(t *testing.T) {
	_, o := fresh()
	o.Pebble.FS = fullFS{vfs.NewMem()}
	db := open(t, "db", o)
	add(t, db, "a=1")
	require.NoError(t, db.Close())
	require.Equal(t, "refused", plainValue(t, "db/pebble", o))
	require.Equal(t, "a=1", dump(t, open(t, "db", o)))
}

func TestPlainPebbleBeginsNoDatabaseInThePlaceOfAnAttachedOne(t *testing.T) {
	_, o := fresh()
	require.Empty(t, plainValue(t, "db/pebble", o))
	require.NoError(t, pebblewal.Attach("db", o))
	require.Equal(t, "refused", plainValue(t, "db", o))
}

func TestCloseWithoutAWriteFlushesNothing(t *testing.T) {
	d, o := fresh()
	db := open(t, "db", o)
	add(t, db, "a=1")
	flushes := 0
	o.Pebble.EventListener = &pebble.EventListener{FlushBegin: func(pebble.FlushInfo) { flushes++ }}
	db = reopen(t, db, o)
	flushes = 0 // Pebble flushes when it opens
	require.NoError(t, db.Close())
	require.Zero(t, flushes)
	require.Equal(t, "1", plainValue(t, "db/pebble", on(d)))
}

func TestRetainKeepsBatchesForAReplicaAcrossARestart(t *testing.T) {
	_, o := fresh()
	o.Retain = 2
	db := open(t, "db", o)
	add(t, db, "a=1", "a=2")
	db = reopen(t, db, o)
	flush(t, db)
	require.EqualValues(t, 1, firstRun(t, db, 1).First)
}
