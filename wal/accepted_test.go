package wal

import (
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal/internal/commit"
)

// accepts checks that ReadAccepted finds exactly these records.
func (l *testLog) accepts(first LSN, records ...string) {
	l.t.Helper()
	for i, want := range records {
		data, err := l.ReadAccepted(first+LSN(i), []byte("dst"))
		if err != nil || string(data) != "dst"+want { // require is slow, also if it passes
			require.NoError(l.t, err)
			require.Equal(l.t, "dst"+want, string(data))
		}
	}
	require.ErrorIs(l.t, second(l.ReadAccepted(first-1, nil)), ErrTruncated)
	require.ErrorIs(l.t, second(l.ReadAccepted(first+LSN(len(records)), nil)), ErrNotFound)
}

func TestReadAcceptedFollowsARecordToTheDisk(t *testing.T) {
	long := strings.Repeat("x", 200)
	for _, c := range []*Codec{nil, encrypting(t, 1), compressing(t)} {
		g := newGate(memfs.NewMem())
		bubble(t, Options{FS: g, Codec: c}, func(t *testing.T, l *testLog) {
			l.append("one", "old").async("dropped")
			b := newBatch("new", "", long)
			b.TruncateBack(1)
			b.SetMeta([]byte("meta"))
			require.NoError(t, second(l.AppendBatchAsync(b)))
			check := func() {
				t.Helper()
				synctest.Wait()
				l.accepts(1, "one", "new", "", long)
				require.Equal(t, "old", string(l.read(2)))
			}
			check() // queued
			g.shut(t, on(vfs.WriteAt), nil)
			pass(commit.WriteAfter)
			check() // in a write
			require.True(t, g.held())
			g.open()
			check() // written
			require.Zero(t, l.Stats().QueuedBytes)
			g.shut(t, on(vfs.Sync), nil)
			begin(l.Sync)
			check() // in a sync
			g.open()
			l.close()
			require.ErrorIs(t, second(l.ReadAccepted(1, nil)), ErrClosed)
			l.openAgain().accepts(1, "one", "new", "", long)
			l.opts.ReadOnly = true
			l.reopen().accepts(1, "one", "new", "", long)
		})
	}
}

func TestReadAcceptedForgetsLostAppends(t *testing.T) {
	bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.append("one", "two").settle()
		l.memory().SetLimit(1)
		large := strings.Repeat("x", 4*small)
		b := newBatch(large)
		b.TruncateAll(2)
		p := first(l.AppendBatchAsync(b))
		l.accepts(2, large)
		<-p.Done()
		l.accepts(1, "one", "two")
	})
}

func TestReadAcceptedReportsDamageAndFailure(t *testing.T) {
	g := newGate(memfs.NewMem())
	bubble(t, Options{FS: g}, func(t *testing.T, l *testLog) {
		l.append("one").async("not synced")
		pass(2 * commit.WriteAfter)
		rot(t, g, l.newest().Path, "not synced")
		require.ErrorIs(t, second(l.ReadAccepted(2, nil)), ErrCorrupt)
		g.shut(t, on(vfs.Sync), syscall.EIO)
		synced := begin(l.Sync)
		g.open()
		require.ErrorIs(t, <-synced, ErrFailed)
		require.ErrorIs(t, second(l.ReadAccepted(2, nil)), ErrFailed)
		require.Equal(t, "one", string(first(l.ReadAccepted(1, nil))))
	})
}

func TestReadAcceptedBesideTheLeader(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncNone} {
		l := open(t, Options{Sync: policy, SegmentSize: small})
		random := rand.New(rand.NewPCG(1, uint64(policy)))
		front, want := LSN(1), []string(nil)
		for life := range scale.Pick(t, 500, 5000, 50_000, 50_000) {
			var b Batch
			switch n := random.IntN(len(want) + 1); random.IntN(30) {
			case 0:
				front, want = LSN(1+n), nil
				b.TruncateAll(front)
			case 1:
				want = want[:n]
				b.TruncateBack(front + LSN(n) - 1)
			case 2:
				front, want = front+LSN(n), want[n:]
				l.truncateFront(front)
			case 3, 4, 5:
				b.SetMeta([]byte("meta"))
			}
			for range random.IntN(4) {
				record := strings.Repeat(text(LSN(len(want)), life), random.IntN(30))
				want = append(want, record)
				b.Add([]byte(record))
			}
			p, err := l.AppendBatchAsync(&b)
			require.NoError(t, err)
			if random.IntN(8) == 0 {
				p.Done() // starts a leader
			}
			l.accepts(front, want...)
		}
	}
}
