package pebblewal_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/pebblewal"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
)

// randomWrite makes the write that the seed selects. Some ranges cover the applied key.
func randomWrite(w pebble.Writer, seed uint64) error {
	r := rand.New(rand.NewPCG(seed, 0))
	keys := bytes.Fields([]byte("a b c d e f \xff\xff\xff\xff\xff \xff\xff\xff\xff\xff\xff"))
	i := r.IntN(len(keys) - 1)
	key, end, value := keys[i], keys[i+1+r.IntN(len(keys)-1-i)], fmt.Append(nil, seed)
	switch r.IntN(16) {
	case 0:
		return w.Set(key, value, nil)
	case 1:
		return w.Set(key, bytes.Repeat(value[:1], 40<<10), nil) // too large for a memtable
	case 2:
		return w.Delete(key, nil)
	case 3:
		return w.DeleteSized(key, 3, nil)
	case 4:
		return errors.Join(w.Set(value, key, nil), w.SingleDelete(value, nil))
	case 5:
		return w.DeleteRange(key, end, nil)
	case 6:
		return w.RangeKeySet(key, end, nil, value, nil)
	case 7:
		return w.RangeKeyUnset(key, end, nil, nil)
	case 8:
		return w.RangeKeyDelete(key, end, nil)
	case 9:
		return w.LogData(value, nil)
	}
	return w.Merge(key, value, nil)
}

func TestSameAsPlainPebble(t *testing.T) {
	_, o := fresh()
	o.Pebble.FormatMajorVersion = pebble.FormatNewest
	db := open(t, "db", o)
	plain, err := pebble.Open("plain", o.Pebble)
	require.NoError(t, err)
	defer plain.Close()
	for seed := range scale.Pick[uint64](t, 200, 600, 3000, 50_000) {
		require.NoError(t, randomWrite(plain, seed))
		require.NoError(t, randomWrite(db, seed))
		if seed%13 == 0 {
			flush(t, db)
		}
		if seed%101 == 0 {
			require.NoError(t, db.Compact(t.Context(), []byte("a"), []byte("z"), false))
		}
		if seed%17 == 0 {
			db = reopen(t, db, o)
		}
		require.Equal(t, dump(t, plain), dump(t, db), "seed %d", seed)
	}
}

func TestAppliedKeyIsHidden(t *testing.T) {
	_, o := fresh()
	db := open(t, "db", o)
	add(t, db, "a=1", "b=2")
	key := []byte(pebblewal.DefaultAppliedKey)
	fails(t, db.Delete(key, nil), pebblewal.ErrInvalidBatch, "reserved")
	for _, key := range [][]byte{key, []byte("missing")} {
		_, _, err := db.Get(key)
		require.Same(t, pebble.ErrNotFound, err)
	}
	it, err := db.NewIter(&pebble.IterOptions{SkipPoint: func(key []byte) bool { return key[0] == 'b' }})
	require.NoError(t, err)
	require.True(t, it.Last())
	require.Equal(t, "a", string(it.Key()))
	it.SetOptions(db.IterOptions(nil))
	require.True(t, it.Last())
	require.Equal(t, "b", string(it.Key()))
	require.NoError(t, it.Close())
}

// caseless returns a Comparer for which "a@x" and "a@X" are one key, and a space is invalid.
func caseless() *pebble.Comparer {
	compare := func(a, b []byte) int { return bytes.Compare(bytes.ToLower(a), bytes.ToLower(b)) }
	return &pebble.Comparer{
		Name:                 "caseless",
		ComparePointSuffixes: compare,
		CompareRangeSuffixes: compare,
		AbbreviatedKey:       func([]byte) uint64 { return 0 },
		Separator:            func(dst, a, _ []byte) []byte { return append(dst, a...) },
		Successor:            func(dst, a []byte) []byte { return append(dst, a...) },
		Split:                func(key []byte) int { return len(bytes.Split(key, []byte("@"))[0]) },
		ValidateKey: func(key []byte) error {
			if bytes.Contains(key, []byte(" ")) {
				return errors.New("a space")
			}
			return nil
		},
	}
}

