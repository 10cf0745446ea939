package client

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/otel/internal/store"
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
