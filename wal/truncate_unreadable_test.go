package wal_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/badpage"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestTruncateBackPassesBadPagesThatItDoesNotNeed(t *testing.T) {
	data := func(lsn wal.LSN) []byte { return fmt.Appendf(nil, "<%d>%900s", lsn, "") }
	options := func(disk *waltest.Disk) *wal.Options { return &wal.Options{FS: disk.FS(), SegmentSize: 24 << 10} }
	disk := waltest.New(512)
	l, err := wal.Open("log", options(disk))
	require.NoError(t, err)
	for lsn := wal.LSN(1); lsn <= 45; lsn++ {
		_, err = l.Append(data(lsn))
		require.NoError(t, err)
	}
	require.NoError(t, l.Close())
	for _, page := range badpage.All(t, disk, "log") {
		for last := wal.LSN(2); last < 45; last += 3 {
			bad := page.Copy(disk)
			l, err := wal.Open("log", options(bad))
			if err != nil { // the page may hide the end
				page.IsBlamed(t, err)
				break
			}
			if err = l.TruncateBack(last); err != nil && (page.Hides(data(last)) || page.Off == segment.HeaderSize) {
				page.IsBlamed(t, err)
				require.Equal(t, wal.LSN(45), l.LastLSN())
				require.NoError(t, l.Close())
				continue
			}
			require.NoError(t, err)
			require.NoError(t, l.Close())
			l, err = wal.Open("log", options(bad))
			require.NoError(t, err, "after TruncateBack(%d)", last)
			require.Equal(t, last, l.LastLSN())
			got, err := l.Read(last, nil)
			require.NoError(t, err)
			require.Equal(t, data(last), got)
			require.NoError(t, l.Close())
		}
	}
}
