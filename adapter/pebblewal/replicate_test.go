package pebblewal_test

import (
	"context"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/pebblewal"
	"github.com/tidemark/tidemark/wal"
)

// pipe passes each run to use, and returns the first error.
func pipe(ctx context.Context, db *pebblewal.DB, from wal.LSN, use func(pebblewal.Run) error) error {
	for run, err := range db.Follow(ctx, from) {
		if err == nil {
			err = use(run)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func firstRun(t *testing.T, db *pebblewal.DB, from wal.LSN) (first pebblewal.Run) {
	t.Helper()
	require.Equal(t, io.EOF, pipe(t.Context(), db, from, func(run pebblewal.Run) error {
		first = run
		return io.EOF
	}))
	return first
}

func replicaOf(t *testing.T, db *pebblewal.DB, o pebblewal.Options) *pebblewal.DB {
	t.Helper()
	last, err := db.Checkpoint("replica")
	require.NoError(t, err)
	o.Replica, o.Retain = true, 0
	replica := open(t, "replica", &o)
	require.Equal(t, last, replica.Applied())
	return replica
}

func TestReplicaUnderLoad(t *testing.T) {
	const writers, each = 8, 200
	_, o := fresh()
	o.Retain, o.Log.MaxRecordSize = writers*each, 1000
	db := open(t, "db", o)
	var wg sync.WaitGroup
	write := func(from, to int) {
		for w := range writers {
			wg.Go(func() {
				for n := from; n < to; n++ {
					assert.NoError(t, step(db, w, n, nil))
				}
			})
		}
	}
	write(0, each/2)
	replica := replicaOf(t, db, *o)
	wg.Wait()
	write(each/2, each)
	ended := make(chan error, 1)
	go func() {
		ended <- pipe(t.Context(), db, replica.Applied()+1, func(run pebblewal.Run) error {
			return replica.Replicate(run)
		})
	}()
	wg.Wait()
	eventually(t, "all batches", func() bool { return replica.Applied() == writers*each || len(ended) > 0 })
	want := steps(t, db, writers)
	require.NoError(t, db.Close())
	fails(t, <-ended, wal.ErrClosed, "follow")
	require.NoError(t, replica.Close())
	require.Equal(t, want, steps(t, open(t, "replica", o), writers))
}

func TestBadUseOfAReplica(t *testing.T) {
	_, o := fresh()
	db, other := open(t, "db", o), open(t, "other", o)
	replica := replicaOf(t, db, *o)
	add(t, db, "a=1", "a=2")
	add(t, other, "b=1")
	run := firstRun(t, db, 1)
	fails(t, errOf(db.Checkpoint("other")), fs.ErrExist, "other")
	fails(t, db.Replicate(run), pebblewal.ErrRole, "Options.Replica")
	fails(t, replica.Delete([]byte("a"), nil), pebblewal.ErrRole, "Options.Replica")
	fails(t, replica.Replicate(firstRun(t, other, 1)), pebblewal.ErrMismatch, "checkpoint")
	fails(t, replica.Replicate(firstRun(t, db, 2)), wal.ErrConflict, "2")
	require.ErrorContains(t, replica.Replicate(pebblewal.Run{ID: run.ID, Batches: run.Batches}), "LSN 0")
	cut := pebblewal.Run{ID: run.ID, First: 1, Batches: [][]byte{run.Batches[0], nil}}
	fails(t, replica.Replicate(cut), pebblewal.ErrInvalidBatch, "LSN 2")
	require.NoError(t, replica.Replicate(firstRun(t, db, replica.Applied()+1)))
	fails(t, replica.Replicate(run), wal.ErrConflict, "3")
	require.Equal(t, "a=12", dump(t, replica))
}

func TestNoCheckpointLeavesTheTablesOut(t *testing.T) {
	_, o := fresh()
	db := open(t, "db", o)
	add(t, db, "a=1")
	require.ErrorContains(t, errOf(db.Log().Checkpoint("backup")), "call DB.Checkpoint")
	require.NoError(t, errOf(db.Checkpoint("backup")))
}

func TestCheckpointIsPrivate(t *testing.T) {
	db := open(t, filepath.Join(t.TempDir(), "db"), &pebblewal.Options{})
	add(t, db, "a=1")
	backup := filepath.Join(t.TempDir(), "backup")
	require.NoError(t, errOf(db.Checkpoint(backup)))
	info, err := os.Stat(backup)
	require.NoError(t, err)
	require.True(t, info.Mode().Perm() == 0o700 || runtime.GOOS == "windows", info.Mode())
}

func TestReplicaRefusesAnotherHistory(t *testing.T) {
	_, o := fresh()
	db := open(t, "db", o)
	add(t, db, "a=1")
	require.NoError(t, errOf(db.Checkpoint("backup")))
	replica := replicaOf(t, db, *o)
	add(t, db, "a=2")
	require.NoError(t, replica.Replicate(firstRun(t, db, 2)))
	flush(t, replica)

	restored := open(t, "backup", o)
	add(t, restored, "a=x", "a=y")
	foreign := firstRun(t, restored, 3)
	foreign.ID = firstRun(t, db, 2).ID // as in a copy by cp
	require.ErrorIs(t, replica.Replicate(foreign), pebblewal.ErrMismatch, "two histories are mixed")
	add(t, db, "a=3")
	require.Equal(t, io.EOF, pipe(t.Context(), db, 3, func(run pebblewal.Run) error {
		require.Equal(t, run.First-1, run.Prior)
		require.NoError(t, replica.Replicate(run))
		if run.First > 3 {
			return io.EOF
		}
		add(t, db, "a=4")
		return nil
	}))
	require.Equal(t, "a=1234", dump(t, replica))
}

func TestFollowReturnsOnlyDurableBatches(t *testing.T) {
	d, o := fresh()
	o.Log.Sync = wal.SyncNone
	db := open(t, "db", o)
	require.NoError(t, step(db, 0, 0, pebble.Sync))
	require.NoError(t, step(db, 0, 1, pebble.NoSync))
	require.EqualValues(t, 1, db.Log().DurableLSN())
	firstRun(t, db, 1)
	survives(t, d.State().Oldest(), []int{2})
}

func TestFollowHoldsTheLogUntilItsContextEnds(t *testing.T) {
	_, o := fresh()
	db := open(t, "db", o)
	add(t, db, "a=1")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err := pipe(ctx, db, 1, func(run pebblewal.Run) error {
		add(t, db, "a=2")
		flush(t, db)
		require.Equal(t, run.First, db.Log().FirstLSN())
		if run.First == 3 {
			cancel()
			eventually(t, "a truncation without a flush", func() bool { return db.Log().FirstLSN() == 5 })
		}
		return nil
	})
	fails(t, err, context.Canceled, "follow")
}

func TestRetainOutlastsARestart(t *testing.T) {
	_, o := fresh()
	o.Retain = 2
	db := open(t, "db", o)
	add(t, db, "a=1", "a=2", "a=3")
	flush(t, db)
	db = reopen(t, db, o)
	require.Equal(t, "a=123", dump(t, db))
	require.Len(t, firstRun(t, db, 2).Batches, 2)
	fails(t, pipe(t.Context(), db, 1, nil), wal.ErrTruncated, "LSN 1")
	fails(t, pipe(t.Context(), db, 5, nil), wal.ErrNotFound, "LSN 5")
	require.Empty(t, db.Log().Holds())
}

func TestReplicaGoesOnAfterAFullDisk(t *testing.T) {
	d, o := fresh()
	o.Pebble.FS, o.Retain = vfs.NewMem(), 1000
	db := open(t, "db", o)
	replica := replicaOf(t, db, *o)
	for n := range 1000 {
		require.NoError(t, step(db, 0, n, nil))
	}
	d.SetLimit(1)
	fails(t, replica.Replicate(firstRun(t, db, 1)), wal.ErrNoSpace, "replicate")
	d.SetLimit(0)
	require.NoError(t, replica.Replicate(firstRun(t, db, replica.Applied()+1)))
	require.Equal(t, []int{1000}, steps(t, replica, 1))
}
