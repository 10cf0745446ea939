package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
)

// onFullDisks runs the command with more and more free space, each time on a copy of mem. If it fails, it runs again
// with enough space, as the error says. Then check gets the disk.
func onFullDisks(t *testing.T, mem *memfs.Mem, line string, check func(vfs.FS)) {
	failures := 0
	for free, exit := int64(0), exitError; exit != exitSound; free += page {
		disk := memfs.NewCrashFrom(mem.Clone(), 512)
		disk.SetLimit(disk.Used() + free)
		r := walctl(disk, "", strings.Fields(line)...)
		disk.SetLimit(1 << 30)
		exit = r.exit
		if exit != exitSound {
			failures++
			require.Contains(t, r.errors, "free space on that disk, and run this command again", "%d bytes are free", free)
			answers(t, disk, line, exitSound, "")
		}
		check(disk)
	}
	require.NotZero(t, failures)
}

func TestAcceptedLossOnAFullDiskCanBeRepeated(t *testing.T) {
	mem := voter(t)
	spoil(t, mem, "five")
	inStillTime(t, func(t *testing.T) {
		onFullDisks(t, mem, "repair -search 0 -accept-loss 5-6 -reuse-lsns log", func(fsys vfs.FS) {
			require.False(t, vfs.HasFile(fsys, "log/.giving-up"))
			require.ErrorIs(t, startNode(fsys, dir), wal.ErrRestored)
			answers(t, fsys, "verify log", exitSound, "records 1 to 4")
		})
	})
}

func TestGivingUpABadSectorOnAFullDiskCanBeRepeated(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		_, mem := longLog(t, "meta")
		s := sectorWith(t, mem, "<48>")
		for free := int64(32 << 10); ; free += page {
			disk := memfs.NewCrashFrom(mem.Clone(), 512)
			disk.SetLimit(disk.Used() + free)
			fsys := s.on(disk)
			r := walctl(fsys, "", "repair", "-search", "0", "-accept-loss", "46-50", dir)
			disk.SetLimit(1 << 30)
			if r.exit == exitError {
				require.Contains(t, r.errors, "run this command again")
				answers(t, fsys, "repair -search 0 -accept-loss 46-50 log", exitCorrupt, "the program starts, but cannot read records 46 to 50\n")
			}
			require.Equal(t, []wal.LSN{46, 47, 48, 49, 50}, lacking(t, fsys, r.errors))
			if r.exit != exitError {
				return
			}
		}
	})
}

func TestFailedLossOfAJournalMarksNoLogBesideIt(t *testing.T) {
	inStillTime(t, func(t *testing.T) {
		_, mem := journalOfEast(t)
		write(t, mem, "root/journal/0000000000000001.seg", nil)
		command := printedLoss.FindStringSubmatch(walctl(mem, "", "repair", "root/journal").out)[1]
		disk := memfs.NewCrashFrom(mem, 512)
		disk.SetLimit(disk.Used())
		answers(t, disk, command, exitError, "no space")
		require.False(t, vfs.HasFile(disk, "root/east/.giving-up"))
	})
}
