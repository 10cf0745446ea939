package wal

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

func TestSizesAtTheLimit(t *testing.T) {
	l := open(t, Options{MaxRecordSize: 100_000, SegmentSize: 64 << 10})
	_, err := l.Append(make([]byte, 100_001))
	require.ErrorIs(t, err, ErrTooLarge)
	require.ErrorContains(t, err, "a record of 100001 bytes, want at most 100000")
	require.ErrorIs(t, second(l.AppendAsync(make([]byte, 100_001))), ErrTooLarge)
	b := newBatch("x")
	b.Extend(100_001)
	require.ErrorIs(t, second(l.AppendBatch(b)), ErrTooLarge)
	b.Reset()
	b.SetMeta(make([]byte, MaxMetaSize+1))
	failsWith(t, second(l.AppendBatch(b)), ErrTooLarge, "a meta of 65537 bytes, want at most 65536")
	b.Reset()
	b.Extend(100_000)
	b.Extend(1)
	failsWith(t, second(l.AppendBatch(b)), ErrTooLarge, "a batch of 100001 bytes, want at most 100000")
	require.NoError(t, l.Err(), "nothing of this is a failure")
	l.is(1, 0)

	l.want[1] = string(make([]byte, 100_000))
	l.append(l.want[1])
	b.Reset()
	b.SetMeta(bytes.Repeat([]byte("m"), MaxMetaSize))
	copy(b.Extend(34_464), "with the meta as large as may be")
	l.want[2] = "with the meta as large as may be" + string(make([]byte, 34_464-32))
	require.NoError(t, second(l.AppendBatch(b)))
	l.fill(3).exact(1, 5)
	require.Len(t, l.Meta(), MaxMetaSize)
}

func TestRecordAboveTheBufferIsTaken(t *testing.T) {
	t.Parallel()
	l := open(t, Options{})
	l.want[1] = string(bytes.Repeat([]byte("0123456789abcdef"), DefaultMaxRecordSize/16))
	l.append(l.want[1])
	l.fill(1).exact(1, 2)
}

func TestBatchMayBeLargerThanASegment(t *testing.T) {
	l := open(t, Options{SegmentSize: small, MaxRecordSize: 1 << 20})
	l.fill(1)
	var b Batch
	for i := range 10 {
		l.want[LSN(2+i)] = fmt.Sprintf("%d%099999d", i, i)
		b.Add([]byte(l.want[LSN(2+i)]))
	}
	require.NoError(t, second(l.AppendBatch(&b)))
	l.fill(1).exact(1, 12)
	segments := l.Segments()
	require.Len(t, segments, 3)
	require.Greater(t, segments[1].Size, int64(1_000_000), "a segment grows to hold one group")
}

func TestSegmentsStayWithinSegmentSize(t *testing.T) {
	for pause, mark := range map[time.Duration]int64{0: 0, time.Second: segment.GroupHeaderSize} {
		bubble(t, Options{SegmentSize: 16 << 10}, func(t *testing.T, l *testLog) {
			for range 2000 {
				l.fill(1)
				pass(pause) // an idle log writes a mark, also to a full segment
			}
			segments := l.Segments()
			require.Greater(t, len(segments), 10)
			for _, s := range segments {
				require.LessOrEqual(t, s.Size, 16<<10+mark)
			}
		})
	}
}

// TestSegmentHasRoomBesideItsMeta: a segment has as many records with a large meta as without.
func TestSegmentHasRoomBesideItsMeta(t *testing.T) {
	t.Parallel()
	for _, policy := range []SyncPolicy{SyncAlways, SyncNone} {
		counts := map[int]int{}
		for _, size := range []int{0, 10_000, MaxMetaSize} {
			// In real time, each pause of the test would make the log write a mark, which takes room.
			bubble(t, Options{SegmentSize: 64 << 10, Sync: policy}, func(t *testing.T, l *testLog) {
				l.setMeta(strings.Repeat("m", size))
				l.fill(2000)
				segments := l.Segments()
				n := len(segments)
				counts[size] = int(segments[n-1].First - segments[n-2].First)
				l.close()
				l.openAgain().exact(1, 2000)
			})
		}
		require.Greater(t, counts[0], 300)
		require.InDelta(t, counts[0], counts[10_000], 5)
		require.InDelta(t, counts[0], counts[MaxMetaSize], 5)
	}
}

