package pebblewal_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/pebblewal"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// written returns a disk with a closed database that has flushed 6 batches, and the segment
// that has all batches.
func written(t *testing.T, all int, retain uint64) (*waltest.Disk, string) {
	d, o := fresh()
	o.Retain = retain
	db := open(t, "db", o)
	for n := range all {
		require.NoError(t, step(db, 0, n, nil))
		if n+1 == 6 {
			flush(t, db)
		}
	}
	segments := db.Log().Segments()
	require.Len(t, segments, 1)
	require.NoError(t, db.CloseUnflushed())
	return d, segments[0].Path
}

// spoil overwrites size bytes, from the end of the batch with that LSN backwards.
func spoil(t *testing.T, d *waltest.Disk, segment string, lsn, size int) {
	data, err := d.ReadFile(segment)
	require.NoError(t, err)
	count := fmt.Appendf(nil, "%0400d", lsn)
	require.Contains(t, string(data), string(count))
	f, err := d.OpenFile(segment, os.O_RDWR, 0)
	require.NoError(t, err)
	defer f.Close()
	require.NoError(t, errOf(f.WriteAt(bytes.Repeat([]byte("?"), size), int64(bytes.Index(data, count)+len(count)-size))))
	require.NoError(t, f.Sync())
}

func TestDamageToFlushedBatchesLosesNothing(t *testing.T) {
	for _, c := range []struct{ all, lsn, size int }{{9, 1, 9}, {9, 4, 1200}, {9, 6, 9}, {6, 3, 9}, {6, 6, 600}} {
		for _, retain := range []uint64{0, 6} {
			d, segment := written(t, c.all, retain)
			spoil(t, d, segment, c.lsn, c.size)
			db, err := pebblewal.Open("db", on(d))
			require.NoError(t, err, "no batch is lost: %+v, Retain %d", c, retain)
			require.Equal(t, []int{c.all}, steps(t, db, 1))
			require.NoError(t, db.Close())
			survives(t, d.State().Oldest(), []int{c.all})
		}
	}
}

func TestPowerLossInASalvage(t *testing.T) {
	d, segment := written(t, 9, 6) // the log still has the damaged batch, so it gives up all later ones
	spoil(t, d, segment, 3, 9)
	moments := record(d, nil, func() { require.NoError(t, open(t, "db", on(d)).Close()) })
	for i := 0; i < len(moments); i += scale.Pick(t, 6, 1, 1, 1) {
		for img := range moments[i].state.Images(scale.Pick(t, 1, 2, 7, 50), 1) {
			survives(t, img, []int{9})
		}
	}
}

func TestSalvageGivesUpNoBatch(t *testing.T) {
	for name, change := range map[string]func(d *waltest.Disk, segment string, o *pebblewal.Options){
		"first live batch": func(d *waltest.Disk, segment string, _ *pebblewal.Options) { spoil(t, d, segment, 7, 9) },
		"last live batch":  func(d *waltest.Disk, segment string, _ *pebblewal.Options) { spoil(t, d, segment, 9, 9) },
		"Paranoid":         func(_ *waltest.Disk, _ string, o *pebblewal.Options) { o.Log.Recovery = wal.Paranoid },
		"FRONT lost":       func(d *waltest.Disk, _ string, _ *pebblewal.Options) { require.NoError(t, d.Remove("db/log/FRONT")) },
		"newest segment lost": func(d *waltest.Disk, _ string, o *pebblewal.Options) {
			db := open(t, "db", o)
			require.NoError(t, step(db, 0, 9, nil))
			newest := db.Log().Segments()[1].Path
			require.NoError(t, db.CloseUnflushed())
			require.NoError(t, d.Remove(newest))
		},
		"another database": func(d *waltest.Disk, _ string, o *pebblewal.Options) {
			other := open(t, "other", o)
			add(t, other, "a=1", "a=2", "a=3", "a=4", "a=5", "a=6")
			flush(t, other)
			require.NoError(t, other.Close())
			require.NoError(t, d.RemoveAll("db/pebble"))
			require.NoError(t, errOf(vfs.Clone(diskFS{d}, diskFS{d}, "other/pebble", "db/pebble")))
		},
	} {
		d, segment := written(t, 9, 6) // the log keeps the damaged batch, so it cannot pass it
		o := on(d)
		change(d, segment, o)
		spoil(t, d, segment, 3, 9)
		before, err := d.ReadFile(segment)
		require.NoError(t, err)
		_, err = pebblewal.Open("db", o)
		require.ErrorIs(t, err, wal.ErrCorrupt, "Open must refuse: %s", name)
		require.ErrorContains(t, err, "walctl repair")
		after, err := d.ReadFile(segment)
		require.NoError(t, err)
		require.True(t, bytes.Equal(before, after), name)
	}
}

