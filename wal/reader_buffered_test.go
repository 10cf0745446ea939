package wal

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
)

func TestBufferedCountsTheRecordsThatNeedNoRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int64
		l := open(t, Options{SegmentSize: 64 << 10, FS: vfs.Wrap(NewMemFS(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
			if c.Op == vfs.ReadAt {
				reads.Add(1)
			}
			return do(int(c.Size))
		})})
		rng := rand.New(rand.NewPCG(1, 2))
		for range 500 {
			var b Batch
			for range rng.IntN(4) {
				b.Add(make([]byte, rng.IntN(1<<rng.IntN(13))))
			}
			if b.Len() == 0 {
				b.SetMeta([]byte("meta"))
			}
			_, err := l.AppendBatch(&b)
			require.NoError(t, err)
		}
		synctest.Wait()

		for from := LSN(1); from <= l.LastLSN(); from += 37 {
			r := l.readerAt(from)
			require.Zero(t, r.Buffered())
			for before := reads.Load(); r.Next(); before = reads.Load() {
				require.Greater(t, reads.Load(), before, "Buffered has left out record %d", r.Record().LSN)
				before = reads.Load()
				for range r.Buffered() {
					require.True(t, r.Next())
				}
				require.Equal(t, before, reads.Load(), "reads up to record %d", r.Record().LSN)
			}
			require.Equal(t, l.LastLSN(), r.Record().LSN)
		}
	})
}

func TestFollowEndsWithItsContextWhenALaterReadHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newGate(NewMemFS())
		l := open(t, Options{FS: disk}).fillWith(1000, 100)
		ctx, cancel := context.WithCancel(t.Context())
		var last LSN
		ended := begin(func() error {
			for r, err := range l.Follow(ctx, 1) {
				if err != nil {
					return err
				}
				last = r.LSN
				if last == 1 {
					disk.shut(t, func(c vfs.Call) bool { return c.Op == vfs.ReadAt }, nil)
				}
			}
			return nil
		})
		synctest.Wait()
		require.True(t, disk.held())
		cancel()
		require.ErrorIs(t, <-ended, context.Canceled)
		require.Greater(t, last, LSN(1), "the records in memory need no read")

		closed := begin(l.Close)
		synctest.Wait()
		require.Empty(t, closed, "Close has not waited for the read")
		disk.open()
		require.NoError(t, <-closed)
	})
}
