package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// repaired makes all repairs, and returns what Rescue finds then.
func (d *dir) repaired() string {
	d.Helper()
	cfg := Config{FS: d.fs, Dir: "log"}
	for range 8 {
		repairs, err := FindRepairs(cfg, 0)
		require.NoError(d, err)
		if len(repairs) == 0 {
			return d.rescued()
		}
		for _, r := range repairs {
			require.NoError(d, r.Apply(cfg, func(string, int64, []byte) error { return nil }), r.String())
		}
	}
	require.Fail(d, "the repairs never end")
	return ""
}

func TestRepairOfALostHeaderNeedsNoFRONT(t *testing.T) {
	d := newThreeSegments(t)
	d.two.zero(0, 4096)
	d.remove("FRONT")
	require.Equal(t, "1-4 m(vote)+ 5+ 6-11", d.repaired())
}

func TestEmptyFRONTIsMadeAgain(t *testing.T) {
	d := newThreeSegments(t)
	d.remove("FRONT")
	file, err := d.fs.Create("log/FRONT")
	require.NoError(t, err)
	require.NoError(t, file.Close())
	require.Equal(t, "1-4 m(vote)+ 5+ 6-11", d.repaired())
	require.Nil(t, d.plan(Strict).Refusal())
}

// TestFilesOfOthersAreMovedOutOfTheWay has a segment of another log, and a copy whose name is that of
// no segment. Open refuses the log because of each.
func TestFilesOfOthersAreMovedOutOfTheWay(t *testing.T) {
	d := newThreeSegments(t)
	log := d.front.Log
	d.front.Log[0]++
	d.ready(4)
	d.front.Log = log
	d.add("copy.seg")
	require.Equal(t, "1-4 m(vote)+ 5+ 6-11", d.repaired())
	require.Nil(t, d.plan(Strict).Refusal())
	require.Subset(t, d.names(), []string{"0000000000000004.seg.displaced", "copy.seg.displaced"})
}

// TestSealThatACrashInterruptedIsNoDamage has a seal that was not synced, so the file still has the
// space after it.
func TestSealThatACrashInterruptedIsNoDamage(t *testing.T) {
	for size, repairs := range map[int64]int{0: 1, room: 0} { // 0: the writer has freed that space
		d := newThreeSegments(t)
		d.one.rot(d.one.w.Off() - 8) // the last entry of the index
		if size > 0 {
			d.one.cut(size)
		}
		found, err := FindRepairs(Config{FS: d.fs, Dir: "log"}, 0)
		require.NoError(t, err)
		require.Len(t, found, repairs, "%v", found)
	}
}

// TestRepairOfFRONTKeepsItsFacts has a reset that was not synced. If a power loss takes it, the log is
// what FRONT says.
func TestRepairOfFRONTKeepsItsFacts(t *testing.T) {
	d := newDir(t)
	d.root(1, 1, 5).sync()
	d.setFront(4, 1, 1)
	d.root(2, 1, 2)
	d.change(segment.FrontName, 4096+100, 4096+101, func(b []byte) { b[0] ^= 1 })
	require.Equal(t, "1-2", d.repaired())
	file, err := d.fs.Open("log/FRONT", vfs.ReadOnly)
	require.NoError(t, err)
	front, whole, err := frontfile.Read(file, "log/FRONT")
	require.NoError(t, err)
	require.True(t, whole)
	require.Equal(t, LSN(4), front.First)
}

// TestFRONTOfAClosedLogIsNotMadeAgainIfItWasOpenedLater has a file that only a writer makes. The writer
// may have written newer segments, which are lost.
func TestFRONTOfAClosedLogIsNotMadeAgainIfItWasOpenedLater(t *testing.T) {
	for _, later := range []bool{false, true} {
		d := newDir(t)
		a := d.root(1, 1, 2).sync().clean().sync()
		a.cut(a.w.Off())
		if later {
			d.ready(3)
		}
		d.remove("FRONT")
		require.Equal(t, "1-2", d.repaired())
		require.Equal(t, later, d.plan(Strict).Refusal() != nil)
	}
}

// TestSwappedFilesGetTheirNamesBackAgain has files that an earlier repair has moved out of the way.
func TestSwappedFilesGetTheirNamesBackAgain(t *testing.T) {
	d := newThreeSegments(t)
	d.swap(d.one, d.three)
	d.add("0000000000000001.seg.displaced").add("0000000000000003.seg.displaced")
	require.Equal(t, "1-4 m(vote)+ 5+ 6-11", d.repaired())
	require.Nil(t, d.plan(Strict).Refusal())
}

// TestRepairOfALostHeaderAllowsBytesOfAnOlderSegment has lost the header that said that the file has them.
func TestRepairOfALostHeaderAllowsBytesOfAnOlderSegment(t *testing.T) {
	d := newThreeSegments(t)
	d.change(segment.Name(3), 12<<10, room, func(b []byte) { copy(b, "an older record") })
	d.three.zero(0, segment.HeaderSize)
	require.Equal(t, "1-4 m(vote)+ 5+ 6-11", d.repaired())
	require.Equal(t, TailClean, d.plan(Strict).Report.Tail)
}
