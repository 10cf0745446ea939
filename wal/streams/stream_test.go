package streams

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// likeLog has the methods that a Stream shares with a wal.Log.
type likeLog interface {
	Append([]byte) (LSN, error)
	Read(LSN, []byte) ([]byte, error)
	Records(LSN) iter.Seq2[wal.Record, error]
	Bounds() (LSN, LSN)
	TruncateFront(LSN) error
	TruncateBack(LSN) error
	Reset(LSN) error
}

func kindOf(err error) string {
	for _, kind := range []error{wal.ErrTruncated, wal.ErrNotFound, wal.ErrRewound, wal.ErrTooLarge, wal.ErrClosed} {
		if errors.Is(err, kind) {
			return kind.Error()
		}
	}
	return fmt.Sprint(err != nil)
}

// play makes a random call, and describes its result. A loop makes calls in its body.
func play(l likeLog, r *rand.Rand, depth int) (text string) {
	first, last := l.Bounds()
	lsn := max(first, 2) - 2 + LSN(r.IntN(int(last-first+6)))
	var err error
	switch n := r.IntN(20); {
	case n < 10:
		lsn, err = l.Append([]byte(fmt.Sprint(r.IntN(1 << (2 * n)))))
	case n < 12:
		var data []byte
		data, err = l.Read(lsn, []byte("to "))
		text = string(data)
	case n == 12:
		err = l.TruncateFront(lsn)
	case n == 13:
		err = l.TruncateBack(lsn)
	case n == 14 && r.IntN(3) == 0:
		err = l.Reset(lsn)
	case depth == 0:
		for record, err := range l.Records(lsn) {
			text += fmt.Sprintf("(%d %s %s)", record.LSN, record.Data, kindOf(err))
			if r.IntN(4) == 0 {
				text += play(l, r, 1)
			}
		}
	}
	return fmt.Sprintf("{%d-%d at %d: %s %s}", first, last, lsn, text, kindOf(err))
}

func TestStreamAnswersLikeALog(t *testing.T) {
	for seed := range uint64(4) {
		l, err := wal.Open("log", &wal.Options{FS: wal.NewMemFS(), FirstLSN: 7, MaxRecordSize: 5, SegmentSize: wal.MinSegmentSize})
		require.NoError(t, err)
		w := newWorld(t, wal.Options{MaxRecordSize: 5})
		st, err := w.Create("a", 7)
		require.NoError(t, err)
		ours, theirs := rand.New(rand.NewPCG(seed, 0)), rand.New(rand.NewPCG(seed, 0))
		for step := range 400 {
			w.add("other", "x")
			require.Equal(t, play(l, theirs, 0), play(st, ours, 0), "seed %d, step %d", seed, step)
		}
		w.ok(errors.Join(l.Close(), w.Close()))
		for _, err := range []error{second(st.Append(nil)), second(st.Read(7, nil)), st.TruncateFront(1), st.Sync(), w.Err(), w.Reclaim(never)} {
			require.ErrorIs(t, err, wal.ErrClosed)
		}
	}
}

func TestStreamsKeepTheirOwnState(t *testing.T) {
	for _, policy := range []wal.SyncPolicy{wal.SyncAlways, wal.SyncInterval, wal.SyncNone} {
		w := newWorld(t, wal.Options{Sync: policy})
		a, b := w.add("a", "a1", "a2", "a3"), w.add("b", "b1", "b2")
		w.ok(second(w.Create("c", wal.MaxFirstLSN)))
		w.ok(errors.Join(a.TruncateFront(2), a.SetMeta([]byte("m")), b.TruncateBack(1)))
		w.add("b", "B2")
		w.has("a[m] 2: a2 a3; b 1: b1 B2; c 9223372036854775808:")
		w.ok(errors.Join(a.Reset(1), second(a.AppendAt(1, []byte("A1"))), w.add("c", "c1").Sync()))
		const want = "a[m] 1: A1; b 1: b1 B2; c 9223372036854775808: c1"
		w.keeps(want)
		w.reopen().has(want)
	}
}

func TestAppendsShareASyncAndNoTruncationBeginsAFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{SegmentSize: 1 << 20})
		w.byHand()
		var all []*Stream
		for i := range 50 {
			all = append(all, w.add(fmt.Sprint(i), "old"))
		}
		before := w.Log().Stats()
		var last Pending
		for _, st := range all {
			var b Batch
			b.Stream(st).TruncateBack(0)
			b.Stream(st).Add([]byte("new"))
			p, err := w.AppendBatchAsync(&b)
			w.ok(err)
			last = p
		}
		<-last.Done()
		after := w.Log().Stats()
		require.Equal(t, before.Syncs+1, after.Syncs)
		require.Equal(t, before.Rotations, after.Rotations)
		require.Equal(t, 50, strings.Count(w.text(), "1: new"))
	})
}

