package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
)

// afterFirstLook runs fn once, when the file has been examined for the first time.
func afterFirstLook(fsys vfs.FS, path string, fn func()) vfs.FS {
	done := false
	return vfs.Wrap(fsys, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		n, err := do(int(c.Size))
		if c.Op == vfs.Close && c.Name == path && !done {
			done = true
			fn()
		}
		return n, err
	})
}

// TestSettleTakesWhatTheLastLookFound: the page cache had a page otherwise than the disk, since
// the sync of an earlier recovery had failed, and dropped it.
func TestSettleTakesWhatTheLastLookFound(t *testing.T) {
	for _, damagedAtFirst := range []bool{false, true} {
		d := newDir(t)
		a := d.root(1, 1, 2).sync().mark().group(1)
		off := a.start(2) + 100
		if damagedAtFirst {
			a.rot(off)
		}
		p, err := settle(Config{FS: afterFirstLook(d.fs, a.w.Path(), func() { a.rot(off) }), Dir: "log"})
		require.NoError(t, err)
		if damagedAtFirst {
			require.Equal(t, LSN(3), p.Report.Last)
			require.Equal(t, TailClean, p.Report.Tail)
		} else {
			require.Equal(t, []LSN{2, 3, 3}, []LSN{p.Report.Last, p.Report.LostFrom, p.Report.LostTo})
			require.Equal(t, TailAmbiguous, p.Report.Tail)
		}
	}
}

func TestALogThatIsAnotherEachTimeIsNotOpened(t *testing.T) {
	d := newDir(t)
	a := d.root(1, 1, 2).sync().mark().group(1)
	_, err := settle(Config{FS: vfs.Wrap(d.fs, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if c.Op == vfs.List { // an examination begins
			a.rot(a.start(2) + 100)
		}
		return do(int(c.Size))
	}), Dir: "log"})
	require.ErrorContains(t, err, "reads differently each time")
}

// TestPointInTimeRemovesAnOpeningThatStrictRemoves and reports the LSNs that may be lost.
func TestPointInTimeRemovesAnOpeningThatStrictRemoves(t *testing.T) {
	d := newDir(t)
	d.root(1, 1, 2).sync().next(2, 1).rot(segment.HeaderSize + 80)
	p := d.plan(PointInTime)
	require.Equal(t, TailAmbiguous, p.Report.Tail)
	require.Equal(t, []LSN{3, 3}, []LSN{p.Report.LostFrom, p.Report.LostTo})
	require.Empty(t, p.Report.Quarantined)
	require.Equal(t, []string{segment.Name(2)}, p.Report.Removed)
}

// TestPointInTimeBelievesASegmentThatFrontDoesNotKnowYet about the first LSN: the log
// was reset, and killed before FRONT said so. Later records are damaged.
func TestPointInTimeBelievesASegmentThatFrontDoesNotKnowYet(t *testing.T) {
	d := newDir(t)
	a := d.root(1, 100, 2).sync().group(1).sync().mark()
	a.rot(a.start(1) + 100)
	p := d.plan(PointInTime)
	require.Len(t, p.Report.Corruptions, 1)
	require.Equal(t, []LSN{100, 101}, []LSN{p.Report.First, p.Report.Last})
}

// TestPointInTimeWithoutFrontGivesTheSameTwice where a reset has left segments behind.
func TestPointInTimeWithoutFrontGivesTheSameTwice(t *testing.T) {
	d := newDir(t)
	d.root(1, 1, 2).sync().mark()
	d.root(2, 100, 2).sync().mark()
	d.remove(segment.FrontName)
	p := d.plan(PointInTime)
	require.Equal(t, []LSN{100, 101}, []LSN{p.Report.First, p.Report.Last})
	require.NoError(t, frontfile.Create(d.fs, "log", "log/FRONT", p.Front))
	require.Equal(t, p.Pin, d.plan(PointInTime).Pin)
}
