package main

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs/memfs"
)

func TestBackupOfARaftNodeHasItsSnapshot(t *testing.T) {
	fsys := memfs.NewMem()
	l := open(t, fsys)
	defer l.Close()
	appendAll(t, l, "one", "two", "three")
	takeSnapshot(t, fsys, l, 1)
	require.Zero(t, walctl(fsys, "", "backup", dir, "copy").exit)
	takeSnapshot(t, fsys, l, 2)
	r := walctl(fsys, "", "backup", dir, "copy")
	require.Zero(t, r.exit, r.errors)
	require.Empty(t, r.errors)
	name, whole := raftSnapshot(2)
	want := []string{"0000000000000001.seg", "FRONT", "LOCK", name}
	require.Equal(t, want, must(fsys.List("copy")))
	require.Equal(t, whole, read(t, fsys, filepath.Join("copy", name)))

	takeSnapshot(t, fsys, l, 3)
	name, _ = raftSnapshot(3)
	zero(t, fsys, filepath.Join(dir, name), 0, 4)
	r = walctl(fsys, "", "backup", dir, "copy")
	require.NotZero(t, r.exit)
	require.Contains(t, r.errors, name+": checksum mismatch")
	require.Equal(t, want, must(fsys.List("copy")))
}

func TestBackupNamesTheFilesThatItLeavesOut(t *testing.T) {
	fsys := threeSegments(t)
	write(t, fsys, filepath.Join(dir, "notes.txt"), []byte("mine"))
	write(t, fsys, filepath.Join(dir, ".repaired-20000101T000000.000000000"), []byte("of repair"))
	r := walctl(fsys, "", "backup", dir, "copy")
	require.Zero(t, r.exit)
	require.Equal(t, "walctl: backup: log/notes.txt is not part of the log, and was not copied\n", withSlashes(r.errors))
}

func TestBackupNamesTheRecordsOfATailThatItLacks(t *testing.T) {
	fsys := crashed(t, "one", "two", "three")
	flip(t, fsys, path(1), "three")
	r := walctl(fsys, "", "backup", dir, "copy")
	require.Zero(t, r.exit)
	require.Contains(t, r.errors, "the backup lacks record 3")
}
