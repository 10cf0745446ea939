package main

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// raftMeta is the meta of an etcdraft node with the entries 1 to 3, and a snapshot at index.
func raftMeta(index byte) string {
	return "etcdraft/1\n" + string([]byte{1, 0, 3, 0, 0, 3, 1, 1, index, 0, 0, 0})
}

// raftSnapshot returns the name and the bytes of the snapshot file at index.
func raftSnapshot(index byte) (name string, b []byte) {
	b = append([]byte("etcdraft snapshot/1\n\x04\x10"), index, 0x18, 1)
	b = append(b, "state"...)
	return fmt.Sprintf("snapshot-%020d", index), binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

// takeSnapshot does what the node does: it writes the file, then the meta, and removes the older file.
func takeSnapshot(t *testing.T, fsys vfs.FS, l *wal.Log, index byte) {
	name, b := raftSnapshot(index)
	write(t, fsys, filepath.Join(dir, name), b)
	appendMeta(l, raftMeta(index))
	if older, _ := raftSnapshot(index - 1); index > 1 {
		require.NoError(t, fsys.Remove(filepath.Join(dir, older)))
	}
}

func buildRaftNode(t *testing.T, fsys vfs.FS, l *wal.Log) {
	appendAll(t, l, "one", "two", "three")
	takeSnapshot(t, fsys, l, 1)
}

func raftNode(t *testing.T) *memfs.Mem {
	fsys := memfs.NewMem()
	l := open(t, fsys)
	buildRaftNode(t, fsys, l)
	require.NoError(t, l.Close())
	return fsys
}

func TestSnapshotThatANodeReplacesIsNotMissing(t *testing.T) {
	change := func(t *testing.T, fsys vfs.FS, l *wal.Log) { takeSnapshot(t, fsys, l, 2) }
	beside(t, "verify log", buildRaftNode, change, func(t *testing.T, r result, _, _ string) {
		require.Zero(t, r.exit, r.out)
		require.NotContains(t, r.out, "Not part of the log")
	})
	for _, line := range []string{"export log -", "recover -json log -"} {
		beside(t, line, buildRaftNode, change, func(t *testing.T, r result, before, after string) {
			require.Zero(t, r.exit, r.errors)
			require.Contains(t, []string{before, after}, imported(t, r.out))
		})
	}
}

func TestLostSnapshotIsReported(t *testing.T) {
	name, whole := raftSnapshot(1)
	_, other := raftSnapshot(2)
	for what, b := range map[string][]byte{"missing": nil, "cut": whole[:len(whole)-1], "another": other} {
		inStillTime(t, func(t *testing.T) {
			fsys := raftNode(t)
			require.NoError(t, fsys.Rename(filepath.Join(dir, name), "kept"))
			if b != nil {
				write(t, fsys, filepath.Join(dir, name), b)
			}
			for _, line := range []string{"verify log", "repair log", "export log out", "recover log saved"} {
				r := walctl(fsys, "", strings.Fields(line)...)
				require.Equal(t, exitCorrupt, r.exit, "%s: %s", what, line)
				require.Contains(t, r.out+r.errors, name)
			}
			require.Contains(t, walctl(fsys, "", "import", "saved", "copy").errors, "needs the file "+name)
			require.Zero(t, walctl(fsys, "", "import", "-records-only", "saved", "bare").exit)
			require.Zero(t, walctl(fsys, "", "import", "-snapshot", "kept", "saved", "copy").exit)
			require.Equal(t, whole, read(t, fsys, filepath.Join("copy", name)))
		})
	}
}

func TestImportRefusesALogThatTheNodeWould(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		saved := walctl(raftNode(t), "", "export", dir, "-").out
		require.Contains(t, imported(t, saved, "-from=3"), "the raft node needs the records 1 to 3")
		require.Contains(t, imported(t, saved, "-from=3", "-records-only"), "record 3: three")
	})
}
