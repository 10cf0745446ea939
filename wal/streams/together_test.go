package streams

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/internal/testkit/codectest"
	"github.com/tidemark/tidemark/wal"
)

// The tests of this file combine a set with its log's other users, with copies, holds and keys.

func TestOnlyTheSetWritesToItsLog(t *testing.T) {
	w := newWorld(t, wal.Options{})
	w.add("a", "x")
	var b wal.Batch
	b.SetMeta(nil)
	l := w.Log()
	for _, err := range []error{second(l.Append(nil)), second(l.AppendBatch(&b)), l.TruncateFront(2), l.TruncateBack(1), l.Reset(9)} {
		require.ErrorIs(t, err, wal.ErrOwned)
	}
	w.ok(errors.Join(l.Rotate(), l.Sync(), second(l.AppendBatch(new(wal.Batch))), w.Close()))

	err := second(wal.Open("set", &wal.Options{FS: w.disk.FS(), CoveredLSN: 100}))
	require.ErrorIs(t, err, wal.ErrOwned)
	require.ErrorContains(t, err, "streams.Open")
	w.on(w.disk).has("a 1: x")
}

func TestLogWhoseMetaOnlyLooksLikeARootOpens(t *testing.T) {
	o := &wal.Options{FS: wal.NewMemFS()}
	for range 2 {
		l, err := wal.Open("log", o)
		require.NoError(t, err)
		var b wal.Batch
		b.SetMeta([]byte("tmstreamer 1"))
		require.NoError(t, errors.Join(second(l.AppendBatch(&b)), l.Close()))
	}
}

func TestCopiesFailWhileAStreamHasAGivenUpRecord(t *testing.T) {
	for name, cure := range map[string]func(*world) *world{
		"a truncation": func(w *world) *world {
			w.ok(w.add("a").TruncateFront(3))
			return w
		},
		"AcceptLoss": func(w *world) *world {
			w.opts.AcceptLoss = true
			w = w.reopen()
			w.opts.AcceptLoss = false
			return w.reopen()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, wal.Options{})
			w.add("a", "x", "victim", "z")
			w = w.reopen()
			damage(t, w.disk, "victim")
			w.crashesDuring(func() { w.ok(w.Rewrite(never)) }, func(after *world) {
				require.ErrorIs(t, after.Checkpoint("copy"), wal.ErrCorrupt)
			})
			require.EqualValues(t, 1, w.Usage()[0].Lost)
			require.ErrorIs(t, second(w.viewer().Log().Checkpoint("copy")), streamop.ErrLost)
			w = cure(w)
			w.ok(second(w.viewer().Log().Checkpoint("copy")))
		})
	}
}

func TestSpaceComesBackOnceAHoldHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{})
		hold, err := w.Log().Hold("reader", 1)
		w.ok(err)
		w.ok(w.fill("a", 50, kib).Delete())
		time.Sleep(time.Minute)
		require.ErrorContains(t, w.Rewrite(never), `the hold "reader"`)
		hold.Release()
		time.Sleep(2*lookOtherwise + time.Second)
		require.Less(t, w.Stats().LogBytes, int64(20*kib))
	})
}

func TestFullDiskNamesTheHoldAlsoWhileSmallAppendsFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{SegmentSize: 64 * kib})
		w.disk.SetLimit(1 << 20)
		hold, err := w.Log().Hold("reader", 1)
		w.ok(err)
		w.ok(w.fill("dead", 350, 2*kib).Delete())
		live := w.fill("live", 1, kib)
		time.Sleep(time.Minute)
		w.ok(w.Stats().ReclaimErr)

		large := make([]byte, 250*kib)
		for range 2 {
			require.ErrorIs(t, second(live.Append(large)), wal.ErrNoSpace)
			w.ok(second(live.Append(nil)))
			time.Sleep(mostPause)
			w.ok(w.Log().Err())
			require.ErrorContains(t, w.Stats().ReclaimErr, `the hold "reader"`)
			time.Sleep(fullFor)
			w.ok(w.Stats().ReclaimErr)
		}
		hold.Release()
		time.Sleep(3 * lookWhenFull)
		w.ok(second(live.Append(large)))
	})
}

func TestHeldSetDoesNotUseUpItsRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{SegmentSize: 64 * kib})
		w.disk.SetLimit(1 << 20)
		hold, err := w.Log().Hold("reader", 1)
		w.ok(err)
		w.ok(w.fill("dead", 200, 2*kib).Delete())
		live := w.fill("live", 10, kib)
		time.Sleep(time.Minute) // the set drops the dead segments, and the hold keeps them
		w.fillDisk(kib)
		w.empty("busy")
		time.Sleep(time.Minute)

		for range 20 {
			require.ErrorIs(t, second(live.Append(make([]byte, 250*kib))), wal.ErrNoSpace)
			_ = w.Reclaim(never) // it may find no space
			time.Sleep(time.Minute)
		}
		require.Greater(t, 1<<20-w.disk.Used(), int64(48*kib), "free bytes")
		hold.Release()
		time.Sleep(time.Minute)
		w.ok(second(live.Append(make([]byte, 250*kib))))
	})
}

func TestKeyIsNeededOnlyAfterAChangeAndRetiredByRewrite(t *testing.T) {
	for _, policy := range []wal.SyncPolicy{wal.SyncAlways, wal.SyncNone} {
		synctest.Test(t, func(t *testing.T) {
			codecOf := func(keys ...byte) *wal.Codec {
				c, err := wal.NewCodec(wal.CodecOptions{Keys: codectest.NewKeys(keys...).Get})
				require.NoError(t, err)
				return c
			}
			w := newWorld(t, wal.Options{Sync: policy, Codec: codecOf(1)})
			reopenWith := func(keys ...byte) {
				w.opts.Log.Codec = codecOf(keys...)
				w = w.reopen()
				time.Sleep(time.Minute)
				w.has("a 1: x")
			}
			w.add("a", "x")
			reopenWith(1, 2)
			reopenWith(1)
			reopenWith(1, 3)
			w.ok(w.Rewrite(never))
			reopenWith(3)
		})
	}
}

func TestRewriteAfterACrashDropsTheLastSegmentToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, wal.Options{})
		w.add("a", "x")
		w.crashes(func(after *world) {
			last := after.log.LastLSN()
			w.ok(after.Rewrite(never))
			require.Greater(t, after.log.FirstLSN(), last)
		})
		w.ok(w.log.Close()) // without the work of Set.Close, and without a tail to recover
		w = w.on(w.disk)
		w.ok(w.Rewrite(never))
		w.has("a 1: x")
	})
}
