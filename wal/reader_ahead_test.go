package wal

import (
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
)

// A bubble fails if a goroutine outlives it. No test here closes its reader.

// longLog returns a log with 1,000 records of 4 KiB in one segment.
func longLog(t *testing.T, fsys FS) *testLog {
	l := open(t, Options{FS: fsys, SegmentSize: 5 << 20, firstSegment: 5 << 20})
	l.reset(1) // so the segment after another reset has its pieces at the same offsets
	return l.fillWith(1000, 4<<10)
}

func (l *testLog) fillWith(n, size int) *testLog {
	for range n {
		head := fmt.Sprintf("record %d life %d ", l.LastLSN()+1, l.life)
		l.append(head + strings.Repeat("x", size-len(head)))
	}
	return l
}

// readerAhead returns a reader after record 200. Its helper has read all the pieces that it wants, or waits
// for the disk. A reader that overtakes its helper reads later pieces itself, so this one lets the helper go first.
func (l *testLog) readerAhead() *Reader {
	r := l.readerAt(1)
	for lsn := LSN(1); lsn <= 200; lsn++ {
		l.steps(r, lsn, lsn)
		synctest.Wait()
	}
	return r
}

func TestLongScanReadsAheadAndLeavesNoGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newGate(NewMemFS())
		l := longLog(t, disk)
		disk.shut(t, func(c vfs.Call) bool { return c.Op == vfs.ReadAt && c.Off > 1<<20 }, nil)
		l.readerAhead()
		require.True(t, disk.held(), "no read goes on")

		closed := begin(l.Close)
		synctest.Wait()
		require.Empty(t, closed, "Close has not waited for the read")
		disk.open()
		require.NoError(t, <-closed)
	})
}

func TestPiecesOfDroppedRecordsAreNotRead(t *testing.T) {
	for name, drop := range map[string]func(l *testLog){
		"back":  func(l *testLog) { l.truncateBack(200) },
		"reset": func(l *testLog) { l.reset(1) },
		"front": func(l *testLog) {
			require.NoError(l.t, l.Rotate())
			l.truncateFront(1001)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := longLog(t, nil)
				readers := []*Reader{l.readerAhead(), l.view().readerAhead()}
				drop(l)
				l.life++
				l.fillWith(1500, 4<<10)
				later()
				for _, r := range readers {
					from := LSN(201)
					if name != "back" || r.log != l.Log {
						from = l.FirstLSN()
						require.NoError(t, r.Seek(from))
					}
					l.goesOn(r, from, l.LastLSN())
				}
			})
		})
	}
}

func TestLongScanReturnsAllRecordsBeforeAReadError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var broken atomic.Bool
		l := longLog(t, intercept(NewMemFS(), func(c vfs.Call) error {
			if c.Op == vfs.ReadAt && c.Off > 2<<20 && broken.Load() {
				return syscall.EIO
			}
			return nil
		}))
		broken.Store(true)
		r := l.reader(1, 495)
		for r.Next() {
			synctest.Wait()
		}
		require.ErrorIs(t, r.Err(), syscall.EIO)
		broken.Store(false)
		require.NoError(t, r.Seek(1))
		l.goesOn(r, 1, 1000)
	})
}

func TestLongScanOfAGrowingLogWithAllSizes(t *testing.T) {
	l := longLog(t, nil)
	r := l.reader(1, 1000)
	for _, size := range []int{32<<10 - 16, 32<<10 - 15, 1001, 256 << 10, 2 << 20} {
		from := l.LastLSN() + 1
		l.fillWith(2<<20/size, size)
		l.goesOn(r, from, l.LastLSN())
	}
	l.goesOn(l.readerAt(1), 1, l.LastLSN())
}
