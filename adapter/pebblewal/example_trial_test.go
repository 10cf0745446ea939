package pebblewal_test

import (
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/pebblewal"
)

// tryIt is the manual's trial: it opens a copy of plain in dir.
func tryIt(plain *pebble.DB, options *pebble.Options, dir string) *pebblewal.DB {
	check(plain.Checkpoint(filepath.Join(dir, "pebble"), pebble.WithFlushedWAL()))
	o := options.Clone()
	o.WALDir, o.WALFailover, o.WALRecoveryDirs = "", nil, nil // these belong to plain
	o.Unsafe.AllowMissingWALDirs = true                       // the checkpoint has its own copy of their files
	opts := &pebblewal.Options{Pebble: o}
	check(pebblewal.Attach(dir, opts))
	trial, err := pebblewal.Open(dir, opts)
	check(err)
	return trial
}

// goBack is the manual's way back, for the closed database in dir.
func goBack(dir string, opts *pebblewal.Options) *pebble.DB {
	check(pebblewal.Detach(dir, opts))
	plain, err := pebble.Open(filepath.Join(dir, "pebble"), opts.Pebble)
	check(err)
	return plain
}

func TestTrialOnACheckpointLeavesTheOriginalAlone(t *testing.T) {
	for _, walDir := range []string{"", t.TempDir()} {
		home, options := t.TempDir(), &pebble.Options{Logger: quiet{}, WALDir: walDir}
		plain, err := pebble.Open(home, options)
		require.NoError(t, err)
		add(t, plain, "a=1")
		require.NoError(t, plain.Flush())
		require.NoError(t, plain.Merge([]byte("b"), []byte("2"), pebble.NoSync))

		trial := tryIt(plain, options, t.TempDir())
		add(t, trial, "a=x")
		flush(t, trial)
		require.Equal(t, "a=1x b=2", dump(t, trial))
		require.NoError(t, trial.Close())

		require.NoError(t, plain.Close())
		plain, err = pebble.Open(home, options)
		require.NoError(t, err)
		add(t, plain, "b=3")
		require.Equal(t, "a=1 b=23", dump(t, plain))
		require.NoError(t, plain.Close())
	}
}

func TestWayBackKeepsBatchesThatOnlyTheLogHas(t *testing.T) {
	for _, losesPower := range []bool{false, true} {
		d, o := fresh()
		db := open(t, "db", o)
		add(t, db, "a=1")
		flush(t, db)
		add(t, db, "a=2", "b=3")
		if losesPower {
			o = on(d.State().Oldest().Disk())
		}
		require.NoError(t, db.Close())

		plain := goBack("db", o)
		add(t, plain, "b=4")
		require.Equal(t, "a=12 b=34", dump(t, plain))
		require.NoError(t, plain.Close())
	}
}
