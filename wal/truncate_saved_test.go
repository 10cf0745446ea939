package wal

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

// syncedBytes returns a disk that counts the written bytes that a sync has covered.
func syncedBytes() (FS, *atomic.Int64) {
	var mu sync.Mutex
	var synced atomic.Int64
	dirty := map[string]int64{}
	return intercept(memfs.NewMem(), func(c vfs.Call) error {
		mu.Lock()
		defer mu.Unlock()
		switch c.Op {
		case vfs.WriteAt, vfs.Zero:
			dirty[c.Name] += c.Size
		case vfs.Sync:
			synced.Add(dirty[c.Name])
			delete(dirty, c.Name)
		}
		return nil
	}), &synced
}

func TestRecordsThatAreDroppedSoonNeverReachTheDisk(t *testing.T) {
	const size, table, tables = 4 << 10, 256, 16 // a table has 1 MiB
	for name, flush := range map[string]func(l *Log) error{
		"TruncateSaved, while the next table fills": func(l *Log) error { return l.TruncateSaved(l.LastLSN() - table/2) },
		"TruncateSaved of all":                      func(l *Log) error { return l.TruncateSaved(l.LastLSN() + 1) },
		"TruncateFront of all":                      func(l *Log) error { return l.TruncateFront(l.LastLSN() + 1) },
	} {
		synctest.Test(t, func(t *testing.T) {
			disk, synced := syncedBytes()
			l := open(t, Options{FS: disk, Sync: SyncNone, SegmentSize: 2 << 20}).fill(1)
			require.NoError(t, l.Sync()) // a durable record must not make later truncations sync
			data := make([]byte, size)
			for range tables {
				for range table {
					require.NoError(t, second(l.Append(data)))
					synctest.Wait()
				}
				require.NoError(t, flush(l.Log))
				require.GreaterOrEqual(t, l.DurableLSN(), l.FirstLSN()-1)
			}
			l.settle()
			require.Less(t, synced.Load(), int64(size*table*tables/20), name)
			require.LessOrEqual(t, len(l.Segments()), 2, name)
		})
	}
}

// A value log copies its live records to the end, and then drops the old ones.
func TestTruncateFrontMakesTheRecordsThatStayDurable(t *testing.T) {
	l := open(t, Options{FS: memfs.NewCrash(512), Sync: SyncNone, SegmentSize: small}).fillSegments(4)
	first := l.Segments()[2].First + 1
	l.truncateFront(first)
	l.crashed().is(first, l.LastLSN())
}

// The truncation first begins a segment, so that the active one can go unsynced.
func TestPowerLossWhileALargeActiveSegmentIsDropped(t *testing.T) {
	for _, truncate := range []func(*Log, LSN) error{(*Log).TruncateFront, (*Log).TruncateSaved} {
		synctest.Test(t, func(t *testing.T) {
			disk := memfs.NewCrash(4096)
			fsys, moments := moment(disk, on(vfs.Sync, vfs.Remove))
			l := open(t, Options{FS: fsys, Sync: SyncNone, FirstSegmentSize: 1 << 20}).fill(1)
			l.setMeta("stays")
			require.NoError(t, l.Sync())
			l.append(strings.Repeat("x", 600<<10)).settle()
			before, _ := moments.taken()
			require.NoError(t, truncate(l.Log, 3))
			l.settle()
			calls, states := moments.taken()
			require.False(t, slices.ContainsFunc(calls[len(before):], onFile(vfs.Sync, segment1)), "the dropped record was synced")
			for _, state := range states[len(before):] {
				k := l.on(worst(state))
				require.Contains(t, [][2]LSN{{1, 1}, {3, 2}}, [2]LSN{k.FirstLSN(), k.LastLSN()})
				require.Equal(t, "stays", string(k.Meta()))
			}
			l.on(worst(disk.State())).is(3, 2)
		})
	}
}

// Their records stay in the log, and count as durable from then on.
func TestFailedTruncationSyncsTheSegmentsThatItWouldHaveDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := memfs.NewCrash(512)
		faulty := memfs.NewFaulty(disk)
		l := open(t, Options{FS: faulty, Sync: SyncNone, SegmentSize: small}).fillSegments(3)
		l.settle()
		faulty.Set(memfs.Fault{Match: onFile(vfs.Stat, filepath.Join("log", "FRONT")), Err: syscall.EIO})
		require.ErrorIs(t, l.TruncateFront(l.LastLSN()), ErrNotReady)
		require.NoError(t, l.Sync())
		o := Options{FS: worst(disk.State()), ExpectLSN: l.LastLSN()}
		k, err := Open("log", &o)
		require.NoError(t, err, "a power loss has taken records after a Sync")
		require.NoError(t, k.Close())
	})
}

func TestTruncateSavedIsExactIfThatCostsNoSync(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		l := open(t, Options{FS: memfs.NewCrash(512), Sync: policy}).fill(5)
		require.NoError(t, l.Sync())
		l.fill(5)
		require.NoError(t, l.TruncateSaved(4))
		l.is(4, 10)
		require.NoError(t, l.TruncateSaved(8))
		first := map[SyncPolicy]LSN{SyncAlways: 8, SyncInterval: 8, SyncNone: 6}[policy]
		require.Equal(t, first, l.crashed().FirstLSN())
		l.exact(first, 10)
		require.ErrorIs(t, l.TruncateSaved(12), ErrNotFound)
		require.ErrorIs(t, l.view().TruncateSaved(9), ErrReadOnly)
	}
}

