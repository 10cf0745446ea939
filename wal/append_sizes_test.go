package wal

import (
	"bytes"
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
)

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
