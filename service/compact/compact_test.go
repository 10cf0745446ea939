package compact

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// The tests of package engine cut the power, fail calls, and use records with many items.

var ctx = context.Background()

// pairs is the format "key=value". A key alone is a tombstone, and "=value" has no key.
var pairs = Keyed(func(data []byte) ([]byte, bool) {
	key, _, hasValue := bytes.Cut(data, []byte("="))
	if len(key) == 0 {
		key = nil
	}
	return key, !hasValue
})

type rig struct {
	*Log
	t    *testing.T
	disk *waltest.Disk
}

func start(t *testing.T, policy wal.SyncPolicy) *rig {
	r := &rig{t: t, disk: waltest.New(512)}
	tail, err := wal.Open("wal", &wal.Options{FS: r.disk.FS(), Sync: policy, Logger: noLogger})
	require.NoError(t, err)
	t.Cleanup(func() { tail.Close() })
	r.Log, err = Open("runs", tail, pairs, r.options())
	require.NoError(t, err)
	t.Cleanup(func() { r.Close() })
	return r
}

func (r *rig) options() *Options { return &Options{Files: r.disk, Logs: r.disk.FS()} }

func (r *rig) put(words string) {
	for _, word := range strings.Fields(words) {
		_, err := r.tail.Append([]byte(word))
		require.NoError(r.t, err)
	}
}

// read returns the records from a position on, each after its position.
func (r *rig) read(from uint64) string {
	r.t.Helper()
	var words []string
	for record, err := range r.Records(from) {
		require.NoError(r.t, err)
		words = append(words, fmt.Sprintf("%d%s", record.First, record.Data))
	}
	return strings.Join(words, " ")
}

func (r *rig) compactTo(want string, pass Pass) {
	r.t.Helper()
	require.NoError(r.t, r.Compact(ctx, pass))
	require.Equal(r.t, want, r.read(0))
}

func TestAVoidRecordReplacesNothing(t *testing.T) {
	r := start(t, wal.SyncAlways)
	r.put("a=1 b=1 a=void =void b=2")
	r.compactTo("1a=1 5b=2", Pass{Void: func(r Record) (bool, error) { return bytes.HasSuffix(r.Data, []byte("void")), nil }})

	r.put("a=2")
	require.ErrorIs(t, r.Compact(ctx, Pass{Void: func(Record) (bool, error) { return false, context.Canceled }}), context.Canceled)
	require.Equal(t, "1a=1 5b=2 6a=2", r.read(0))
}

func TestRecordsBeginAtAnyPosition(t *testing.T) {
	r := start(t, wal.SyncAlways)
	r.put("a=1 =x b=1 a=2 c=1 c=2")
	r.compactTo("2=x 3b=1 4a=2 6c=2", Pass{RunSize: 1})
	r.put("b=2 d=1")
	all := strings.Fields("2=x 3b=1 4a=2 6c=2 7b=2 8d=1")
	for from, skipped := range []int{0, 0, 0, 1, 2, 3, 3, 4, 5, 6, 6} {
		require.Equal(t, strings.Join(all[skipped:], " "), r.read(uint64(from)), "from %d", from)
	}
}

func TestARecordThatIsNotDurableReplacesNothing(t *testing.T) {
	r := start(t, wal.SyncNone)
	r.put("a=1 a=2")
	require.NoError(t, r.tail.Sync())
	r.put("a=3")
	r.compactTo("2a=2 3a=3", Pass{Before: 100})
	r.compactTo("3a=3", Pass{})
}

func TestNoValueOutlivesItsTombstoneWithASmallKeyTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, wal.SyncAlways)
		r.put("a=1 b=1 c=1 a d=1 c e=1")
		slow := func(int64) error { time.Sleep(time.Second); return nil }
		r.compactTo("2b=1 5d=1 6c 7e=1", Pass{MaxKeys: 1, KeepTombstones: time.Nanosecond, Room: slow, RunSize: 1})
	})
}

func TestATombstoneCountsItsTimeFromTheCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, wal.SyncAlways)
		r.put("a=1 a b=1")
		r.compactTo("2a 3b=1", Pass{Room: func(int64) error { time.Sleep(DefaultKeepTombstones); return nil }})
		at, ok := r.Manifest().Expiry(0)
		require.True(t, ok)
		require.Equal(t, DefaultKeepTombstones+time.Millisecond, time.Until(at))
		time.Sleep(DefaultKeepTombstones)
		r.compactTo("2a 3b=1", Pass{})
		time.Sleep(time.Millisecond)
		r.compactTo("3b=1", Pass{})
	})
}

