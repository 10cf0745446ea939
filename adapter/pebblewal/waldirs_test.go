package pebblewal_test

import (
	"testing"

	"github.com/cockroachdb/pebble/v2"
	pebbleswal "github.com/cockroachdb/pebble/v2/wal"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/pebblewal"
)

// eachWALDir runs a test for each way in which options may name a directory for Pebble's own WAL.
func eachWALDir(t *testing.T, test func(t *testing.T, with, without *pebblewal.Options)) {
	for name, set := range map[string]func(*pebble.Options){
		"WALDir":       func(o *pebble.Options) { o.WALDir = "fast" },
		"in the store": func(o *pebble.Options) { o.WALDir = pebble.MakeStoreRelativePath(o.FS, "wal") },
		"WALFailover": func(o *pebble.Options) {
			o.WALDir, o.WALFailover = "fast", &pebble.WALFailoverOptions{Secondary: pebbleswal.Dir{FS: o.FS, Dirname: "second"}}
		},
		"WALRecoveryDirs": func(o *pebble.Options) {
			o.WALDir, o.WALRecoveryDirs = "fast", []pebbleswal.Dir{{FS: o.FS, Dirname: "."}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			d, with := fresh()
			set(with.Pebble)
			test(t, with, on(d))
		})
	}
}

// plainRun opens db/pebble with plain Pebble, and leaves the pairs in its WAL.
func plainRun(t *testing.T, o *pebblewal.Options, want string, pairs ...string) {
	t.Helper()
	plain, err := pebble.Open("db/pebble", o.Pebble)
	require.NoError(t, err, "plain Pebble")
	defer func() { require.NoError(t, plain.Close()) }()
	require.Equal(t, want, dump(t, plain))
	add(t, plain, pairs...)
}

func TestCopiesDoNotShareADirectoryOfPebblesWAL(t *testing.T) {
	eachWALDir(t, func(t *testing.T, with, without *pebblewal.Options) {
		plainRun(t, with, "", "a=1")
		require.ErrorContains(t, pebblewal.Attach("db", without), "may contain relevant WALs", "Attach has passed over the WAL")
		require.NoError(t, pebblewal.Attach("db", with))
		db := open(t, "db", with)
		require.NoError(t, errOf(db.Checkpoint("with")))
		require.NoError(t, errOf(db.Checkpoint("without")))
		require.NoError(t, db.Close())
		require.NoError(t, pebblewal.Detach("db", with))
		plainRun(t, with, "a=1", "a=2")

		require.Equal(t, "a=1", dump(t, open(t, "with", with)), "the copy has replayed the WAL of the original")
		require.Equal(t, "a=1", dump(t, open(t, "without", without)))
		require.Empty(t, dump(t, open(t, "new", with)))
		plainRun(t, with, "a=12")
	})
}

func TestOpenNeedsNoDirectoryOfPebblesWAL(t *testing.T) {
	eachWALDir(t, func(t *testing.T, with, without *pebblewal.Options) {
		plainRun(t, with, "", "a=1")
		require.NoError(t, pebblewal.Attach("db", with))
		require.NoError(t, with.Pebble.FS.RemoveAll("fast"))
		require.Equal(t, "a=1", dump(t, open(t, "db", without)))
	})
}