func TestCustomComparer(t *testing.T) {
	_, o := fresh()
	o.Pebble.Comparer, o.AppliedKey = caseless(), []byte("m@x")
	db := open(t, "db", o)
	add(t, db, "a=1", "n=1", "z=1")
	fails(t, db.Set([]byte("m@X"), nil, nil), pebblewal.ErrInvalidBatch, "reserved")
	fails(t, db.Set([]byte("a b"), nil, nil), pebblewal.ErrInvalidBatch, "a space")
	fails(t, db.DeleteRange([]byte("a"), []byte("a b"), nil), pebblewal.ErrInvalidBatch, "a space")
	fails(t, db.RangeKeyDelete([]byte("a@"), []byte("b"), nil), pebblewal.ErrInvalidBatch, "suffix")
	require.Empty(t, get(t, db, "m@X"))
	require.NoError(t, db.DeleteRange([]byte("b"), []byte("y"), nil))
	flush(t, db)
	add(t, db, "a=2")
	require.Equal(t, "a=12 z=1", dump(t, reopen(t, db, o)))
}

func TestTablesEndBeforeTheAppliedKey(t *testing.T) {
	_, o := fresh()
	o.Pebble.DisableAutomaticCompactions = true
	span := pebble.KeyRange{Start: []byte("b"), End: []byte("c")}
	o.Pebble.Experimental.SpanPolicyFunc = pebble.MakeStaticSpanPolicyFunc(bytes.Compare, span, pebble.SpanPolicy{})
	var ends []string
	o.Pebble.EventListener = &pebble.EventListener{FlushEnd: func(info pebble.FlushInfo) {
		ends = nil
		for _, table := range info.Output {
			ends = append(ends, string(table.Largest.UserKey))
		}
	}}
	db := open(t, "db", o)
	add(t, db, "a=1", "c=1", "d=1")
	flush(t, db)
	require.Equal(t, []string{"a", "d", pebblewal.DefaultAppliedKey}, ends)
}

func rawBatch(t testing.TB, count byte, entries string) *pebble.Batch {
	var b pebble.Batch
	require.NoError(t, b.SetRepr(append([]byte{8: count, 11: 0}, entries...)))
	return &b
}

func TestBadBatchStaysOutOfTheLog(t *testing.T) {
	_, o := fresh()
	o.Log.MaxRecordSize = 1000
	db := open(t, "db", o)
	for text, err := range map[string]error{
		"nil":                db.Apply(nil, nil),
		"header says 2":      db.Apply(rawBatch(t, 2, "\x00\x01a"), nil),
		"cut short":          db.Apply(rawBatch(t, 1, "\x01\x01a"), nil),
		"malformed":          db.Apply(rawBatch(t, 1, "\x15\x01a\x03\x01b\x09"), nil),
		"unsupported kind":   db.Apply(rawBatch(t, 1, "\x18\x01a\x01b"), nil),
		"the empty key":      db.RangeKeySet(nil, []byte("b"), nil, nil, nil),
		"after its end":      db.DeleteRange([]byte("b"), []byte("a"), nil),
		"FormatMajorVersion": db.DeleteSized([]byte("a"), 1, nil),
	} {
		fails(t, err, pebblewal.ErrInvalidBatch, text)
	}
	fails(t, db.Set([]byte("a"), make([]byte, 1000), nil), wal.ErrTooLarge, "1000")
	require.Zero(t, db.Log().LastLSN())
}

// Pebble must replay, flush, compact and read every batch that the DB accepts.
func FuzzBatch(f *testing.F) {
	for _, entries := range []string{
		"\x00\x00", "\x01\x00\x00", "\x02\x01a\x01b", "\x03\x01a\x07\x01b", "\x0f\x01a\x01a", "\x0f\x00\x00",
		"\x0f\x00\x01b", "\x13\x01a\x01a", "\x13\x00\x01b", "\x14\x01a\x03\x01b\x00", "\x15\x01a\x04\x01a\x00\x00",
		"\x15\x00\x04\x01b\x00\x00", "\x15\x00\x03\x00\x00\x00", "\x15\x01a\x06\x01b\x00\x00\x00\x00",
		"\x15\x01a\x02\x01b", "\x16\x01\x01", "\x17\x01a\x00", "\x17\x01a\x01\x80", "\x01\x80", "\xff",
	} {
		f.Add(byte(1), entries, false)
		f.Add(byte(1), entries, true)
	}
	f.Fuzz(func(t *testing.T, count byte, entries string, newest bool) {
		_, o := fresh()
		if newest && !scale.Race { // there Pebble asserts that the first key of a table is not empty
			o.Pebble.FormatMajorVersion = pebble.FormatNewest
		}
		o.Pebble.EventListener = &pebble.EventListener{BackgroundError: func(err error) { panic(err) }}
		db := open(t, "db", o)
		require.NoError(t, db.Set([]byte("a"), []byte("1"), nil))
		if err := db.Apply(rawBatch(t, count, entries), nil); err != nil {
			require.ErrorIs(t, err, pebblewal.ErrInvalidBatch)
			require.EqualValues(t, 1, db.Log().LastLSN())
			return
		}
		want := dump(t, db)
		db = reopen(t, db, o)
		require.Equal(t, want, dump(t, db))
		flush(t, db)
		require.NoError(t, db.Compact(t.Context(), []byte{0}, []byte{0xff}, false))
		dump(t, db)
	})
}

