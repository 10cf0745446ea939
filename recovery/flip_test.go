package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
)

// hiddenSeal returns a log whose second segment is lost. Only the seal of the first one names it, and
// that seal has a flipped bit.
func hiddenSeal(t *testing.T) *dir {
	d := newDir(t)
	a := d.root(1, 1, 2).sync()
	end := a.ends[len(a.ends)-1]
	b := a.next(2, 1).sync()
	a.seal(b).cut(room).flip(end + 48) // the space after the seal is not freed yet
	b.remove()
	return d
}

func TestAFlippedBitHidesNoLostSegmentFromSettle(t *testing.T) {
	require.Equal(t, TailAmbiguous, hiddenSeal(t).plan(Strict).Report.Tail)
	for _, mode := range []Mode{Strict, PointInTime} {
		d := hiddenSeal(t)
		before := d.image()
		_, err := settle(Config{FS: d.fs, Dir: "log", Mode: mode, KeepLSNs: true})
		require.ErrorIs(t, err, segment.ErrCorrupt, "the LSNs of the lost segment would be used again")
		require.Equal(t, before, d.image(), "a refused log stays as it is")
	}

	p, err := settle(Config{FS: hiddenSeal(t).fs, Dir: "log", Mode: PointInTime})
	require.NoError(t, err)
	require.Equal(t, LSN(2), p.Report.Last)
	require.NotEmpty(t, p.Report.Corruptions, "the report names the loss")
}

func TestFlippedListsNoBitThatTheRecoveryLeaves(t *testing.T) {
	d := newDir(t)
	a := d.root(1, 1, 2).sync().group(1).sync()
	a.rot(a.start(1) + segment.GroupHeaderSize + segment.FrameHeaderSize)
	p := d.plan(Strict)
	require.Equal(t, LSN(2), p.Report.Last)
	require.Empty(t, p.Report.Flipped)
}

// TestPointInTimeFlipsNoBitInALogThatItRefuses for damage that only a full examination finds.
func TestPointInTimeFlipsNoBitInALogThatItRefuses(t *testing.T) {
	d := newDir(t)
	a := d.root(1, 1, 2).sync()
	b := a.next(2, 1).sync()
	c := b.next(3, 1).sync().mark().group(1)
	a.seal(b).rot(a.start(0) + 300)
	b.seal(c)
	c.flip(c.start(2) + 100)
	before := d.image()

	_, err := settle(Config{FS: d.fs, Dir: "log", Mode: PointInTime, KeepLSNs: true})
	require.ErrorIs(t, err, segment.ErrCorrupt)
	require.Equal(t, before, d.image())

	p, err := settle(Config{FS: d.fs, Dir: "log"})
	require.NoError(t, err)
	require.Len(t, p.Report.Flipped, 1)
}