// dropAll leaves the log as walctl repair -drop-all does after damage to the batches 7 to 9.
func dropAll(t *testing.T) *waltest.Disk {
	d, segment := written(t, 9, 0)
	spoil(t, d, segment, 8, 9)
	o := wal.Options{FS: d.FS(), Recovery: wal.PointInTime, CoveredLSN: 9}
	owner.Grant(&o, owner.Tool)
	log, err := wal.Open("db/log", &o)
	require.NoError(t, err)
	require.NoError(t, log.Close())
	return d
}

func TestAttachAfterARepairGaveUpBatches(t *testing.T) {
	d := dropAll(t)
	o := on(d)
	for _, err := range []error{errOf(pebblewal.Open("db", o)), pebblewal.Attach("db", o)} {
		fails(t, err, pebblewal.ErrMismatch, "dropped batches 7 to 9")
		require.ErrorContains(t, err, "LogIsLost")
	}
	o.LogIsLost = true
	fails(t, errOf(pebblewal.Open("db", o)), pebblewal.ErrMismatch, "Attach")
	moments := record(d, nil, func() { require.NoError(t, pebblewal.Attach("db", o), "the log had to be removed") })
	for i := len(moments) - 1; i >= 0; i -= scale.Pick(t, 10, 1, 1, 1) {
		o := on(moments[i].state.Draw(uint64(i)).Disk())
		o.LogIsLost = true
		require.NoError(t, pebblewal.Attach("db", o))
		db := open(t, "db", o)
		require.Equal(t, "0,1,2,3,4,5,", get(t, db, "history0"))
		require.NoError(t, db.Close())
	}
}

func TestLogIsLostDropsNoBatchThatPebbleLacks(t *testing.T) {
	t.Chdir(t.TempDir())
	o := onRealDisk()
	db := open(t, "db", o)
	require.NoError(t, errOf(db.Checkpoint("old")))
	add(t, db, "a=1")
	flush(t, db)
	add(t, db, "a=2")
	require.NoError(t, db.CloseUnflushed())
	require.NoError(t, os.Rename("old/log", "old.log"))
	o.LogIsLost, o.LogDir = true, "db/log"
	require.ErrorIs(t, pebblewal.Attach("old", o), pebblewal.ErrMismatch, "Attach has dropped a batch")
	require.NoError(t, pebblewal.Attach("db", o))
	db = open(t, "db", o)
	require.Equal(t, "a=12", dump(t, db))
	id := firstRun(t, db, 2).ID
	flush(t, db)
	require.NoError(t, db.Close())

	require.NoError(t, os.Rename("db/log", "db.log"))
	o.LogDir = "old.log" // it ends before the batches that were durable, as after -reuse-lsns
	fails(t, errOf(pebblewal.Open("db", o)), pebblewal.ErrMismatch, "LogIsLost")
	require.NoError(t, pebblewal.Attach("db", o))
	db = open(t, "db", o)
	add(t, db, "a=3")
	require.Equal(t, "a=123", dump(t, db))
	require.NotEqual(t, id, firstRun(t, db, db.Applied()).ID)
}

func TestEncodedLogIsReplayedAndSalvaged(t *testing.T) {
	d, o := fresh()
	c, err := wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(1).Get, Compressor: codectest.Runs{}})
	require.NoError(t, err)
	o.Retain, o.Log.Codec = 6, c
	db := open(t, "db", o)
	var third int64 // where that batch ends
	for n := range 9 {
		require.NoError(t, step(db, 0, n, nil))
		switch n + 1 {
		case 3:
			third = db.Log().Segments()[0].Size
		case 6:
			flush(t, db)
		}
	}
	segment := db.Log().Segments()[0].Path
	require.NoError(t, db.Close())
	require.ErrorIs(t, errOf(pebblewal.Open("db", on(d))), wal.ErrKey)

	f, err := d.OpenFile(segment, os.O_RDWR, 0)
	require.NoError(t, err)
	require.NoError(t, errors.Join(errOf(f.WriteAt([]byte("????????"), third-24)), f.Sync(), f.Close()))
	require.ErrorIs(t, errOf(wal.Open("db/log", &wal.Options{FS: d.FS(), ReadOnly: true, Codec: c})), wal.ErrCorrupt)
	require.Equal(t, []int{9}, steps(t, open(t, "db", o), 1))
}
