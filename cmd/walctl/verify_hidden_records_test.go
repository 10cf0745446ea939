package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

// withFrontOfABackup returns a log with the records 1 to 5, and the FRONT of a backup that ends within its first segment.
func withFrontOfABackup(t *testing.T) *memfs.Mem {
	fsys := memfs.NewMem()
	l := open(t, fsys)
	appendAll(t, l, "one", "two")
	require.Zero(t, walctl(fsys, "", "backup", dir, "backup").exit)
	appendAll(t, l, "three")
	require.NoError(t, l.Rotate())
	appendAll(t, l, "four", "five")
	var b wal.Batch
	b.SetMeta([]byte("newer"))
	must(l.AppendBatch(&b))
	require.NoError(t, l.Close())
	write(t, fsys, "log/FRONT", read(t, fsys, "backup/FRONT"))
	return fsys
}

func TestVerifyNamesTheRecordsThatAFrontHidesAndTheWayBack(t *testing.T) {
	fsys := withFrontOfABackup(t)
	r := walctl(fsys, "", "verify", dir)
	require.Equal(t, exitAmbiguous, r.exit, "verify does not warn")
	require.Contains(t, r.out, "ends the log at LSN 2, but the directory also has records 3 to 5 and a newer meta\n")
	require.Contains(t, r.out, "do not start the program")
	choose(t, fsys, dir, verify.Rebuild)
	require.Zero(t, walctl(fsys, "", "verify", "-expect", "5", dir).exit)
	l := open(t, fsys)
	defer l.Close()
	require.Equal(t, "newer", string(l.Meta()))
}

func TestWayBackFromABackupOverATruncatedLogKeepsItsRecords(t *testing.T) {
	fsys := threeSegments(t)
	answers(t, fsys, "backup log backup", exitSound, "")
	copyDir(t, fsys, "backup", fsys, "copy") // without links
	for _, line := range []string{"append log", "append log", "truncate -before 9 log"} {
		answers(t, fsys, line, exitSound, "")
	}
	for _, name := range must(fsys.List("copy")) {
		write(t, fsys, "log/"+name, read(t, fsys, "copy/"+name))
	}
	answers(t, fsys, "verify log", exitAmbiguous, "also has records 9 to 10")
	choose(t, fsys, dir, verify.KeepLater)
	answers(t, fsys, "verify log", exitSound, "records 9 to 10")
}

func TestVerifyNamesTheFilesThatWereSetAsideAndTheWayBack(t *testing.T) {
	fsys := withFrontOfABackup(t)
	require.NoError(t, open(t, fsys).Close())
	r := walctl(fsys, "", "verify", dir)
	require.Zero(t, r.exit)
	require.Contains(t, r.out, ": 0000000000000001.seg.quarantined 0000000000000002.seg.quarantined\n")

	require.NoError(t, fsys.Mkdir("aside"))
	for _, name := range must(fsys.List(dir)) {
		if bare, ok := strings.CutSuffix(name, segment.QuarantinedExt); ok {
			write(t, fsys, filepath.Join("aside", bare), read(t, fsys, filepath.Join(dir, name)))
		}
	}
	walctl(fsys, "", "recover", "aside", "saved.wal")
	require.Contains(t, walctl(fsys, "", "import", "saved.wal", "new").out, "records 1 to 5")
}
