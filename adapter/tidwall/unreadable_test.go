package wal

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/badpage"
	"github.com/tidemark/tidemark/wal/waltest"
)

func TestBadPageCostsOnlyItsEntries(t *testing.T) {
	data := func(index uint64) []byte { return fmt.Appendf(nil, "<%d>%400s", index, "") }
	d := waltest.New(512)
	o := onDisk(d)
	o.SegmentSize = 24 << 10
	l := open(t, "log", o)
	for index := uint64(1); index <= 100; index++ {
		require.NoError(t, l.Write(index, data(index)))
	}
	require.NoError(t, l.Close())
	lost := 0
	for _, page := range badpage.All(t, d, "log") {
		l, err := Open("log", onDisk(page.Copy(d)))
		if err != nil { // the page may hide the end
			page.IsBlamed(t, err)
			continue
		}
		require.Equal(t, uint64(100), must(l.LastIndex()))
		for index := uint64(1); index <= 100; index++ {
			got, err := l.Read(index)
			if err != nil && page.Hides(data(index)) {
				page.IsBlamed(t, err)
				lost++
				continue
			}
			require.NoError(t, err)
			require.Equal(t, data(index), got)
		}
		require.NoError(t, l.Write(101, nil))
		require.NoError(t, l.TruncateFront(101))
		require.NoError(t, l.Close())
	}
	require.NotZero(t, lost)
}