func TestLimitsBindAppendsAndNotReading(t *testing.T) {
	l := open(t, Options{})
	l.want[1] = string(make([]byte, 100_000))
	l.append(l.want[1])
	l.opts.MaxRecordSize, l.opts.SegmentSize = 10, small
	l.exact(1, 1)
	failsWith(t, second(l.Append(make([]byte, 11))), ErrTooLarge, "11 bytes, want at most 10")
	require.NoError(t, second(l.Append(make([]byte, 10))))
}

func TestEmptyRecordIsARecord(t *testing.T) {
	everywhere(t, Options{}, func(t *testing.T, l *testLog) {
		l.want[1], l.want[2] = "", ""
		require.NoError(t, second(l.Append(nil)))
		require.NoError(t, second(l.Append([]byte{})))
		l.exact(1, 2)
		got, err := l.Read(2, []byte("dst"))
		require.NoError(t, err)
		require.Equal(t, "dst", string(got))
	})
}

// TestLargeRecordsBesideOthers: several large records are appended at a time, beside small ones,
// and in segments that they fill.
func TestLargeRecordsBesideOthers(t *testing.T) {
	l := open(t, Options{SegmentSize: 2 << 20})
	var wg sync.WaitGroup
	var mu sync.Mutex
	lsns := map[LSN][]byte{}
	for c := range byte(4) {
		wg.Go(func() {
			for n := range byte(20) {
				data := fmt.Appendf(nil, "%d.%d", c, n)
				if n%2 == 0 {
					data = bytes.Repeat([]byte{c*20 + n}, 256<<10+int(n))
				}
				lsn, err := l.Append(data)
				if err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				lsns[lsn] = data
				mu.Unlock()
			}
		})
		wg.Go(func() {
			for n := range 50 {
				p, err := l.AppendAsync(fmt.Appendf(nil, "%d async %d", c, n))
				if err == nil && n%5 == 0 {
					err = p.Wait(ctx)
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	require.NoError(t, l.Sync())
	require.Len(t, lsns, 80)
	for lsn, data := range lsns {
		got, err := l.Read(lsn, nil)
		require.NoError(t, err)
		require.True(t, bytes.Equal(data, got), "record %d", lsn)
	}
	require.EqualValues(t, 280, l.LastLSN())
}

// TestRecordVerifiesThoughItsCallerChangesIt: a caller that breaks the rule of Append gets
// some mixture of bytes, and harms no other record.
func TestRecordVerifiesThoughItsCallerChangesIt(t *testing.T) {
	if scale.Race {
		t.Skip("a caller that breaks the rule is a data race, which is what the detector says")
	}
	mem := NewMemFS()
	data := make([]byte, 1<<20)
	l := open(t, Options{firstSegment: 64 << 20, FS: intercept(mem, func(c vfs.Call) error {
		change := func() {
			for i := 0; i < len(data); i += 4 << 10 {
				data[i]++
			}
		}
		if onFile(vfs.WriteAt, segment1)(c) {
			change()
			defer change()
		}
		return nil
	})})
	l.fill(1)
	for range 3 {
		require.NoError(t, second(l.Append(data)))
	}
	l.append("of another")
	require.NoError(t, l.Close())
	l.opts.FS = mem
	l.openAgain()
	require.Equal(t, "of another", string(l.read(5)))
	require.Len(t, l.read(3), len(data))
}

// TestBatchVerifiesThoughItsCallerChangesIt: a caller that writes to the memory of Extend when
// it is too late may lose that change, and no record.
func TestBatchVerifiesThoughItsCallerChangesIt(t *testing.T) {
	l := open(t, Options{})
	var b Batch
	b.Add(make([]byte, 100)) // so that b need not move its records
	b.Reset()
	early := b.Extend(5)
	b.Add([]byte("second"))
	copy(early, "first")
	require.NoError(t, second(l.AppendBatch(&b)))
	copy(early, "later")
	require.NoError(t, second(l.AppendBatch(&b)))
	b.Reset()
	b.Add([]byte("third"))
	copy(early, "other")
	require.NoError(t, second(l.AppendBatch(&b)))
	for lsn, s := range []string{"first", "second", "later", "second", "other"} {
		l.want[LSN(lsn+1)] = s
	}
	l.exact(1, 5).reopen().exact(1, 5)
}
