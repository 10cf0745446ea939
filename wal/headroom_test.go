package wal

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestOnlyRecordsTakeTheHeadroom(t *testing.T) {
	kindsOfLog(t, 16*mib, func(t *testing.T, disk *memfs.Mem, o Options) {
		o.Headroom = 4 * mib
		var logs []*testLog
		for i := range 20 {
			logs = append(logs, openAt(t, fmt.Sprint("log", i), o))
		}
		for freeOn(t, disk) > o.Headroom {
			logs[0].write(16 * kib)
			logs = append(logs[1:], logs[0])
		}
		before := freeOn(t, disk)
		require.Greater(t, before, o.Headroom-64*kib, "free bytes")

		late := openAt(t, "late", o)
		late.write(mib)
		pass(time.Second)
		require.Greater(t, freeOn(t, disk), before-mib*3/2, "free bytes after 1 MiB of records")
		require.Less(t, late.unused(disk)-(16*mib-before), int64(32*kib), "bytes reserved in the headroom")
	})
}

func TestSmallSegmentGrowsInPlace(t *testing.T) {
	kindsOfLog(t, 256*mib, func(t *testing.T, disk *memfs.Mem, o Options) {
		o.FirstSegmentSize, o.GrowTo = MinSegmentSize, 256*kib
		l := openAt(t, "log", o)
		before := freeOn(t, disk)
		l.write(16 * kib)
		require.LessOrEqual(t, before-freeOn(t, disk), int64(64*kib), "bytes for 16 KiB of records")
		l.write(208 * kib)
		require.Len(t, l.Segments(), 1)
		l.write(mib)
		require.Greater(t, len(l.Segments()), 1)
	})
}