func TestBatchIsWholeOrAbsent(t *testing.T) {
	w := newWorld(t, wal.Options{})
	a, b, c := w.add("a", "a1", "a2"), w.add("b", "b1"), w.add("c", "c1")
	var batch Batch
	batch.Stream(a).Add([]byte("A2"))
	batch.Stream(a).TruncateFront(2)
	batch.Stream(a).TruncateBack(1)
	batch.Stream(b).TruncateAll(9)
	batch.Stream(b).SetMeta([]byte("m"))
	copy(batch.Stream(b).Extend(3*kib), "B9")
	batch.Stream(c).Delete()
	batch.Create("d", 4).Add([]byte("d4"))
	const before, after = "a 1: a1 a2; b 1: b1; c 1: c1", "a 2: A2; b[m] 9: B9; d 4: d4"

	batch.Create("d", 4).SetFirst(5)
	var conflict *wal.ConflictError
	err := w.AppendBatch(&batch)
	require.ErrorAs(t, err, &conflict)
	require.ErrorContains(t, err, `stream "d"`)
	require.Equal(t, wal.ConflictError{Want: 5, Next: 4}, *conflict)
	w.keeps(before)

	batch.Create("d", 4).SetFirst(4)
	w.crashesDuring(func() { w.ok(w.AppendBatch(&batch)) }, func(w *world) { require.Contains(t, []string{before, after}, w.text()) })
	w.keeps(after)
	require.Equal(t, []LSN{2, 9}, []LSN{batch.Stream(a).First(), batch.Stream(b).First()})
	require.ErrorIs(t, second(c.Append(nil)), ErrDeleted)
	require.ErrorIs(t, second(c.Read(1, nil)), wal.ErrClosed)
}

func TestMoreSurvivesMovesAndEndsWithATruncation(t *testing.T) {
	w := newWorld(t, wal.Options{})
	resume, st := w.byHand(), w.add("a", "alone")
	w.fill("a", 3, 8)
	w.fill("a", 2, 8)
	w.ok(st.TruncateBack(5))
	w.add("a", "other")
	w.compact()
	resume()
	var more []bool
	for r, err := range w.reopen().add("a").Records(1) {
		require.NoError(t, err)
		more = append(more, r.More)
	}
	require.Equal(t, []bool{false, true, true, false, false, false}, more)
}

func TestChangesAreCheckedAgainstThoseOnTheirWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{})
		w.byHand()
		a := w.add("a", "old")
		var b Batch
		b.Stream(a).Delete()
		b.Create("b", 1)
		w.ok(second(w.AppendBatchAsync(&b)))
		w.has("a 1: old")
		require.ErrorIs(t, second(a.AppendAsync(nil)), ErrDeleted)
		require.ErrorIs(t, second(w.Create("b", 1)), fs.ErrExist)
		w.ok(second(w.Create("a", 5)))
		w.keeps("a 5:; b 1:")
	})
}

func TestStreamThatItsOwnBatchDeletesLeavesItsNameFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{})
		w.byHand()
		var b Batch
		b.Create("a", 1).Delete()
		w.ok(second(w.AppendBatchAsync(&b)))
		w.ok(second(w.Create("a", 5)))
		w.keeps("a 5:")
	})
}

func TestErrorQuotesOnlyTheBeginningOfALongName(t *testing.T) {
	w := newWorld(t, wal.Options{})
	long := strings.Repeat("n", 10*kib)
	w.ok(second(w.Log().Hold(long, 1)))
	w.ok(w.fill("a", 50, kib).Delete())
	for _, err := range []error{second(w.Create(long, 1)), second(w.OpenOrCreate(long, 1)), second(w.Stream(long)), w.Rewrite(never)} {
		require.ErrorContains(t, err, `"nnn`)
		require.Less(t, len(err.Error()), kib)
	}
	require.ErrorContains(t, second(w.Stream(long[:255])), long[:255])
}

