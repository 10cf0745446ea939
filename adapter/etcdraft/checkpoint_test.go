package etcdraft_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/adapter/etcdraft"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// dumpCheckpoint opens the checkpoint as a power loss would leave it.
func dumpCheckpoint(t *testing.T, d *waltest.Disk) string {
	t.Helper()
	s, err := etcdraft.Open("copy", accepting(d.State().Oldest().Disk()))
	require.NoError(t, err)
	defer s.Close()
	return dump(s)
}

func TestCheckpointHasTheSnapshot(t *testing.T) {
	s, d := filled(t, update{HardState: hard(1, 1, 4), Entries: entries(1, 1, 1, 1, 1, 1)})
	for _, change := range []func() error{
		func() error { return nil },
		func() error { return s.CreateSnapshot(2, voters(1), []byte("two")) },
		func() error { return s.Compact(2) },
		func() error { return s.CreateSnapshot(4, voters(1), []byte("four")) },
		func() error { return s.Save(update{HardState: hard(2, 0, 9), Snapshot: snapshot(9, 2)}) },
	} {
		require.NoError(t, change())
		last, err := s.Checkpoint("copy")
		require.NoError(t, err)
		require.Equal(t, must(s.LastIndex()), last)
		require.Equal(t, dump(s), dumpCheckpoint(t, d))
	}
	require.ErrorIs(t, errOf(d.Stat("copy/snapshot-00000000000000000004")), os.ErrNotExist)
}

func TestCheckpointOfTheLogHasTheSnapshotToo(t *testing.T) {
	s, d := filled(t, update{HardState: hard(1, 1, 3), Snapshot: snapshot(3, 1)})
	require.NoError(t, errOf(s.Log().Checkpoint("copy")))
	require.Equal(t, dump(s), dumpCheckpoint(t, d))
}

func TestCheckpointRefusesADamagedSnapshot(t *testing.T) {
	s, d := filled(t, update{HardState: hard(1, 1, 3), Snapshot: snapshot(3, 1)})
	require.NoError(t, errOf(s.Checkpoint("copy")))
	was := dump(s)
	require.NoError(t, s.Save(update{HardState: hard(2, 0, 9), Snapshot: snapshot(9, 2)}))
	file := must(d.OpenFile(snapshotFiles(d)[0], os.O_WRONLY, 0))
	require.NoError(t, errOf(file.Write([]byte("damage"))))
	require.NoError(t, file.Close())
	require.ErrorIs(t, errOf(s.Checkpoint("copy")), wal.ErrCorrupt)
	require.Equal(t, was, dumpCheckpoint(t, d))
}
