package wal

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestBatchGetsLSNsInARow(t *testing.T) {
	everywhere(t, Options{}, func(t *testing.T, l *testLog) {
		require.Equal(t, LSN(1), l.batch(3, nil))
		require.Equal(t, LSN(4), l.batch(1, nil))
		p, err := l.AppendBatchAsync(newBatch("a", "b"))
		require.NoError(t, err)
		require.Equal(t, [2]LSN{5, 6}, [2]LSN{p.First, p.Last})
		require.NoError(t, p.Wait(ctx))
		l.want[5], l.want[6] = "a", "b"
		l.exact(1, 6)
	})
}

func TestBatchCopies(t *testing.T) {
	l := open(t, Options{})
	data, meta := []byte("data"), []byte("meta")
	var b Batch
	b.Add(data)
	b.SetMeta(meta)
	copy(data, "XXXX")
	copy(meta, "XXXX")
	require.NoError(t, second(l.AppendBatch(&b)))
	b.Reset()
	b.Add([]byte("other"))
	b.SetMeta([]byte("XX"))
	require.Equal(t, "data", string(l.read(1)))
	require.Equal(t, "meta", string(l.Meta()))
}

func TestBatchExtend(t *testing.T) {
	l := open(t, Options{})
	var b Batch
	room := b.Extend(5)
	require.Equal(t, make([]byte, 5), room)
	copy(room, "first")
	b.Add([]byte("second"))
	copy(b.Extend(3), "3rd")
	b.Extend(0)
	copy(b.Extend(4), "last")
	require.Equal(t, 5, b.Len())
	require.Equal(t, 5+6+3+0+4, b.Size())
	for range 2 { // reusable, and Extend's record may be filled until it is appended
		require.NoError(t, second(l.AppendBatch(&b)))
	}
	for n, s := range []string{"first", "second", "3rd", "", "last", "first", "second", "3rd", "", "last"} {
		l.want[LSN(n+1)] = s
	}
	l.exact(1, 10)
	b.Reset()
	require.Zero(t, b.Len()+b.Size())
	require.Equal(t, make([]byte, 5), b.Extend(5), "zero, also in memory that was used")
}

func TestSetFirst(t *testing.T) {
	l := open(t, Options{FirstLSN: 10}).fill(3)
	var b Batch
	b.Add([]byte("x"))
	b.SetMeta([]byte("m"))
	for _, wrong := range []LSN{1, 12, 14} {
		b.SetFirst(wrong)
		failsWith(t, second(l.AppendBatch(&b)), ErrConflict, "13")
		require.ErrorIs(t, second(l.AppendBatchAsync(&b)), ErrConflict)
	}
	l.is(10, 12)
	require.Nil(t, l.Meta())
	b.SetFirst(13)
	require.NoError(t, second(l.AppendBatch(&b)))
	require.ErrorIs(t, second(l.AppendBatch(&b)), ErrConflict, "once more")
	l.want[13] = "x"
	l.exact(10, 13)
	require.Equal(t, "m", string(l.Meta()))
}

func TestSetFirstCountsWhatIsOrderedAndNotWritten(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.async("a")
		b := newBatch("b")
		b.SetFirst(1)
		require.ErrorIs(t, second(l.AppendBatch(b)), ErrConflict)
		b.SetFirst(2)
		require.NoError(t, second(l.AppendBatch(b)))
		l.want[2] = "b"
		l.is(1, 2)
	})
}

func TestBatchTruncatesThenComparesThenAppends(t *testing.T) {
	l := open(t, Options{}).fill(10)
	l.life++
	b := newBatch("new 6", "new 7")
	b.SetMeta([]byte("term 2"))
	b.SetFirst(11) // where it would be without the truncation
	b.TruncateBack(5)
	require.ErrorIs(t, second(l.AppendBatch(b)), ErrConflict)
	l.is(1, 10)
	b.SetFirst(6)
	require.NoError(t, second(l.AppendBatch(b)))
	l.want[6], l.want[7] = "new 6", "new 7"
	l.exact(1, 7)
	require.Equal(t, "term 2", string(l.Meta()))
	b.TruncateBack(99) // above the last: nothing to drop
	b.SetFirst(8)
	require.NoError(t, second(l.AppendBatch(b)))
	b.SetFirst(0)
	b.TruncateBack(0)
	l.truncateFront(3)
	require.ErrorIs(t, second(l.AppendBatch(b)), ErrTruncated)
	l.want[8], l.want[9] = "new 6", "new 7"
	l.exact(3, 9)
}

func TestBatchThatTruncatesIsAtomicUnderACrash(t *testing.T) {
	states := 0
	for try := 0; try < 50 && states <= 10; try++ { // a sync beside the batch may leave only one
		states = crashAfterABatchThatTruncates(t)
	}
	require.Greater(t, states, 10)
}

