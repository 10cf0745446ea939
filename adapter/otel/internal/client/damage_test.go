package client

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/otel/internal/store"
	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestDamageCostsOnlyItsItems(t *testing.T) {
	const sent, n = 50, 150
	sound := waltest.New(512)
	c, err := Open("store", store.Options{FS: sound.FS(), SegmentSize: 48 << 10}, nil) // each second item follows a snapshot
	require.NoError(t, err)
	e := &exporter{Client: c}
	e.tick()
	for id := range n {
		require.NoError(t, e.put(id))
	}
	e.send(sent)
	e.take()
	require.NoError(t, e.Close())

	for _, path := range segmentPaths(t, sound) {
		data, err := sound.ReadFile(path)
		require.NoError(t, err)
		try := func(name string, damaged []byte) {
			t.Run(path+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					d := afterPowerLoss(sound)
					replaceFile(t, d, path, damaged)
					checkDamage(t, d, ids(sent, n))
				})
			})
		}
		overwrite := func(off, size int) {
			damaged := slices.Clone(data)
			copy(damaged[off:], bytes.Repeat([]byte{0xa5}, size))
			try(fmt.Sprint(size, " bytes at ", off), damaged)
		}
		try("missing", nil)
		try("empty", []byte{})
		try("short", data[:len(data)/2])
		overwrite(bytes.LastIndex(data, []byte("otel/")), 1)
		for _, id := range []int{100, 101} {
			if at := bytes.Index(data, payload(id)); at >= 0 {
				overwrite(at-48, 1) // the header of its group
			}
		}
		for size, step := range map[int]int{1: 24, 512: 512, 4096: 4096} {
			for off := 0; off < len(bytes.TrimRight(data, "\x00")); off += max(step, scale.Pick(t, 32768, 4096, 200, 0)) {
				overwrite(off, size)
			}
		}
	}
}

// checkDamage expects each unsent item that a plain log can read, a count for the others, and a queue that goes on.
func checkDamage(t *testing.T, d *waltest.Disk, unsent []int) {
	const fresh = 1000
	readable, endUnknown := readableItems(t, afterPowerLoss(d))
	want := slices.DeleteFunc(slices.Clone(unsent), func(id int) bool { return !slices.Contains(readable, id) })

	e := start(t, d, 0)
	e.tick()
	require.NoError(t, e.put(fresh))
	got := slices.DeleteFunc(e.drain(), func(id int) bool { return id < unsent[0] }) // damage can undo deletions
	require.Equal(t, append(want, fresh), got, "the readable items")
	lost := len(unsent) - len(want)
	if endUnknown {
		lost = 1
	}
	require.GreaterOrEqual(t, int(e.counters.Damaged.Load()), lost, "the count")
	require.Less(t, e.counters.Size.Load(), int64(100), "the size")
	require.NoError(t, e.Close())
	require.LessOrEqual(t, len(segmentPaths(t, d)), 3, "the files")
	e = start(t, d, 0)
	require.Empty(t, e.drain(), "the next start")
	require.Zero(t, e.counters.Damaged.Load(), "the next count")
}

func readableItems(t *testing.T, d *waltest.Disk) (ids []int, endUnknown bool) {
	o := wal.Options{FS: d.FS(), PassDamage: true}
	owner.Grant(&o, owner.Otel)
	log, err := wal.Open("store", &o)
	require.NoError(t, err)
	defer log.Close()
	for lsn := log.FirstLSN(); lsn <= log.LastLSN(); lsn++ {
		data, _ := log.Read(lsn, nil)
		if head := len(data) - len(payload(0)); head > 0 {
			ids = append(ids, idOf(data[head:]))
		}
	}
	return ids, log.Recovery().EndUnknown
}

// afterAFullDisk returns a disk whose stored index begins before the log, and the items in that log. A full disk drops
// segments without a record of the deletions.
func afterAFullDisk(t *testing.T) (d *waltest.Disk, stored []int) {
	sound := backlog(t, 100)
	e := start(t, sound, 0)
	e.tick()
	require.NoError(t, e.Close())
	sound.SetLimit(1)
	e = start(t, sound, 0)
	e.send(40)
	e.tick()

	d = afterPowerLoss(sound)
	d.SetLimit(1 << 30)
	stored, _ = readableItems(t, afterPowerLoss(d))
	require.Greater(t, stored[0], 3)
	return d, stored
}

func TestDamageAtTheFrontOfAFullDiskIsCounted(t *testing.T) {
	d, stored := afterAFullDisk(t)
	for _, path := range segmentPaths(t, d) {
		data, err := d.ReadFile(path)
		require.NoError(t, err)
		if at := bytes.Index(data, payload(stored[0])); at >= 0 {
			clear(data[at-40 : at+1]) // with the record before it
			replaceFile(t, d, path, data)
		}
	}
	e := start(t, d, 0)
	require.ElementsMatch(t, stored[1:], e.drain())
	require.Positive(t, e.counters.Damaged.Load())
}

func TestRecordOfAnotherProgramCostsNoItem(t *testing.T) {
	d := backlog(t, 5)
	o := wal.Options{FS: d.FS()}
	_, err := wal.Open("store", &o)
	require.ErrorIs(t, err, wal.ErrOwned)

	owner.Grant(&o, owner.Tool)
	log, err := wal.Open("store", &o)
	require.NoError(t, err)
	_, err = log.Append([]byte("hello"))
	require.NoError(t, err)
	require.NoError(t, log.Close())
	checkDamage(t, d, ids(0, 5))
}

func segmentPaths(t *testing.T, d *waltest.Disk) (paths []string) {
	entries, err := d.ReadDir("store")
	require.NoError(t, err)
	for _, entry := range entries {
		if strings.HasSuffix(entry.Name(), ".seg") {
			paths = append(paths, "store/"+entry.Name())
		}
	}
	return paths
}

// replaceFile removes the file if data is nil.
func replaceFile(t *testing.T, d *waltest.Disk, path string, data []byte) {
	require.NoError(t, d.Remove(path))
	if data != nil {
		f, err := d.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
		require.NoError(t, err)
		_, err = f.WriteAt(data, 0)
		require.NoError(t, err)
		require.NoError(t, f.Sync())
		require.NoError(t, f.Close())
	}
	require.NoError(t, d.SyncDir("store"))
}
