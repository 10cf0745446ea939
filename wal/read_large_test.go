package wal

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
)

// A second read would make the kernel read ahead. Only the last record of a segment, and a huge one, need two.
func TestReadOfALargeRecordReadsLittleMoreInOneCall(t *testing.T) {
	const exactlyOneChunk = 1<<20 - 80 // with its frame, and the header of the next group
	for _, size := range []int{9000, 64 << 10, 100_000, exactlyOneChunk, 5 << 20} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			var calls, bytes atomic.Int64
			fsys := intercept(NewMemFS(), func(c vfs.Call) error {
				if c.Op == vfs.ReadAt {
					calls.Add(1)
					bytes.Add(c.Size)
				}
				return nil
			})
			large := strings.Repeat("x", size)
			l := open(t, Options{FS: fsys, FirstSegmentSize: int64(5*size + 1<<20), SegmentSize: 64 << 20, NoZeros: true})
			l.append("first", large, large, "small", "smaller", large, "small", large)
			l.settle()
			kept := l.readerAt(1)
			ways := map[string]func(LSN) []byte{"Read": l.read}
			for name, read := range shortReads {
				ways[name] = func(lsn LSN) []byte { return read(l, kept, lsn).Data }
			}
			for name, read := range ways {
				for lsn := LSN(2); lsn <= l.LastLSN(); lsn++ {
					calls.Store(0)
					bytes.Store(0)
					require.True(t, l.want[lsn] == string(read(lsn)), "%s of record %d", name, lsn)
					require.LessOrEqual(t, bytes.Load(), int64(len(l.want[lsn])+5000), "%s of record %d", name, lsn)
					if lsn < l.LastLSN() && size < 4<<20 {
						require.EqualValues(t, 1, calls.Load(), "%s of record %d", name, lsn)
					}
				}
			}
		})
	}
}
