package client

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/otel/internal/store"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// startWithKeys starts an exporter with a key for each letter.
func startWithKeys(t *testing.T, d *waltest.Disk, letters string) (*exporter, error) {
	var keys []wal.Key
	for _, letter := range []byte(letters) {
		keys = append(keys, wal.Key{letter})
	}
	codec, err := wal.NewCodec(wal.CodecOptions{Keys: func() ([]wal.Key, error) { return keys, nil }})
	require.NoError(t, err)
	e, err := startWith(store.Options{FS: d.FS(), SegmentSize: 16 << 10, Codec: codec})
	if err == nil {
		t.Cleanup(func() { _ = e.Close() })
		e.tick()
		e.requeue()
	}
	return e, err
}

// runWithKeys is one run of a collector.
func runWithKeys(t *testing.T, d *waltest.Disk, letters string, work func(*exporter)) {
	t.Helper()
	e, err := startWithKeys(t, d, letters)
	require.NoError(t, err)
	work(e)
	require.NoError(t, e.Close())
}

func putAll(t *testing.T, from, to int) func(*exporter) {
	return func(e *exporter) {
		for id := from; id < to; id++ {
			require.NoError(t, e.put(id))
		}
	}
}

// threeKeys returns a backlog of 40 items with the key a, then n with b, and 40 with c.
func threeKeys(t *testing.T, n int) *waltest.Disk {
	d := waltest.New(512)
	runWithKeys(t, d, "a", putAll(t, 0, 40))
	runWithKeys(t, d, "ab", putAll(t, 40, 40+n))
	runWithKeys(t, d, "abc", putAll(t, 40+n, 80+n))
	return d
}

func TestMissingKeyStopsNoOtherItem(t *testing.T) {
	for _, n := range []int{1, 2 * maxUnlisted} {
		synctest.Test(t, func(t *testing.T) {
			d := threeKeys(t, n)
			runWithKeys(t, d, "ac", func(e *exporter) {
				putAll(t, 1000, 1300)(e)
				require.Equal(t, slices.Concat(ids(0, 40), ids(40+n, 80+n), ids(1000, 1300)), e.drain(), "the other items")
			})
			for id := 2000; id < 2003; id++ {
				runWithKeys(t, d, "ac", func(e *exporter) {
					require.Zero(t, e.queued(), "the keys to walk after a restart")
					require.NoError(t, e.put(id))
					require.Equal(t, []int{id}, e.drain())
					require.Len(t, e.counters.Unreadable(), 1, "the items that wait")
					require.ErrorContains(t, e.problems()[0], "add the missing key")
					require.EqualValues(t, n, e.counters.Unreadable()[0].Values)
				})
			}
			for sent := 0; sent < n; sent += 30 { // with the key, and a destination that takes little in each run
				runWithKeys(t, d, "abc", func(e *exporter) {
					require.Equal(t, n-sent, e.queued(), "the keys to walk with the key")
					require.Equal(t, ids(40+sent, 40+min(sent+30, n)), e.send(30))
					require.Empty(t, e.problems())
				})
			}
			require.LessOrEqual(t, len(segmentPaths(t, d)), 3, "the files")
		})
	}
}

func TestMissingKeyOfTheOldestOrNewestDataIsRefused(t *testing.T) {
	for _, letters := range []string{"bc", "ab"} {
		_, err := startWithKeys(t, threeKeys(t, 1), letters)
		require.ErrorIs(t, err, wal.ErrKey, letters)
	}
}

func TestStraysSurviveAKillAndAnItemInFlight(t *testing.T) {
	const n = 2 * maxUnlisted
	d := threeKeys(t, n)
	runWithKeys(t, d, "ac", func(e *exporter) { e.drain() })
	runWithKeys(t, d, "abc", func(e *exporter) {
		var sent []int
		for id := 1000; id < 1008; id++ {
			e.take()
			sent = append(sent, e.send(25)...)
			require.NoError(t, e.put(id))
			runWithKeys(t, afterPowerLoss(d), "abc", func(after *exporter) {
				queued := after.queued()
				rest := after.drain()
				require.ElementsMatch(t, append(ids(40, 40+n), ids(1000, id+1)...), append(rest, sent...), "the strays")
				require.Len(t, rest, queued)
			})
		}
	})
}

// spoilPage makes each read of a page fail, until Heal.
func spoilPage(d *waltest.Disk, path string, off int64) {
	d.Fail(waltest.Fault{Sticky: true, Match: func(c waltest.Call) bool {
		return c.Op == waltest.Read && c.Name == path && c.Off < off+4096 && off < c.Off+c.Size
	}})
}

// With segments of 48 KiB, each second item follows a snapshot. With 8 MiB, each start replays the whole log.
func TestBadSectorStopsNoOtherItem(t *testing.T) {
	const sent, n = 20, 100
	for _, segmentSize := range []int64{48 << 10, 8 << 20} {
		sound := waltest.New(512)
		for _, work := range []func(*exporter){putAll(t, 0, n/2), func(e *exporter) {
			e.send(sent)
			e.take()
			e.take()
			e.take()
			putAll(t, n/2, n)(e)
		}} {
			e, err := startWith(store.Options{FS: sound.FS(), SegmentSize: segmentSize})
			require.NoError(t, err)
			e.tick()
			work(e)
			require.NoError(t, e.Close())
		}
		for _, path := range segmentPaths(t, sound) {
			data, err := sound.ReadFile(path)
			require.NoError(t, err)
			for off := 0; off < len(bytes.TrimRight(data, "\x00")); off += scale.Pick(t, 20480, 4096, 4096, 4096) {
				t.Run(fmt.Sprint(segmentSize, "/", path, "/", off), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						d := afterPowerLoss(sound)
						spoilPage(d, path, int64(off))
						near := data[max(off-1200, 0):min(off+4096+1200, len(data))]
						checkBadSector(t, d, ids(sent, n), path, func(id int) bool { return bytes.Contains(near, payload(id)) })
					})
				})
			}
		}
	}
}

