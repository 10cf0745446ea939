package streams

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// backupWithNodes returns a disk whose directory "copy" has the streams "a" and "b" of raft nodes, and the stream "plain".
func backupWithNodes(t *testing.T) *waltest.Disk {
	disk := waltest.New(512)
	set, err := Open("set", &Options{Log: wal.Options{FS: disk.FS()}})
	require.NoError(t, err)
	var b Batch
	b.Create("a", 1).SetMeta([]byte("hashiraft/1\n"))
	b.Create("b", 1).SetMeta([]byte("etcdraft/g1\n"))
	b.Create("plain", 1).SetMeta([]byte("other"))
	require.NoError(t, errors.Join(set.AppendBatch(&b), set.Checkpoint("copy"), set.Close()))
	return disk
}

func openCopy(t *testing.T, disk *waltest.Disk) *Set {
	set, err := Open("copy", &Options{Log: wal.Options{FS: disk.FS()}})
	require.NoError(t, err)
	t.Cleanup(func() { set.Close() })
	return set
}

func refusedStreams(set *Set) (names []string) {
	for _, st := range set.Streams() {
		if errors.Is(set.CheckRestored(st), wal.ErrRestored) {
			names = append(names, st.Name())
		}
	}
	return names
}

func TestEachRaftNodeInACopyKeepsItsMarkUntilItIsAccepted(t *testing.T) {
	disk := backupWithNodes(t)
	require.NoError(t, openCopy(t, disk).Close())
	_, err := Open("copy", &Options{Log: wal.Options{FS: disk.FS(), RefuseRestored: true}})
	require.ErrorIs(t, err, wal.ErrRestored)

	set := openCopy(t, disk)
	require.Equal(t, []string{"a", "b"}, refusedStreams(set))
	require.NoError(t, set.AcceptRestored(set.Streams()[0]))
	require.Equal(t, []string{"b"}, refusedStreams(set))

	disk = disk.State().Oldest().Disk()
	set = openCopy(t, disk)
	require.Equal(t, []string{"b"}, refusedStreams(set))
	require.NoError(t, set.Streams()[1].Delete())
	var b Batch
	b.Create("b", 1).SetMeta([]byte("etcdraft/g1\n"))
	require.NoError(t, errors.Join(set.AppendBatch(&b), set.Close()))

	set, err = Open("copy", &Options{Log: wal.Options{FS: disk.FS(), RefuseRestored: true}})
	require.NoError(t, err, "a node that has joined again needs no consent")
	require.Empty(t, refusedStreams(set))
	require.NoError(t, set.Close())
}

func TestNoCrashInTheFirstOpenOfACopyLosesAMark(t *testing.T) {
	disk := backupWithNodes(t)
	states := make(chan *waltest.State, 1000)
	disk.OnChange(func(waltest.Call) { states <- disk.State() })
	require.NoError(t, openCopy(t, disk).Close())
	close(states)
	for state := range states {
		for _, after := range []*waltest.Disk{state.Oldest().Disk(), state.Newest().Disk()} {
			require.Equal(t, []string{"a", "b"}, refusedStreams(openCopy(t, after)))
		}
	}
}

// The sample is a restored backup with the raft nodes "a" and "b". Only "a" was accepted.
func TestAStoredSetKeepsTheMarkOfAStream(t *testing.T) {
	dir := sample.Unpack(t, "91221b69-marked", "ec4b371a1b91705cead782fda6ac28768a47c7abef5f3895c18cb5f815740b15")
	set, err := Open(filepath.Join(dir, "set"), nil)
	require.NoError(t, err)
	require.Equal(t, []string{"b"}, refusedStreams(set))
	for _, st := range set.Streams() {
		record, err := st.Read(1, nil)
		require.NoError(t, err)
		require.Equal(t, st.Name(), string(record))
	}
	require.NoError(t, set.Close())
}
