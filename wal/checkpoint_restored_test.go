package wal

import (
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

// The newer checkpoint may be the only copy of the lost records.
func TestRestoredLogKeepsItsNewerCheckpoint(t *testing.T) {
	for _, more := range []int{5, 500} { // with 5, the restored log has another segment with the name of the newest one
		mem := memfs.NewMem()
		l := open(t, Options{FS: mem, SegmentSize: small}).fill(5)
		l.checkpoint("older")
		l.fill(more)
		l.truncateFront(l.LastLSN())
		want := l.checkpoint("newer")
		l.close()
		restored := openAt(t, "older", Options{FS: mem, SegmentSize: small})
		failsWith(t, second(restored.Checkpoint("newer")), fs.ErrExist, "newer than the log")
		l.isCheckpoint("newer", want)
	}
}

// A copied file ends where the log ended in that segment. After a restore the log may end later in
// it.
func TestCheckpointCompletesAShortSegment(t *testing.T) {
	mem := memfs.NewMem()
	o := Options{FS: withoutLinks(mem), SegmentSize: small}
	l := open(t, o).fill(20)
	l.checkpoint("older")
	l.truncateBack(3)
	l.checkpoint("newer")
	l.close()
	for _, name := range []string{"FRONT", lastSegment(t, mem, "newer")} { // as if it had been interrupted
		require.NoError(t, mem.Remove("newer/"+name))
	}
	restored := openAt(t, "older", o)
	restored.isCheckpoint("newer", restored.checkpoint("newer"))
}