// crashAfterABatchThatTruncates opens the log in each state that a crash may leave.
func crashAfterABatchThatTruncates(t *testing.T) (states int) {
	disk := memfs.NewCrash(512)
	l := open(t, Options{FS: disk, SegmentSize: small, Sync: SyncNone}).fill(10)
	require.NoError(t, l.Sync())
	before := maps.Clone(l.want)
	l.life++
	l.batch(30, func(b *Batch) { b.TruncateBack(5); b.SetMeta([]byte("m")) })
	state := disk.State()
	state.Each(300, 1, func(picks []int) bool {
		states++
		k := l.on(state.Image(picks))
		if k.LastLSN() == 35 {
			require.Equal(t, "m", string(k.Meta()))
		} else {
			require.Equal(t, LSN(10), k.LastLSN())
			require.Nil(t, k.Meta())
			k.want = before
		}
		k.holds(1, k.LastLSN())
		k.close()
		return true
	})
	return states
}

func TestEmptyBatchIsABarrier(t *testing.T) {
	bubble(t, Options{FS: slow(memfs.NewMem(), on(vfs.Sync), time.Second)}, func(t *testing.T, l *testLog) {
		a := l.async("a")
		p, err := l.AppendBatchAsync(new(Batch))
		require.NoError(t, err)
		require.Equal(t, [2]LSN{2, 1}, [2]LSN{p.First, p.Last}, "it has no records")
		require.NoError(t, p.Wait(ctx))
		require.Equal(t, a.First, l.DurableLSN())
		first, err := l.AppendBatch(new(Batch))
		require.NoError(t, err)
		require.Equal(t, LSN(2), first)
		l.is(1, 1)
	})
}

func TestMetaAloneUsesNoLSN(t *testing.T) {
	l := open(t, Options{}).fill(2)
	var b Batch
	b.SetMeta([]byte("vote"))
	p, err := l.AppendBatchAsync(&b)
	require.NoError(t, err)
	require.Equal(t, [2]LSN{3, 2}, [2]LSN{p.First, p.Last})
	require.NoError(t, p.Wait(ctx))
	require.Equal(t, "vote", string(l.Meta()))
	l.fill(1).exact(1, 3)
	require.Equal(t, "vote", string(l.Meta()))
}

// What engines need: a snapshot that replaces the log in one step.

// TestLogIsReplacedInOneStep: a crash leaves the old log with its meta, or the new one with its
// own.
func TestLogIsReplacedInOneStep(t *testing.T) {
	for _, next := range []LSN{1, 5, 100} { // below, inside and above the log
		for records := range 3 {
			fsys, m := moment(memfs.NewCrash(512), func(c vfs.Call) bool { return c.Op.Mutates() })
			l := open(t, Options{FS: fsys, SegmentSize: small}).fill(9)
			l.setMeta("old")
			_, before := m.taken()
			var b Batch
			b.TruncateAll(next)
			b.SetMeta([]byte("new"))
			for i := range records {
				b.Add(fmt.Append(nil, "new ", i))
			}
			lsn, err := l.AppendBatch(&b)
			require.NoError(t, err)
			require.Equal(t, next, lsn)
			l.settle()
			_, states := m.taken()
			old, now := 0, 0
			for _, state := range states[len(before):] {
				state.Each(scale.Pick(t, 5, 20, 20, 20), uint64(next), func(picks []int) bool {
					k, err := Open("log", &Options{FS: state.Image(picks), SegmentSize: small})
					require.NoError(t, err)
					first, last := k.Bounds()
					if string(k.Meta()) == "old" {
						require.Equal(t, [2]LSN{1, 9}, [2]LSN{first, last})
						old++
					} else {
						require.Equal(t, "new", string(k.Meta()))
						require.Equal(t, [2]LSN{next, next + LSN(records) - 1}, [2]LSN{first, last})
						now++
					}
					require.NoError(t, k.Close())
					return true
				})
			}
			require.NotZero(t, old)
			require.NotZero(t, now)
			require.NoError(t, l.Close())
		}
	}
}

func TestTruncateAllReplacesATruncateBack(t *testing.T) {
	l := open(t, Options{}).fill(5)
	l.truncateFront(4)
	b := newBatch("a")
	b.TruncateAll(3)
	b.TruncateBack(1) // by itself it would fail
	b.SetFirst(5)
	require.Equal(t, &ConflictError{Want: 5, Next: 3}, second(l.AppendBatch(b)))
	b.SetFirst(3)
	require.NoError(t, second(l.AppendBatch(b)))
	first, last := l.Bounds()
	require.Equal(t, [2]LSN{3, 3}, [2]LSN{first, last})
	for _, next := range []LSN{0, MaxFirstLSN + 1} {
		b.TruncateAll(next)
		require.ErrorContains(t, second(l.AppendBatch(b)), "want 1 to")
	}
	b.Reset()
	require.NoError(t, second(l.AppendBatch(b)), "an empty batch")
	require.Equal(t, LSN(3), l.LastLSN())
}
