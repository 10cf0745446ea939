package wal

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// Only the earlier checkpoint has the dropped records, and their space is all that the disk has.
func TestCheckpointOnADiskThatTheEarlierOneFills(t *testing.T) {
	mem := memfs.NewMem()
	l := open(t, Options{FS: mem, SegmentSize: small}).fillSegments(12)
	old := l.checkpoint("copy")
	l.fill(1).settle()
	l.truncateFront(old.Last())
	l.settle()
	was := filesIn(t, mem, "copy")
	mem.SetLimit(1)
	for _, by := range []*testLog{l, l.view()} {
		require.ErrorIs(t, second(by.Checkpoint("copy")), ErrNoSpace)
		require.Equal(t, was, filesIn(t, mem, "copy"))
	}
	mem.SetLimit(0)
	l.isCheckpoint("copy", l.checkpoint("copy"))
}
