package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/waltest"
)

var (
	ctx    = context.Background()
	noSync = WriteOptions{NoSync: true}
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // the journal warns of each simulated failure
	m.Run()
}

func openOn(d *waltest.Disk) (*DB, error) { return Open(d, "db") }

func put(db *DB, n int, o WriteOptions) error {
	return db.Put(ctx, strconv.Itoa(n), fmt.Sprint("value ", n), o)
}

// check wants all acknowledged writes, and no wrong value.
func check(db *DB, h waltest.History) error {
	for i, n := range slices.Concat(h.Acked, h.Unsure) {
		value, err := db.Get(strconv.Itoa(n))
		if errors.Is(err, ErrNoKey) && i >= len(h.Acked) {
			continue
		}
		if err != nil || value != fmt.Sprint("value ", n) {
			return fmt.Errorf("write %d has the value %q: %v", n, value, err)
		}
	}
	return nil
}

// work takes a step for each letter: u is an unsynced write, s a synced one, and f a flush.
// The last two acknowledge all writes so far.
func work(steps string) func(*DB, *waltest.Writes) error {
	return func(db *DB, w *waltest.Writes) error {
		var begun []int
		for _, step := range steps {
			var err error
			if step == 'f' {
				err = db.Flush()
			} else {
				n := w.Begin()
				begun = append(begun, n)
				err = put(db, n, WriteOptions{NoSync: step == 'u'})
			}
			if err != nil {
				return err
			}
			if step != 'u' {
				for _, n := range begun {
					w.Ack(n)
				}
				begun = nil
			}
		}
		return nil
	}
}

func TestDurableWritesSurviveCrashesAndErrors(t *testing.T) {
	waltest.Run(t, waltest.Test[*DB]{
		Open: openOn, Work: work("susuufusufu"), Check: check,
		FailCalls: true, FillDisk: true, Kill: true, Resume: true,
		Sample: 4, // remove this to try every call
	})
}

func TestCrashTestFindsAnUnsyncedWriteThatCountsAsDurable(t *testing.T) {
	report, err := waltest.Explore(waltest.Test[*DB]{
		Open: openOn, Check: check, Images: 1,
		Work: func(db *DB, w *waltest.Writes) error {
			return w.Do(func(n int) error { return put(db, n, noSync) })
		},
	})
	require.NoError(t, err)
	require.Contains(t, report.String(), `write 0 has the value "": no such key`)
}

// after runs the work, then the crash, and returns the database of the next process. In a bubble of synctest no timer fires
// meanwhile, so the journal writes and syncs only what the work waits for.
func after(t *testing.T, d *waltest.Disk, work func(*DB), crash func(*waltest.Disk) *waltest.Disk) (*DB, *waltest.Disk) {
	db, err := openOn(d)
	require.NoError(t, err)
	work(db)
	next := crash(d)
	_ = db.Close() // ends the goroutines of the old process
	db, err = openOn(next)
	require.NoError(t, err)
	return db, next
}

func powerLoss(d *waltest.Disk) *waltest.Disk { return d.State().Oldest().Disk() }

func TestUnsyncedWriteSurvivesAKilledProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, _ := after(t, waltest.New(512), func(db *DB) {
			require.NoError(t, put(db, 0, noSync))
			require.NoError(t, put(db, 1, noSync))
		}, (*waltest.Disk).Kill)
		defer db.Close()
		require.NoError(t, check(db, waltest.History{Acked: []int{0, 1}}))
	})
}

func TestJournalGoesOnAfterATableThatIsAheadOfIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, d := after(t, waltest.New(512), func(db *DB) {
			require.NoError(t, put(db, 0, noSync))
			require.NoError(t, put(db, 1, noSync))
			frozen, last := db.freeze() // the first half of Flush
			require.NoError(t, writeTable(db.fs, db.dir, last, frozen))
		}, powerLoss)
		require.NoError(t, db.Close())
		db, _ = after(t, d, func(db *DB) { require.NoError(t, put(db, 2, WriteOptions{})) }, powerLoss)
		defer db.Close()
		require.NoError(t, check(db, waltest.History{Acked: []int{0, 1, 2}}))
	})
}

func TestFlushAfterAFailedOneSavesAllWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := waltest.New(512)
		db, _ := after(t, d, func(db *DB) {
			require.NoError(t, put(db, 0, noSync))
			d.Fail(waltest.Fault{Match: func(c waltest.Call) bool { return strings.Contains(c.Name, tableExt) && c.Op == waltest.Write }})
			require.Error(t, db.Flush())
			require.NoError(t, put(db, 1, noSync))
			require.NoError(t, check(db, waltest.History{Acked: []int{0, 1}}))
			require.NoError(t, db.Flush())
		}, powerLoss)
		defer db.Close()
		require.NoError(t, check(db, waltest.History{Acked: []int{0, 1}}))
	})
}

func TestReadsAndWritesGoOnDuringFlushes(t *testing.T) {
	db, err := openOn(waltest.New(512))
	require.NoError(t, err)
	var all sync.WaitGroup
	for writer := range 3 {
		all.Go(func() {
			for n := 100 * writer; n < 100*writer+50; n++ {
				assert.NoError(t, put(db, n, WriteOptions{NoSync: n%2 == 0}))
				if n%10 == 0 {
					assert.NoError(t, db.Flush())
				}
				assert.NoError(t, check(db, waltest.History{Acked: []int{100 * writer, n}}))
			}
		})
	}
	all.Wait()
	require.NoError(t, db.Close())
}

func TestEachRunGoesOnFromTheLast(t *testing.T) {
	var out strings.Builder
	dir := t.TempDir()
	require.NoError(t, run(ctx, dir, &out))
	require.NoError(t, run(ctx, dir, &out))
	require.Equal(t, "run 1: tables: 0, keys from the journal: 0\nrun 2: tables: 1, keys from the journal: 1\n", out.String())
}
