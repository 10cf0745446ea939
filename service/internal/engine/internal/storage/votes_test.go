package storage

import (
	"encoding/binary"
	"hash/crc32"
	"log/slog"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/waltest"
)

// votesOn opens a directory, and returns the second vote file of log 1.
func votesOn(t *testing.T, disk *waltest.Disk) *voteFile {
	d := New(Options{Path: "data", Disk: &Disk{Files: disk, Logs: disk.FS()}, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, d.OpenJournal())
	t.Cleanup(func() { d.Close() })
	f, _ := d.votesOf(1, votesPerFile)
	return f
}

func voteIn(t *testing.T, f *voteFile) string {
	state, err := f.get(3)
	require.NoError(t, err)
	return string(state)
}

func TestVotesSurviveOneFlippedBitAndNoticeTwo(t *testing.T) {
	f := votesOn(t, waltest.New(512))
	sound := f.encode(map[int][]byte{3: []byte("vote")})
	require.NoError(t, f.dir.makeFilelessDir(1))
	readWithFlips := func(offsets ...int) string {
		data := slices.Clone(sound)
		for _, off := range offsets {
			data[off%len(data)] ^= 1
		}
		require.NoError(t, f.dir.Replace(f.path(), data))
		f.mu.states = nil
		return voteIn(t, f)
	}
	for off := range sound {
		require.Equal(t, "vote", readWithFlips(off))
		healed, _ := f.dir.Read(f.path())
		require.Equal(t, sound, healed)
		require.Empty(t, readWithFlips(off, off+len(sound)/2))
	}
	other, _ := f.dir.votesOf(1, 0)
	require.NoError(t, f.dir.Replace(other.path(), sound))
	require.Empty(t, voteIn(t, other), "a misplaced file counts")
}

func TestVoteThatWasReadIsDurable(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		disk := waltest.New(512)
		f := votesOn(t, disk)
		require.NoError(t, f.put(3, []byte("old")))
		if restarts {
			require.NoError(t, f.dir.Replace(f.path()+".new", f.encode(map[int][]byte{3: []byte("new")})))
			require.NoError(t, disk.Rename(f.path()+".new", f.path()))
			disk = disk.Kill()
			f = votesOn(t, disk)
		} else {
			disk.Fail(waltest.Fault{Match: waltest.Call.Changes, Sticky: true, Err: syscall.ENOSPC})
			require.Error(t, f.put(3, []byte("new")))
			disk.Heal()
		}
		require.Equal(t, "new", voteIn(t, f))
		require.Equal(t, "new", voteIn(t, votesOn(t, disk.State().Oldest().Disk())), "a vote is forgotten")
	}
}

func TestOnlyTheNamesOfVoteFilesCount(t *testing.T) {
	f := votesOn(t, waltest.New(512))
	require.NoError(t, f.put(3, []byte("vote")))
	strays := []string{"votes-256.tmp", "votes-257"}
	for _, name := range strays {
		require.NoError(t, f.dir.Touch(filepath.Join(f.dir.LogDir(1), name)))
	}
	copies, others, err := f.dir.Replicas(1)
	require.NoError(t, err)
	require.Equal(t, []Copy{{Partition: 259}}, copies)
	require.Equal(t, strays, others)
}

func FuzzVotes(f *testing.F) {
	file, _ := New(Options{Memory: 1}).votesOf(1, 0)
	half := func(states map[int][]byte) []byte {
		data := file.encode(states)
		return data[:len(data)/2]
	}
	seed := half(map[int][]byte{3: []byte("vote")})
	f.Add(seed[:len(seed)-crc32.Size])
	f.Fuzz(func(t *testing.T, data []byte) {
		summed := binary.LittleEndian.AppendUint32(slices.Clone(data), crc32.ChecksumIEEE(data))
		for _, data := range [][]byte{data, summed} {
			states, sound := file.decode(data)
			require.True(t, sound || len(states) == 0)
			again, _ := file.decode(half(states))
			require.Equal(t, states, again)
		}
	})
}
