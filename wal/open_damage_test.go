package wal

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

func TestDamageNamesPathOffsetAndLSN(t *testing.T) {
	l := open(t, Options{SegmentSize: small}).fillSegments(4)
	last := l.LastLSN()
	at := l.Segments()[3]
	l.close()
	sound := content(t, l.fs, at.Path)
	rot(t, l.fs, at.Path, l.want[at.First+1])
	_, err := Open("log", &l.opts)
	e := damageOf(t, err)
	require.Equal(t, at.Path, e.Path)
	require.Equal(t, at.First+1, e.LSN)
	require.Greater(t, e.Offset, int64(4096))
	require.True(t, e.ValidBeyond)
	require.NotEqual(t, e.Stored, e.Computed)
	change(t, l.fs, at.Path, 0, string(sound))
	l.openAgain().is(1, last)
}

// flip flips one bit of a file, and returns a copy of the file system with that file.
func flip(t testing.TB, mem *memfs.Mem, path string, bit int64) *memfs.Mem {
	t.Helper()
	mem = mem.Clone()
	change(t, mem, path, bit/8, string([]byte{content(t, mem, path)[bit/8] ^ 1<<(bit%8)}))
	return mem
}

// TestOpenKeepsTheLastRecordAfterAFlippedBit, wherever in its group the bit is. The first group of a
// segment has the opening too.
func TestOpenKeepsTheLastRecordAfterAFlippedBit(t *testing.T) {
	for _, before := range []int{0, 3} {
		bubble(t, Options{SegmentSize: MinSegmentSize}, func(t *testing.T, l *testLog) {
			from := int64(segment.HeaderSize)
			if before > 0 {
				from = l.fill(before).Segments()[0].Size
			}
			to, last := l.fill(1).Segments()[0].Size, l.LastLSN()
			l.settle()
			for bit := 8 * from; bit < 8*to; bit += 13 {
				k := l.on(flip(t, l.memory(), segment1, bit))
				require.Equal(t, last, k.LastLSN(), "bit %d is flipped back", bit)
				require.Equal(t, []recovery.Place{{Path: k.Segments()[0].Path, Off: bit / 8}}, k.Recovery().Flipped)
				require.Equal(t, recovery.TailClean, k.Recovery().Tail)
				k.reopen().is(1, last).close()
			}
		})
	}
}

func TestSearchForAFlippedBitIsBounded(t *testing.T) {
	for size, want := range map[int]LSN{16 << 10: 2, 16<<10 + 1: 1} {
		bubble(t, Options{}, func(t *testing.T, l *testLog) {
			end := l.fill(1).append(strings.Repeat("x", size)).Segments()[0].Size
			l.settle()
			k := l.on(flip(t, l.memory(), segment1, 8*(end-int64(size)+100)))
			require.Equal(t, want, k.LastLSN(), "a record of %d bytes", size)
		})
	}
}

func TestOnlyAWriterThatCanOpenTheLogFlipsABitBack(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(3).moreSegments(2)
		last := l.fill(1).Segments()[2]
		l.settle()
		flipped := func() *memfs.Mem { return flip(t, l.memory(), last.Path, 8*(last.Size-9)) }

		refused(t, flipped(), Options{Recovery: Paranoid}, ErrCorrupt)
		require.Equal(t, LSN(5), l.viewOn(flipped()).LastLSN())
		mem := flipped()
		require.NoError(t, mem.Remove(segment2))
		before := filesOf(t, mem, "log")
		refused(t, mem, Options{}, ErrCorrupt)
		require.Equal(t, before, filesOf(t, mem, "log"), "a log with other damage stays as it is")

		var logged lines
		l.opts.ExpectLSN, l.opts.Logger = 6, logged.logger()
		l.on(flipped()).is(1, 6).close()
		require.Len(t, logged.with("WARN", "flipped bit"), 1)
	})
}

