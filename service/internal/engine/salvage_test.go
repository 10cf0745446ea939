package engine

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/shellquote"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

func TestDropDamagedGivesUpOnlyTheDamagedRecords(t *testing.T) {
	t.Parallel()
	// The offsets below 12 are in runs, and the others in the tail.
	for _, damaged := range [][]uint64{{0, 5, 6, 11}, {12, 20, 21}} {
		t.Run(fmt.Sprint(damaged), func(t *testing.T) {
			r := onFiles(t, compacting())
			r.setMany("k", 12)
			require.NoError(t, r.CompactLog(ctx, "a"))
			r.setMany("l", 12)
			want := strings.Fields(r.words())
			require.NoError(t, r.Close())
			for _, offset := range slices.Backward(damaged) {
				if want = slices.Delete(want, int(offset), int(offset)+1); offset < 12 {
					r.flipInRun(offset)
				} else {
					r.flip(offset)
				}
			}
			r.open()
			require.Contains(t, requireReason(t, reason.Corrupt, r.CompactLog(ctx, "a")).Message, "--drop-damaged")

			dropped, err := r.DropDamaged(ctx, "a")
			require.NoError(t, err)
			var lost []uint64
			for _, span := range dropped[0] {
				for offset := span.From; offset < *span.Before; offset++ {
					lost = append(lost, offset)
				}
			}
			require.Equal(t, damaged, lost)
			require.NoError(t, r.CompactionErr())
			r.restart()
			r.compactTo(strings.Join(want, " "))
			require.Equal(t, Sound, r.verify().Verdict)
		})
	}
}

func TestAMemberDropsNoDamagedRecords(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		f.nodes[0].reconfigure(func(*pb.LogConfig) {})
		_, err := f.nodes[0].DropDamaged(ctx, "a")
		require.Contains(t, requireReason(t, reason.Invalid, err).Message, "member")
	})
}

func TestAdviceForAMemberNamesTheRepairFirstAndKeepsTheMajority(t *testing.T) {
	withFleet(t, 1, func(f *fleet) {
		a := f.nodes[0]
		a.fill(100, 1)
		require.NoError(t, a.stop())
		files := a.export()
		files.flip(10)
		check := func(advice string) {
			t.Helper()
			before, _, replaces := strings.Cut(advice, "move its directory away")
			require.True(t, replaces, advice)
			require.Contains(t, before, "walctl repair "+shellquote.Word(files.path("wal")))
			require.Contains(t, before, "majority")
		}
		_, onA := files.verdicts(Sound, Damaged)
		require.Contains(t, onA.Findings[0].Advice, "walctl repair "+shellquote.Word(files.path("wal")))

		options := a.options
		options.Dir, options.Disk = files.options.Dir, nil
		note := "log a: " + filepath.Join(files.path("wal"), "0000000000000001.seg") + ": checksum mismatch\n" // as an older version has left it
		require.NoError(t, os.WriteFile(filepath.Join(options.Dir, damagedName), []byte(note), 0o600))
		_, err := Open(options)
		check(requireReason(t, reason.Corrupt, err).Message)
		check(CheckDirectory(options).Error())

		// A repair cannot bring back entries that the member has forgotten.
		require.NoError(t, os.WriteFile(filepath.Join(options.Dir, damagedName), []byte("log a: entries are lost\n"), 0o600))
		require.NotContains(t, CheckDirectory(options).Error(), "start the member")
	})
}
