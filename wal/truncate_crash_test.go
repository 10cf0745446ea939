package wal

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

func TestEachTruncationBeginsASegmentAndLSNsOnlyRise(t *testing.T) {
	l := open(t, Options{}).fill(30)
	newest := func() SegmentInfo { s := l.Segments(); return s[len(s)-1] }
	for _, last := range []LSN{25, 24, 20, 3} {
		before := newest().ID
		l.truncateBack(last)
		require.Greater(t, newest().ID, before)
		require.Equal(t, last+1, newest().First)
		l.fill(2)
		require.True(t, slices.IsSortedFunc(l.Segments(), func(a, b SegmentInfo) int { return int(a.First) - int(b.First) }))
		l.exact(1, last+2)
	}
}

func TestDamagedTruncationIsNotUndone(t *testing.T) {
	for what, truncate := range map[string]func(l *testLog){
		"back":  func(l *testLog) { l.truncateBack(10) },
		"reset": func(l *testLog) { l.reset(100) },
	} {
		for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
			l := open(t, Options{Sync: policy}).fill(30)
			before := content(t, l.fs, segment1)
			truncate(l)
			image := l.memory().Clone()
			names := list(t, image, "log")
			if !slices.Contains(names, filepath.Base(segment1)) {
				put(t, image, segment1, string(before)) // as after a power loss, if its removal was not synced
			}
			change(t, image, segment2, segment.HeaderSize+20, "rotten")
			require.ErrorIs(t, second(Open("log", &Options{FS: image})), ErrCorrupt, what)
		}
	}
}

func TestResetDownwardsHoldsBeforeFrontSaysSo(t *testing.T) {
	fsys, m := moment(memfs.NewCrash(512), onFile(vfs.WriteAt, frontFile))
	l := open(t, Options{FS: fsys, FirstLSN: 500}).fill(10)
	l.truncateFront(505)
	_, before := m.taken()
	l.reset(1)
	_, states := m.taken()
	require.Greater(t, len(states), len(before))
	l.on(worst(states[len(before)])).is(1, 0).fill(2).exact(1, 2)
}

func TestEmptyLogKnowsItsNextLSN(t *testing.T) {
	l := open(t, Options{FirstLSN: 500})
	l.opts.FirstLSN = 7 // of a log that is created
	l.killed().is(500, 499)
	l.exact(500, 499).fill(2)
	l.truncateFront(502)
	l.killed().is(502, 501)
	l.exact(502, 501).fill(1).exact(502, 502)
}

func TestTruncateFrontMakesDurableWhatIsBefore(t *testing.T) {
	l := open(t, Options{FS: memfs.NewCrash(512), Sync: SyncNone, SegmentSize: small}).fill(120)
	l.truncateFront(110)
	l.crashed().is(110, 120)
	l.fill(5)
	l.truncateFront(126)
	l.crashed().is(126, 125)
}

func TestNothingIsRemovedBeforeFrontSaysSo(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
		fsys, m := moment(memfs.NewCrash(512), func(c vfs.Call) bool {
			return (c.Op == vfs.Remove || c.Op == vfs.Rename) && filepath.Ext(c.Name) == segment.Ext
		})
		l := open(t, Options{FS: fsys, SegmentSize: small, Sync: policy}).fillSegments(5)
		at := l.Segments()[3]
		l.truncateFront(at.First)
		last := l.LastLSN()
		l.close()
		calls, states := m.taken()
		require.GreaterOrEqual(t, len(calls), 3)
		for i := range 3 {
			require.Equal(t, segment.Path("log", uint64(i+1)), calls[i].Name, "oldest first")
			l.on(worst(states[i])).is(at.First, last)
		}
	}
}

func TestTornOpeningGroupLeavesTheMetaBefore(t *testing.T) {
	fsys, m := moment(memfs.NewCrash(512), onFile(vfs.Sync, segment2))
	l := open(t, Options{FS: fsys, SegmentSize: small}).fill(3)
	l.setMeta("old")
	require.NoError(t, second(l.AppendBatch(func() *Batch { b := newBatch(half); b.SetMeta([]byte("new")); return b }())))
	l.want[4] = half
	seen := map[LSN]string{}
	_, states := m.taken()
	l.each(states[0], func(k *testLog) { seen[k.LastLSN()] = string(k.is(1, k.LastLSN()).Meta()) })
	require.Equal(t, map[LSN]string{3: "old", 4: "new"}, seen)
}

// After a process crash, FRONT names the segment of a truncation, and that alone exposes damage to its
// opening group. The log writes that name without a sync. So only a power loss shows whether the proof
// was durable when the truncation returned.
func TestDamagedTruncationIsNotUndoneAfterAPowerLoss(t *testing.T) {
	for what, truncate := range map[string]func(l *testLog){
		"back":  func(l *testLog) { l.truncateBack(10) },
		"reset": func(l *testLog) { l.reset(100) },
	} {
		t.Run(what, func(t *testing.T) {
			for _, policy := range []SyncPolicy{SyncAlways, SyncInterval, SyncNone} {
				disk := memfs.NewCrash(512)
				// The clock of a bubble stands still, so no timer syncs FRONT before the power loss.
				bubble(t, Options{FS: disk, Sync: policy}, func(t *testing.T, l *testLog) {
					l.fill(30)
					truncate(l)
					image := worst(disk.State())
					change(t, image, segment2, segment.HeaderSize+20, "rotten")

					reopened, err := Open("log", &Options{FS: image})
					if err == nil {
						defer reopened.Close()
						t.Fatalf("%v: Open has undone the truncation: the log ends at LSN %d", policy, reopened.LastLSN())
					}
					require.ErrorIs(t, err, ErrCorrupt, policy)
				})
			}
		})
	}
}