func TestBadSectorAtTheFrontOfAFullDiskGivesUpNoItem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, stored := afterAFullDisk(t)
		path, _ := placeOf(t, d, payload(stored[0]))
		spoilPage(d, path, 0)
		checkBadSector(t, d, stored, path, func(id int) bool { return slices.Contains(stored[:4], id) })
	})
}

func set(key string, value []byte) store.Op { return store.Op{Verb: store.Set, Key: key, Value: value} }

// runOps is one run of a receiver, with a batch for each op. It returns their values.
func runOps(t *testing.T, d *waltest.Disk, batches ...store.Op) (values [][]byte) {
	c, err := Open("store", store.Options{FS: d.FS(), SegmentSize: 1 << 20, SyncAll: true}, func(error) {})
	require.NoError(t, err)
	defer c.Close()
	for _, op := range batches {
		ops := []store.Op{op}
		require.NoError(t, c.Batch(ops))
		values = append(values, ops[0].Value)
	}
	return values
}

func TestBadSectorGivesUpNoNamedValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := waltest.New(512)
		padding := set("padding", make([]byte, 4000))
		runOps(t, d, set("kept", payload(0)), padding, set("kept", payload(1)), set("deleted", payload(2)), padding, padding)
		path, off := placeOf(t, d, payload(1))
		spoilPage(d, path, off/4096*4096)

		require.Equal(t, [][]byte{payload(0), nil}, runOps(t, d, store.Op{Key: "kept"}, store.Op{Key: "deleted"}))
		runOps(t, d, store.Op{Verb: store.Delete, Key: "deleted"})
		runOps(t, d, slices.Repeat([]store.Op{set("padding", make([]byte, 1<<19))}, 8)...)
		d.Heal()
		require.Equal(t, [][]byte{payload(1), nil}, runOps(t, d, store.Op{Key: "kept"}, store.Op{Key: "deleted"}), "once the disk reads again")
	})
}

// A copy of the older value would come after the hidden one, and replace it for good.
func TestBadSectorRevivesNoOlderValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := waltest.New(512)
		padding := set("padding", make([]byte, 4000))
		s, err := store.Open("store", store.Options{FS: d.FS(), SegmentSize: 1 << 20, SyncAll: true})
		require.NoError(t, err)
		garbage := slices.Repeat([]store.Op{set("padding", make([]byte, 1<<19))}, 6)
		newest := []store.Op{set("not worth a copy", make([]byte, 1<<20)), padding, padding, set("kept", payload(1)), padding, padding}
		for _, op := range slices.Concat([]store.Op{set("kept", payload(0))}, garbage, newest) {
			require.NoError(t, s.Batch([]store.Op{op}))
		}
		require.NoError(t, s.Close()) // as after a kill, it has freed nothing
		path, off := placeOf(t, d, payload(1))
		spoilPage(d, path, off/4096*4096)
		runOps(t, d)
		d.Heal()
		require.Equal(t, [][]byte{payload(1)}, runOps(t, d, store.Op{Key: "kept"}), "once the disk reads again")
	})
}

func placeOf(t *testing.T, d *waltest.Disk, value []byte) (path string, off int64) {
	for _, path := range segmentPaths(t, d) {
		data, err := d.ReadFile(path)
		require.NoError(t, err)
		if at := bytes.Index(data, value); at >= 0 {
			return path, int64(at)
		}
	}
	panic("no segment has the value")
}

// checkBadSector expects each unsent item that the sector does not touch, and the others once the disk reads again.
func checkBadSector(t *testing.T, d *waltest.Disk, unsent []int, path string, touched func(id int) bool) {
	const fresh = 1000
	e, err := startExporter(d, 0)
	if err != nil {
		require.ErrorContains(t, err, "walctl repair store")
		require.True(t, touched(unsent[len(unsent)-1]), "a refusal, although the sector is not at the end: %v", err)
		return
	}
	e.tick()
	e.requeue()
	putAll(t, fresh, fresh+50)(e)
	got := e.drain()
	require.NoError(t, e.Close())
	require.Subset(t, got, append(slices.DeleteFunc(slices.Clone(unsent), touched), ids(fresh, fresh+50)...), "the other items")
	waiting := slices.DeleteFunc(slices.Clone(unsent), func(id int) bool { return slices.Contains(got, id) })

	for id := 2 * fresh; id < 2*fresh+2; id++ {
		e = start(t, d, 0)
		e.tick()
		require.Zero(t, e.queued(), "the keys to walk after a restart")
		require.NoError(t, e.put(id))
		require.Equal(t, []int{id}, e.drain())
		if len(waiting) > 0 || len(segmentPaths(t, d)) > 4 {
			require.ErrorContains(t, e.problems()[0], "walctl repair store")
			require.Equal(t, path, e.counters.Unreadable()[0].File)
		}
		require.Zero(t, e.counters.Damaged.Load())
		require.NoError(t, e.Close())
	}

	d.Heal()
	e = start(t, d, 0)
	require.ElementsMatch(t, waiting, e.drain(), "the items of the sector")
	require.NoError(t, e.Close())
	require.Empty(t, e.problems())
	require.LessOrEqual(t, len(segmentPaths(t, d)), 3, "the files")
}