func TestATrimDuringACompactionHolds(t *testing.T) {
	large := strings.NewReplacer("=", "="+strings.Repeat("~", 8000)).Replace // each gets its own run
	every := scale.Pick(t, 4, 1, 1, 1)
	for before := range uint64(10) {
		for during := int(before) % every; during < 8; during += every {
			r := start(t, wal.SyncAlways)
			r.put(large("a= b= c= d="))
			require.NoError(t, r.Compact(ctx, Pass{RunSize: 1}))
			r.put(large("e= f= g= h="))
			want, writes := r.read(before), 0
			r.compactTo(want, Pass{RunSize: 1, Room: func(int64) error {
				if writes++; writes == during+1 {
					return r.Trim(before, wal.LSN(before))
				}
				return nil
			}})
			r.Close()
			var err error
			r.Log, err = Open("runs", r.tail, pairs, r.options())
			require.NoError(t, err)
			require.Equal(t, want, r.read(0))
		}
	}
}

func TestRunsDoNotPileUp(t *testing.T) {
	r := start(t, wal.SyncNone)
	for i := range 40 {
		r.put(fmt.Sprint(i, "=", strings.Repeat("~", 20_000)))
		require.NoError(t, r.Compact(ctx, Pass{RunSize: 1}))
	}
	names, err := r.store.runs()
	require.NoError(t, err)
	require.Len(t, names, len(r.Manifest().Runs))
	require.LessOrEqual(t, len(names), maxRuns+1)
}

func TestOpenRemovesTheRunOfAnInterruptedCompaction(t *testing.T) {
	r := start(t, wal.SyncAlways)
	r.Close()
	require.NoError(t, r.disk.MkdirAll("runs/00000000000000000001-aaaaaaaaaaaaa", 0))
	l, err := Open("runs", r.tail, pairs, r.options())
	require.NoError(t, err)
	defer l.Close()
	names, _ := l.store.runs()
	require.Empty(t, names)
}

func TestATruncatedTailNeedsItsRunsOrAdopt(t *testing.T) {
	r := start(t, wal.SyncAlways)
	r.put("a=1 b=1 b=2")
	require.NoError(t, r.tail.TruncateFront(2))
	options := r.options()
	_, err := Open("other", r.tail, pairs, options)
	require.ErrorIs(t, err, wal.ErrCorrupt)

	r.Close()
	options.Adopt = true
	r.Log, err = Open("other", r.tail, pairs, options)
	require.NoError(t, err)
	r.compactTo("3b=2", Pass{})

	options.Owner = "another"
	_, err = Open("other", r.tail, pairs, options)
	require.ErrorIs(t, err, wal.ErrCorrupt)
}

func TestAnErrorEndsThePassAndLeavesNoFiles(t *testing.T) {
	r, full := start(t, wal.SyncAlways), errors.New("full")
	r.put(strings.Repeat("="+strings.Repeat("~", syncSize)+" ", 3))
	want, writes := r.read(0), 0
	require.ErrorIs(t, r.Compact(ctx, Pass{Room: func(int64) error {
		if writes++; writes == 2 {
			return full
		}
		return nil
	}}), full)
	names, _ := r.store.runs()
	require.Empty(t, names)
	require.Equal(t, want, r.read(0))
	require.Equal(t, Stats{}, r.Stats())

	r.Close()
	require.ErrorIs(t, r.Compact(ctx, Pass{}), wal.ErrClosed)
}

func TestAPassRestsForTheRestOfItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := pacer{ctx, 0.25, time.Now()}, time.Now()
		for range 10 {
			time.Sleep(slice)
			require.NoError(t, p.rest())
		}
		require.Equal(t, 40*slice, time.Since(began))
	})
}

func FuzzManifest(f *testing.F) {
	run := Run{Name: "00000000000000000001-aaaaaaaaaaaaa", First: 1, End: 9}
	line, _, _ := bytes.Cut(Manifest{Version: version, Start: 2, End: 9, Tail: 9, Runs: []Run{run}}.encode(), []byte("\n"))
	f.Add(line)
	f.Fuzz(func(t *testing.T, line []byte) {
		if m, err := decodeManifest("manifest", withChecksum(line)); err == nil {
			again, err := decodeManifest("manifest", m.encode())
			require.NoError(t, err)
			require.Equal(t, m, again)
		} else {
			require.True(t, errors.Is(err, wal.ErrCorrupt) || errors.Is(err, wal.ErrVersion))
		}
	})
}

func FuzzRecord(f *testing.F) {
	run := Run{First: 10, End: 1000, Cleaned: 1}
	f.Add(appendRecord(nil, Record{First: 10, End: 12, Next: 500, Data: []byte("x")}))
	f.Fuzz(func(t *testing.T, data []byte) {
		if r, err := run.Decode(wal.Record{Data: data}); err == nil {
			require.True(t, run.First <= r.First && r.First < r.End && r.End <= r.Next && r.Next <= run.End)
			again, err := run.Decode(wal.Record{Data: appendRecord(nil, r)})
			require.NoError(t, err)
			require.Equal(t, r, again)
		}
	})
}
