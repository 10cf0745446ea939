package main

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// everything returns a log with a batch, metas, truncations at both ends, a rotation, and a
// segment made in advance.
func everything(t *testing.T) *memfs.Mem {
	fsys := memfs.NewMem()
	l := open(t, fsys)
	appendAll(t, l, "alpha", "beta\x00\xff", "")
	var b wal.Batch
	b.SetMeta([]byte("term 1"))
	b.Add([]byte("in a batch"))
	b.Add([]byte("of two"))
	_, err := l.AppendBatch(&b)
	require.NoError(t, err)
	untrimmed := read(t, fsys, path(1))
	require.NoError(t, l.TruncateBack(4))
	appendAll(t, l, "instead")
	require.NoError(t, l.Rotate())
	appendAll(t, l, string(make([]byte, 4500))) // more than half a segment, so the log makes the next one
	require.NoError(t, l.TruncateFront(2))
	synctest.Wait() // for the work in the background
	left := fsys.Clone()
	require.NoError(t, l.Close())
	write(t, left, path(1), untrimmed) // as if the process had died before it freed the space
	return left
}

func TestLogWithEverythingInIt(t *testing.T) {
	inFixedWorld(t, func(t *testing.T) {
		fsys := everything(t)
		golden(t, "everything", session(fsys, "ls log", "dump log", "dump -groups log", "verify log"))
	})
}

// TestCheckpoint shows a checkpoint that is sound, although its last segment has a seal. A later segment
// with a record makes it ambiguous, since no staged FRONT shows that a backup has put it there.
func TestCheckpoint(t *testing.T) {
	inFixedWorld(t, func(t *testing.T) {
		fsys := memfs.NewMem()
		l := open(t, fsys)
		appendAll(t, l, "one", "two")
		_, err := l.Checkpoint("copy")
		require.NoError(t, err)
		left := session(fsys, "ls copy", "dump -groups copy", "dump copy/FRONT", "dump -json copy/FRONT", "verify copy")
		appendAll(t, l, "three")
		require.NoError(t, l.Rotate())
		synctest.Wait() // for the seal
		require.NoError(t, fsys.Link(path(2), "copy/0000000000000002.seg"))
		golden(t, "checkpoint", left+session(fsys, "ls copy", "verify copy"))
		require.NoError(t, l.Close())
	})
}

func TestTornTail(t *testing.T) {
	inFixedWorld(t, func(t *testing.T) {
		fsys := crashed(t, "one", "two", string(make([]byte, 2000)))
		b := read(t, fsys, path(1))
		clear(b[4416:5632]) // sectors of the last group that never reached the disk
		b[6000] = 1
		write(t, fsys, path(1), b)
		golden(t, "torn", session(fsys, "ls log", "dump log", "dump -groups log", "verify log", "verify -expect 2 log", "verify -expect 3 log"))
	})
}

func TestDamagedSegment(t *testing.T) {
	inFixedWorld(t, func(t *testing.T) {
		fsys := threeSegments(t)
		flip(t, fsys, path(2), "four")
		write(t, fsys, "log/notes.txt", nil)
		golden(t, "damaged", session(fsys, "ls log", "dump log", "dump -groups log", "verify log"))
	})
}
