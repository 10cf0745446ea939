package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/cmd/walctl/internal/verify"
	"github.com/tidemark/tidemark/internal/shellquote"
	"github.com/tidemark/tidemark/internal/testkit/sample"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
)

func TestPlainLogCanKeepAllRecordsAroundZeros(t *testing.T) {
	fsys := memfs.NewMem()
	l := open(t, fsys)
	var want []string
	for n := 1; n <= 1000; n++ {
		appendAll(t, l, fmt.Sprintf("<%d>", n))
		want = append(want, fmt.Sprintf("<%d>", n))
	}
	require.NoError(t, l.Close())
	for _, name := range must(fsys.List(dir)) {
		data := read(t, fsys, dir+"/"+name)
		for _, record := range want[399:419] {
			data = bytes.Replace(data, []byte(record), make([]byte, len(record)), 1)
		}
		write(t, fsys, dir+"/"+name, data)
	}
	list := choices(t, fsys, dir)
	last := take(t, fsys, list[len(list)-1])
	require.Contains(t, last, "records 1 to 399, records 420 to 1000 (980 in all)")
	require.Contains(t, last, "skips records, without an error")
	l = open(t, fsys)
	defer l.Close()
	require.Equal(t, slices.Delete(want, 399, 419), wordsOf(l.Records(1)))
}

func TestReplacedSectorHidesNoOtherDamage(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		mem, _ := longLog(t, "meta")
		backUp(t, mem, copyOfLog)
		spoil(t, mem, "<20>xxxx")
		fsys := sector{path(3), 0, page}.on(mem)
		r := walctl(fsys, "", "repair", "-search", "0", dir)
		require.Contains(t, r.out, "replace the file")
		require.Contains(t, r.out, "cannot read record 20\n")
		endsAsVerify(t, fsys, dir, r)
		require.Equal(t, exitSound, repairFrom(t, fsys, copyOfLog).exit)
	})
}

// Zeros in the place of the sector would also let Open pass the end that the newest segment has lost.
func TestSectorIsNotBlamedForOtherDamageThatKeepsTheLogFromOpening(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		for _, harm := range []func(*memfs.Mem){
			func(mem *memfs.Mem) { cutFile(t, mem, path(4), 3*page) },
			func(mem *memfs.Mem) { spoil(t, mem, "<48>xxxx") },
		} {
			mem, _ := longLog(t, "meta")
			fsys := sectorWith(t, mem, "<20>").on(mem)
			harm(mem)
			require.NotContains(t, stepsOf(choices(t, fsys, dir)), verify.Gaps)
			answers(t, fsys, "repair -search 0 -accept-loss 19-23 log", exitError, "the log has other damage too")
		}
	})
}

func TestOnlyTheSameChoiceCountsAsTaken(t *testing.T) {
	fsys := threeSegments(t)
	spoil(t, fsys, "three")
	answers(t, fsys, "repair -accept-loss 3-6 -reuse-lsns log", exitSound, "done: ")
	answers(t, fsys, "repair -accept-loss 3-6 -reuse-lsns log", exitSound, "an earlier run has taken this choice")
	answers(t, fsys, "repair -accept-loss 3-6 -drop-all log", exitError, "no record was given up")
}

func TestNodeWantsConsentAfterItsFrontWasMadeAgain(t *testing.T) {
	fsys := voter(t)
	remove(t, fsys, "log/"+segment.FrontName)
	answers(t, fsys, "repair log", exitSound, "walctl accept log")
	require.ErrorIs(t, startNode(fsys, dir), wal.ErrRestored)
}

// The sample has a repair that was killed after it had moved the old files aside, and some of the new ones in.
func TestUnfinishedRepairOfTheSampleIsUndone(t *testing.T) {
	t.Chdir(sample.Unpack(t, "unfinished-1", "b194fcf944cd77035ecfe80bd08dd6fb0acad8ecbbe84f958cbf30c053d003c1"))
	const command = "repair -accept-loss 42-42 -renumber log"
	for _, line := range []string{"verify log", "repair log", "recover log out", "append log", "backup log copy", "ls log"} {
		answers(t, vfs.OS(), line, exitError, "walctl repair -accept-loss 42-42 -renumber "+shellquote.Word(must(vfs.OS().Abs(dir)))) // the sample is a copy
	}
	answers(t, vfs.OS(), "repair -accept-loss 42-100 -reuse-lsns log", exitError, "walctl repair -undo log")
	require.NoError(t, os.CopyFS("other", os.DirFS(dir)))
	answers(t, vfs.OS(), "repair -undo other", exitCorrupt, "missing: record 42")
	answers(t, vfs.OS(), command, exitSound, "records 1 to 99")
}

// Up to 1a442383, a restore has the file RESTORING, and an import only its hidden directory.
func TestUnfinishedCopyOfAnOlderReleaseIsNoDamagedLog(t *testing.T) {
	for _, mark := range []string{"RESTORING", ".import/FRONT"} {
		t.Chdir(t.TempDir())
		require.Zero(t, walctl(vfs.OS(), typed, "append", dir).exit)
		succeeds(t, vfs.OS(), "export", dir, "saved")
		require.NoError(t, os.MkdirAll(filepath.Dir("log/"+mark), 0o700))
		require.NoError(t, os.Rename("log/FRONT", "log/"+mark))
		answers(t, vfs.OS(), "repair log", exitError, "run it again")
		answers(t, vfs.OS(), "import saved log", exitSound, "")
		answers(t, vfs.OS(), "verify log", exitSound, "records 1 to 2")
	}
}