func TestBadInputIsRefused(t *testing.T) {
	w := newWorld(t, wal.Options{MaxRecordSize: 6 * kib})
	a, b := w.add("a", "a1"), w.add("b")
	batch := func(fill func(b *Batch)) error {
		var b Batch
		fill(&b)
		return w.AppendBatch(&b)
	}
	for words, err := range map[string]error{
		"a name of 0 bytes":      second(w.Create("", 1)),
		"a name of 256 bytes":    second(w.Create(strings.Repeat("n", 256), 1)),
		"first LSN 0":            second(w.Create("c", 0)),
		"file already exists":    second(w.Create("a", 1)),
		"file does not exist":    second(w.Stream("c")),
		"AppendAt LSN 0":         second(a.AppendAt(0, nil)),
		"wants LSN 3":            second(a.AppendAt(3, nil)),
		"reset to LSN 18446":     a.Reset(math.MaxUint64),
		"a meta of 65537 bytes":  a.SetMeta(make([]byte, wal.MaxMetaSize+1)),
		"a record of 6145 bytes": batch(func(all *Batch) { all.Stream(a).Extend(6*kib + 1) }),
		"a batch of 10240 bytes": batch(func(all *Batch) { all.Stream(a).Extend(5 * kib); all.Stream(b).Extend(5 * kib) }),
		"is nil":                 batch(func(all *Batch) { all.Stream(nil) }),
		"of another set":         batch(func(all *Batch) { all.Stream(newWorld(t, wal.Options{}).add("a")) }),
		"no append returned":     Pending{}.Wait(never),
		"read-only":              w.viewer().add("a").TruncateFront(1),
		"CoveredLSN":             second(Open("other", &Options{Log: wal.Options{FS: w.disk.FS(), CoveredLSN: 1}})),
		"MaxRecordSize is -1":    second(Open("other", &Options{Log: wal.Options{FS: w.disk.FS(), MaxRecordSize: -1}})),
		"open elsewhere":         second(w.tryOn(w.disk)),
	} {
		require.ErrorContains(t, err, words)
	}
	require.Equal(t, 6*kib, w.Options().Log.MaxRecordSize)
	w.ok(a.TruncateBack(math.MaxUint64))
	w.add("../\x00\xff\n", "text")
	w.keeps("../\x00\xff\n 1: text; a 1: a1; b 1:")
}

func TestAppendPastTheSetFailsIt(t *testing.T) {
	w := newWorld(t, wal.Options{})
	w.byHand()
	a := w.add("a", "a1")
	w.ok(second(w.log.Append([]byte("text"))))
	require.ErrorIs(t, second(a.Append(nil)), wal.ErrFailed)
	require.ErrorContains(t, w.Err(), "the set did not append")
	w.has("a 1: a1")
}

func TestOpenRefusesOtherLogs(t *testing.T) {
	root := streamop.Root{Start: 1, Covered: 1, Next: 1}.Append(nil)
	for meta, want := range map[string]error{"": ErrForeign, "vote": ErrForeign, "tmstream\x02": wal.ErrVersion,
		string(root[:len(root)-1]): wal.ErrCorrupt, string(root): wal.ErrCorrupt} {
		disk := waltest.New(512)
		l, err := wal.Open("set", &wal.Options{FS: disk.FS()})
		require.NoError(t, err)
		var b wal.Batch
		b.SetMeta([]byte(meta))
		b.Add([]byte("text"))
		require.NoError(t, errors.Join(second(l.AppendBatch(&b)), l.Close()))
		for range 2 { // the first Open must unlock the directory
			require.ErrorIs(t, second((&world{t: t}).tryOn(disk)), want, "meta %q", meta)
		}
	}
}

func TestPlacesWorkLikeASlice(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	var ps places
	var want []place
	for range 200 {
		for range r.IntN(1 << r.IntN(14)) {
			want = append(want, place{Pos: LSN(r.Uint64()), Size: r.IntN(1 << 30), Joined: r.IntN(2) == 0})
			ps.push(want[len(want)-1])
		}
		from := min(len(want), r.IntN(1<<r.IntN(16)))
		to := max(from, len(want)-r.IntN(1<<r.IntN(12)))
		ps.keep(from, to)
		want = want[from:to]
		require.Equal(t, len(want), ps.len)
		require.LessOrEqual(t, len(ps.blocks), len(want)/blockLen+2)
		for i, p := range want {
			if ps.at(i) != p {
				t.Fatalf("place %d is %v, want %v", i, ps.at(i), p)
			}
		}
	}
}

func TestResultOfMetaNeverChanges(t *testing.T) {
	w := newWorld(t, wal.Options{})
	st := w.add("a")
	w.ok(st.SetMeta([]byte("the first")))
	first := st.Meta()
	w.ok(st.SetMeta([]byte("the second")))
	w.ok(st.SetMeta([]byte("the third")))
	require.Equal(t, "the third", string(st.Meta()))
	require.Equal(t, "the first", string(first), "an earlier result of Meta")
	w.ok(st.SetMeta([]byte("the fourth")))
	w.ok(st.SetMeta(nil))
	require.Nil(t, st.Meta())
}