func TestSnapshotAndUpdate(t *testing.T) {
	_, o := fresh()
	db := open(t, "db", o)
	add(t, db, "a=1")
	snap, lsn, err := db.NewSnapshot()
	require.NoError(t, err)
	require.EqualValues(t, 1, lsn)
	for _, result := range []error{io.EOF, nil} {
		lsn, err = db.Update(func(b pebblewal.IndexedBatch) error {
			add(t, b, "a=2")
			require.Equal(t, "a=12", dump(t, b))
			require.Equal(t, "a=1", dump(t, db))
			return result
		}, nil)
		require.Equal(t, result, err)
	}
	require.EqualValues(t, 2, lsn)
	require.Equal(t, "a=1", dump(t, snap))
	require.NoError(t, snap.Close())
	fails(t, snap.Close(), wal.ErrClosed, "snapshot")
	require.Equal(t, "a=12", dump(t, reopen(t, db, o)))
}

func TestListenerIsCalledAndOptionsAreUnchanged(t *testing.T) {
	_, o := fresh()
	var begun, ended atomic.Int64
	listener := &pebble.EventListener{
		FlushBegin: func(pebble.FlushInfo) { begun.Add(1) },
		FlushEnd:   func(pebble.FlushInfo) { ended.Add(1) },
	}
	o.Pebble.EventListener = listener
	db := open(t, "db", o)
	flush(t, db)
	m, err := db.Metrics()
	require.NoError(t, err)
	require.Positive(t, m.Flush.Count)
	require.Equal(t, m.Flush.Count, begun.Load())
	require.Equal(t, m.Flush.Count, ended.Load())
	require.Same(t, listener, o.Pebble.EventListener)
	require.Nil(t, listener.BackgroundError)
	require.False(t, o.Pebble.DisableWAL)
}

func TestCloseBesideCalls(t *testing.T) {
	_, o := fresh()
	db := open(t, "db", o)
	var wg sync.WaitGroup
	repeat := func(call func() error) {
		wg.Go(func() {
			err := call()
			for err == nil {
				err = call()
			}
			assert.ErrorIs(t, err, wal.ErrClosed)
		})
	}
	acked := make([]int, 8)
	for w := range acked {
		repeat(func() (err error) {
			if err = step(db, w, acked[w], nil); err == nil {
				acked[w]++
			}
			return err
		})
	}
	repeat(func() error { return db.Flush(t.Context()) })
	eventually(t, "writes", func() bool { return db.Applied() > 300 })
	wg.Go(func() { assert.NoError(t, db.Close()) })
	require.NoError(t, db.Close())
	wg.Wait()
	require.Equal(t, acked, steps(t, open(t, "db", o), len(acked)))

	_, _, errGet := db.Get(nil)
	_, _, errSnapshot := db.NewSnapshot()
	for op, err := range map[string]error{
		"get":        errGet,
		"snapshot":   errSnapshot,
		"iterate":    errOf(db.NewIter(nil)),
		"metrics":    errOf(db.Metrics()),
		"checkpoint": errOf(db.Checkpoint("copy")),
		"commit":     errOf(db.Update(func(pebblewal.IndexedBatch) error { return nil }, nil)),
		"compact":    db.Compact(t.Context(), nil, nil, false),
		"replicate":  db.Replicate(pebblewal.Run{}),
		"follow":     pipe(t.Context(), db, 1, nil),
	} {
		fails(t, err, wal.ErrClosed, op)
	}
}
