package pebblewal_test

import (
	"context"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/pebblewal"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestLogShrinksByItself(t *testing.T) {
	_, o := fresh()
	db := open(t, "db", o)
	for range 150 { // fewer than the DB would force a flush for
		require.NoError(t, db.Set([]byte("a"), make([]byte, 1000), nil))
	}
	eventually(t, "after Pebble's flush", func() bool { return db.Log().FirstLSN() > 1 })
	flush(t, db)
	for range 30 {
		require.NoError(t, db.LogData(make([]byte, 10_000), nil))
	}
	eventually(t, "with an empty memtable", func() bool { return db.Log().FirstLSN() > 151 })
}

func TestFullLogDiskFreesItself(t *testing.T) {
	for _, segmentSize := range []int64{16 << 10, wal.DefaultSegmentSize} {
		d, o := fresh()
		o.Log.SegmentSize = segmentSize
		o.Pebble.FS, o.Pebble.MemTableSize = vfs.NewMem(), 16<<20
		d.SetLimit(200 << 10)
		db := open(t, "db", o)
		n := 0
		for range 3 {
			err := step(db, 0, n, nil)
			for ; err == nil; err = step(db, 0, n, nil) {
				n++
			}
			fails(t, err, wal.ErrNoSpace, "commit")
			require.Equal(t, []int{n}, steps(t, db, 1))
			eventually(t, "space", func() bool { return step(db, 0, n, nil) == nil })
			n++
		}
		require.Equal(t, []int{n}, steps(t, reopen(t, db, o), 1))
	}
}

type fullFS struct{ vfs.FS }

func (fullFS) GetDiskUsage(string) (vfs.DiskUsage, error) { return vfs.DiskUsage{}, nil }

func TestNoFlushOntoAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, o := fresh()
		o.Pebble.FS, o.Pebble.MemTableSize = fullFS{vfs.NewMem()}, 1<<20
		db := open(t, "db", o)
		add(t, db, "a=1")
		d.SetLimit(1)
		fails(t, db.Set([]byte("b"), make([]byte, 100<<10), nil), wal.ErrNoSpace, "commit")
		synctest.Wait()
		require.EqualValues(t, 1, db.Log().FirstLSN())
		d.SetLimit(0)
		add(t, db, "a=2")
		require.Equal(t, "a=12", dump(t, db))
	})
}

func TestWriteWithFailedSyncIsInvisible(t *testing.T) {
	d, o := fresh()
	db := open(t, "db", o)
	add(t, db, "a=1")
	d.Fail(waltest.Fault{Match: segment(waltest.Sync), Sticky: true})
	require.Error(t, db.Merge([]byte("a"), []byte("2"), pebble.NoSync))
	fails(t, db.Merge([]byte("a"), []byte("3"), nil), wal.ErrFailed, "commit")
	require.Equal(t, "a=1", dump(t, db))
	fails(t, db.Close(), wal.ErrFailed, "close")
	d.Heal()
	require.Contains(t, []string{"a=1", "a=12"}, dump(t, open(t, "db", o)))
}

func TestNextWriteAppliesAnUnreadBatch(t *testing.T) {
	d, o := fresh()
	db := open(t, "db", o)
	add(t, db, "a=1")
	d.Fail(waltest.Fault{Match: segment(waltest.Read), Sticky: true})
	fails(t, db.Merge([]byte("a"), []byte("2"), nil), wal.ErrUnknownOutcome, "LSN 2")
	d.Heal()
	add(t, db, "a=3")
	require.Equal(t, "a=123", dump(t, db))
}

// untilAFlushFails returns a context that ends then. A compaction may report its error earlier.
func untilAFlushFails(t *testing.T, o *pebblewal.Options) context.Context {
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	o.Pebble.EventListener = &pebble.EventListener{
		BackgroundError: func(error) {}, // the default would log each attempt
		FlushEnd: func(info pebble.FlushInfo) {
			if info.Err != nil {
				cancel()
			}
		},
	}
	return ctx
}

func TestFailedFlushKeepsTheLog(t *testing.T) {
	d, o := fresh()
	ctx := untilAFlushFails(t, o)
	db := open(t, "db", o)
	add(t, db, "a=1")
	d.Fail(waltest.Fault{Sticky: true, Match: func(c waltest.Call) bool {
		return c.Op == waltest.Create && strings.HasSuffix(c.Name, ".sst")
	}})
	fails(t, db.Flush(ctx), context.Canceled, "flush")
	require.NoError(t, db.Close())
	d.Heal()
	require.Equal(t, "a=1", dump(t, open(t, "db", o)))
}

func TestWritesFailWhileAFlushLacksSpace(t *testing.T) {
	noSpace := syscall.ENOSPC
	if runtime.GOOS == "windows" {
		noSpace = 112 // ERROR_DISK_FULL
	}
	d, o := fresh()
	ctx := untilAFlushFails(t, o)
	db := open(t, "db", o)
	add(t, db, "a=1")
	d.Fail(waltest.Fault{Sticky: true, Err: noSpace, Match: func(c waltest.Call) bool {
		return c.Op == waltest.Create && strings.HasSuffix(c.Name, ".sst")
	}})
	fails(t, db.Flush(ctx), context.Canceled, "flush")
	err := db.Merge([]byte("a"), []byte("2"), nil)
	d.Heal()
	require.ErrorIs(t, err, wal.ErrNoSpace, "later writes would hang")
	eventually(t, "space", func() bool { return db.Merge([]byte("a"), []byte("3"), nil) == nil })
	require.Equal(t, "a=13", dump(t, reopen(t, db, o)))
}

// linkFS calls a function before each Link, which Pebble uses for a checkpoint.
type linkFS struct {
	vfs.FS
	before func()
}

func (l *linkFS) Link(from, to string) error {
	l.before()
	return l.FS.Link(from, to)
}

func TestFlushDuringCheckpoint(t *testing.T) {
	d, o := fresh()
	hook := &linkFS{FS: o.Pebble.FS}
	o.Pebble.FS = hook
	db := open(t, "db", o)
	add(t, db, "a=1")
	hook.before = sync.OnceFunc(func() {
		add(t, db, "a=2")
		flush(t, db)
	})
	last, err := db.Checkpoint("backups/copy")
	require.NoError(t, err)
	require.EqualValues(t, 2, last)
	require.Empty(t, db.Log().Holds())
	require.Equal(t, "a=12", dump(t, open(t, "backups/copy", on(d.State().Oldest().Disk()))))
}