// TestLossOfTheSegmentOfAShortRunIsReported: the process dies right after its first acknowledgement.
func TestLossOfTheSegmentOfAShortRunIsReported(t *testing.T) {
	for name, begin := range map[string]func(l *testLog){
		"Open":         func(l *testLog) { l.reopen().fill(1) },
		"a truncation": func(l *testLog) { pass(time.Second); l.batch(1, func(b *Batch) { b.TruncateBack(5) }) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, Options{}, func(t *testing.T, l *testLog) {
				begin(l.fill(10))
				l.settle()
				left := l.memory().Clone()
				require.NoError(t, left.Remove(l.Segments()[1].Path))
				refused(t, left, Options{}, ErrCorrupt, "the file is missing")
			})
		})
	}
}

// TestLostFileOfAShortRunIsNoticed: FRONT names the first segment of a run durably 100 ms after its
// first append. If the power fails before that, the next run must do it, even if it appends nothing.
func TestLostFileOfAShortRunIsNoticed(t *testing.T) {
	const front = "log/" + segment.FrontName
	var durableFront string // as it was before the first append
	powerLoss := func(l *testLog) *testLog {
		left := l.memory().Clone()
		change(l.t, left, front, 0, durableFront)
		return l.on(left)
	}
	for _, c := range []struct {
		name string
		left func(l *testLog) *memfs.Mem // what the run, and perhaps the next one, leave
	}{
		{"idle", func(l *testLog) *memfs.Mem { pass(time.Second); return l.memory().Clone() }},
		{"killed, then idle", func(l *testLog) *memfs.Mem { l = l.killed(); pass(time.Second); return l.memory().Clone() }},
		{"killed, then closed", func(l *testLog) *memfs.Mem { l = l.killed(); l.close(); return l.memory() }},
		{"power loss, then idle", func(l *testLog) *memfs.Mem { l = powerLoss(l); pass(time.Second); return l.memory().Clone() }},
		{"power loss, then closed", func(l *testLog) *memfs.Mem { l = powerLoss(l); l.close(); return l.memory() }},
		{"disk full", func(l *testLog) *memfs.Mem { l.full(); l.close(); return l.memory() }},
	} {
		for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
			t.Run(c.name, func(t *testing.T) {
				bubble(t, Options{Sync: policy}, func(t *testing.T, l *testLog) {
					durableFront = string(content(t, l.memory(), front))
					l.fill(3)
					require.NoError(t, l.Sync()) // it writes a mark, so the next Open has nothing to repair
					left := c.left(l)
					left.SetLimit(0)
					require.NoError(t, left.Remove(segment1))
					refused(t, left, Options{}, ErrCorrupt, segment1)
				})
			})
		}
	}
}

// TestLossOfTheSegmentThatARecoveryBeganIsNoticed, though nothing was appended to it.
func TestLossOfTheSegmentThatARecoveryBeganIsNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, Options{}).fill(3)
		l.dies(l.memory())
		l.tearTail()
		l.openAgain()
		pass(time.Second)
		l.dies(l.memory())
		require.NoError(t, l.fs.Remove(segment2))
		refused(t, l.memory(), Options{}, ErrCorrupt, segment2)
	})
}

func TestFileShorterThanItsPinIsDamageOnlyWhereItWasDurable(t *testing.T) {
	for short, want := range map[int64]error{0: nil, 1: ErrCorrupt} {
		r := newRawLog(t)
		w := r.segment(segment.Pin{})
		require.NoError(t, w.Sync())
		durable := w.Off()
		require.NoError(t, w.Write(draft("ran ahead")))
		r.segment(w.End())
		require.NoError(t, w.File().Truncate(durable-short))
		l, err := Open("log", &Options{FS: r.fs})
		require.ErrorIs(t, err, want)
		if err == nil {
			require.Equal(t, LSN(1), l.LastLSN())
			require.NoError(t, l.Close())
		}
	}
}
