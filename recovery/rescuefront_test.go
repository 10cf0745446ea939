package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/frontfile"
)

// TestRescueReadsALogBesideAnotherFRONT has the FRONT of a log that has no segment there.
func TestRescueReadsALogBesideAnotherFRONT(t *testing.T) {
	d := newThreeSegments(t)
	d.changeFront(func(f *frontfile.Front) { f.Log[0], f.Newest = f.Log[0]+1, 9 })
	require.Equal(t, "1-4 m(vote)+ 5+ 6-11", d.rescued())
}

// TestRescueKnowsWhereACheckpointEnds has a checkpoint without its last segment.
func TestRescueKnowsWhereACheckpointEnds(t *testing.T) {
	d := newThreeSegments(t)
	d.changeFront(func(f *frontfile.Front) { f.Ended, f.End = true, d.three.at(11) })
	require.Equal(t, "1-4 m(vote)+ 5+ 6-11", d.rescued())
	d.three.remove()
	require.Equal(t, "1-4 m(vote)+ 5+ 6-7 lost 8-11", d.rescued())
}

// TestRescueKnowsThatALogWasClosed has lost the last group of a log, and the mark of Close after it.
// FRONT says that there was one.
func TestRescueKnowsThatALogWasClosed(t *testing.T) {
	d := newDir(t)
	a := d.root(1, 1, 2).sync().group(2).sync().clean()
	a.trimmed(a.w.Off())
	require.Equal(t, "1-4", d.rescued())
	a.zero(a.start(1), a.w.Off())
	require.Equal(t, "1-2 lost 3-", d.rescued())
}