func TestTruncateSavedKeepsWhatAHoldNeeds(t *testing.T) {
	l := open(t, Options{Sync: SyncNone, SegmentSize: small}).fillSegments(4)
	second := l.Segments()[1].First
	l.hold("follower", second+1)
	require.NoError(t, l.TruncateSaved(l.LastLSN()))
	l.is(second, l.LastLSN())
}

func TestTruncateSavedSyncsForAnArchive(t *testing.T) {
	l := open(t, Options{Sync: SyncNone, SegmentSize: small}).fillSegments(4)
	l.chain.Holds.Add(chain.NewSegmentHold("archive"))
	require.NoError(t, l.TruncateSaved(l.LastLSN()))
	require.Equal(t, l.LastLSN(), l.DurableLSN())
}

func TestLogThatDropsNothingSyncsItsFullSegments(t *testing.T) {
	bubble(t, Options{Sync: SyncNone, SegmentSize: small}, func(t *testing.T, l *testLog) {
		for l.DurableLSN() == 0 {
			require.LessOrEqual(t, len(l.Segments()), maxAhead/2)
			l.fill(1)
			synctest.Wait()
		}
	})
}

func TestFullSegmentWaitsForItsSyncForHalfAMinute(t *testing.T) {
	bubble(t, Options{Sync: SyncNone, SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fillSegments(2)
		pass(29 * time.Second)
		require.Zero(t, l.DurableLSN())
		pass(2 * time.Second)
		require.Equal(t, l.LastLSN(), l.DurableLSN())
	})
}

// lazyRun is a log under SyncNone whose records and metas say where they belong, and what it has promised.
type lazyRun struct {
	*Log
	mu       sync.Mutex
	promised lazyPromise
}

type lazyPromise struct {
	first   LSN // no crash brings back an earlier record
	saved   LSN // no crash drops this record or a later one at the front
	durable LSN // no crash ends the log before it
}

func lazyRecord(lsn LSN) string { return fmt.Sprint(lsn, strings.Repeat("x", 1500)) }

// lazyMetaEvery is the distance between the records that come with a meta. The meta is the record's LSN.
const lazyMetaEvery = 7

func (r *lazyRun) promise(change func(*lazyPromise)) lazyPromise {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.promised)
	return r.promised
}

// step makes a random call.
func (r *lazyRun) step(random *rand.Rand) (err error) {
	last, choice := r.LastLSN(), random.IntN(40)
	first := max(r.FirstLSN(), last+1-min(last, LSN(random.IntN(8))))
	switch {
	case choice == 0:
		err = r.Sync()
	case choice < 6:
		r.promise(func(p *lazyPromise) { p.saved = max(p.saved, first) })
		truncate := r.TruncateSaved
		if choice == 1 {
			truncate = r.TruncateFront
		}
		err = truncate(first)
	default:
		b := newBatch(lazyRecord(last + 1))
		if (last+1)%lazyMetaEvery == 0 {
			b.SetMeta(strconv.AppendUint(nil, uint64(last+1), 10))
		}
		_, err = r.AppendBatch(b)
	}
	first, durable := r.FirstLSN(), r.DurableLSN()
	r.promise(func(p *lazyPromise) { p.first, p.durable = first, durable })
	return err
}

// check requires that the log on the disk is the log of some moment, and keeps the promise.
func (p lazyPromise) check(t *testing.T, o Options) {
	t.Helper()
	l, err := Open("log", &o)
	require.NoError(t, err)
	require.Empty(t, l.Recovery().Passed, "a power loss is no damage")
	first, last := l.FirstLSN(), l.LastLSN()
	require.True(t, p.first <= first && first <= p.saved && p.durable <= last, "%d to %d, promised %+v", first, last, p)
	require.Equal(t, strings.TrimPrefix(fmt.Sprint(last-last%lazyMetaEvery), "0"), string(l.Meta()))
	for lsn := first; lsn <= last; lsn++ {
		data, err := l.Read(lsn, nil)
		require.NoError(t, err)
		require.Equal(t, lazyRecord(lsn), string(data))
	}
	require.NoError(t, l.Close())
}

// The power fails before each call that changes the disk. In most runs one call has failed before that.
func TestPowerLossInALazyLogKeepsEachPromise(t *testing.T) {
	for seed := range uint64(scale.Pick(t, 6, 12, 60, 60)) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 1))
			o := Options{Sync: SyncNone, SegmentSize: 2 * small, PassDamage: seed%4 >= 2}
			if seed%2 == 1 {
				o.Codec = encrypting(t, 1)
			}
			failAt, failure := 5+random.Int64N(10), []error{nil, syscall.ENOSPC, syscall.EIO}[seed%3]
			disk, r := memfs.NewCrash(512), &lazyRun{promised: lazyPromise{saved: 1}}
			states := map[*memfs.State]lazyPromise{}
			var calls atomic.Int64
			o.FS = intercept(disk, func(c vfs.Call) error {
				if c.Op.Mutates() && !onSegments(vfs.WriteAt)(c) {
					r.promise(func(p *lazyPromise) { states[disk.State()] = *p })
				}
				if c.Op == vfs.WriteAt && strings.HasSuffix(c.Name, "FRONT") && calls.Add(1) == failAt {
					return failure
				}
				return nil
			})
			r.Log = open(t, o).Log
			for range 120 {
				if err := r.step(random); err != nil {
					require.ErrorIs(t, err, failure)
				}
				synctest.Wait()
			}
			_ = r.Close() // it may have failed
			for state, promised := range states {
				o.FS = worst(state)
				promised.check(t, o)
				state.Each(3, seed, func(picks []int) bool {
					o.FS = state.Image(picks)
					promised.check(t, o)
					return true
				})
			}
		})
	}
}
