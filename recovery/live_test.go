package recovery

import (
	"fmt"
	"io/fs"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

// eachLook lets change run before each look at the directory, as a writer would
// that is at work; the number of the look is given, from 1.
func eachLook(disk vfs.FS, change func(look int)) vfs.FS {
	look := 0
	return vfs.Wrap(disk, func(c vfs.Call, do func(int) (int, error)) (int, error) {
		if c.Op == vfs.List {
			look++
			change(look)
		}
		return do(int(c.Size))
	})
}

func TestWhatALiveWriterLeavesForAMomentIsNotDamage(t *testing.T) {
	for _, mode := range []Mode{Strict, PointInTime} {
		for _, live := range []bool{false, true} {
			d := newDir(t)
			a := d.root(1, 1, 2).sync().group(1).sync().mark()
			place := a.start(1) + 100
			a.rot(place) // as if it were on its way
			p, err := Examine(Config{Dir: "log", Mode: mode, Full: true, Live: live, FS: eachLook(d.fs, func(look int) {
				if look == 2 {
					a.rot(place)
				}
			})})
			require.NoError(t, err)
			require.Equal(t, live, len(p.Report.Corruptions) == 0, "mode %d", mode)
			require.Equal(t, live || mode == PointInTime, p.Refusal() == nil)
		}
	}
}

func TestDamageBesideALiveWriterIsBelievedWhenItStays(t *testing.T) {
	d := newDir(t)
	a := d.root(1, 1, 2).sync().group(1).sync().mark()
	a.rot(a.start(1) + 100)
	looks := 0
	p, err := Examine(Config{Dir: "log", Live: true, FS: eachLook(d.fs, func(look int) { looks = look })})
	require.NoError(t, err)
	require.ErrorIs(t, p.Refusal(), segment.ErrCorrupt)
	require.Greater(t, looks, 1)
}

// A write of FRONT looks like a damaged slot. If the slot stays damaged, no write explains it, also if
// the log grows meanwhile.
func TestDamagedSlotBesideALiveWriterIsReported(t *testing.T) {
	d := newDir(t)
	a := d.root(1, 1, 2).sync().mark()
	d.change("FRONT", 4096, 4200, func(b []byte) { clear(b) })
	p, err := Examine(Config{Dir: "log", Live: true, Full: true, FS: eachLook(d.fs, func(look int) {
		if look == 2 {
			a.group(1)
		}
	})})
	require.NoError(t, err)
	require.True(t, p.Report.FrontDamaged)
}

// TestADamagedLogIsSalvagedBesideALiveWriter that removes a file before any of the reads.
func TestADamagedLogIsSalvagedBesideALiveWriter(t *testing.T) {
	d, faulty := newFaultyDir(t)
	parts := d.chainOf(3)
	parts[1].rot(parts[1].ends[0] - 20)
	for at := 0; ; at++ {
		faulty.Set(memfs.Fault{Match: func(c vfs.Call) bool { return c.Op == vfs.Open }, At: at, Err: fs.ErrNotExist})
		p, err := Examine(Config{Dir: "log", FS: d.fs, Mode: PointInTime, Live: true})
		require.NoError(t, err, "call %d", at)
		require.Equal(t, LSN(3), p.Report.Last)
		require.Len(t, p.Report.Corruptions, 1)
		if faulty.Hits() == 0 {
			require.Greater(t, at, 15)
			return
		}
	}
}

// endsLive requires that the log ends with last, in p, and that a scan that goes on there finds no
// more.
func (p *part) endsLive(mode Mode, last LSN) {
	t := p.d
	t.Helper()
	plan, err := Examine(Config{Dir: "log", Live: true, FS: p.d.fs, Mode: mode})
	require.NoError(t, err)
	require.Equal(t, last, plan.Report.Last)
	tail := plan.LiveTail()
	blocked, err := tail.GoOn(p.w.File(), room)
	require.NoError(t, err)
	require.True(t, blocked)
	require.Equal(t, last, tail.EndLSN)
}

// TestLiveTailEndsWhereTheExaminationDid: another segment with the same salt has the last group,
// which is valid, but follows another one.
func TestLiveTailEndsWhereTheExaminationDid(t *testing.T) {
	d, other := newDir(t), newDir(t)
	a := d.root(1, 1, 2).group(1).group(1)
	b := other.root(1, 1, 2).sync().group(1).group(1)
	require.Equal(t, a.ends, b.ends)
	group := make([]byte, a.ends[2]-a.ends[1])
	_, err := b.w.File().ReadAt(group, a.ends[1])
	require.NoError(t, err)
	d.change(segment.Name(1), a.ends[1], a.ends[2], func(b []byte) { copy(b, group) })
	a.endsLive(Strict, 3)
}

// TestLiveTailEndsWhereTheNextSegmentSays although that segment is given up, since the file is of a
// copy that went on in another way: its later groups verify, and were never in this log.
func TestLiveTailEndsWhereTheNextSegmentSays(t *testing.T) {
	d, other := newDir(t), newDir(t)
	a := d.root(1, 1, 2).group(1).sync()
	b := other.root(1, 1, 2).sync().group(1).group(1).sync()
	require.Equal(t, a.ends[1], b.ends[1])
	a.next(2, 1).sync()
	d.change(segment.Name(1), a.ends[0], b.ends[2], func(group []byte) {
		_, err := b.w.File().ReadAt(group, a.ends[0])
		require.NoError(t, err)
	})
	a.endsLive(PointInTime, 3)
}

// TestLiveTailIsOfOneLog: a segment whose header names another log does not follow.
func TestLiveTailIsOfOneLog(t *testing.T) {
	d := newDir(t)
	a := d.root(1, 1, 2).sync()
	p, err := Examine(Config{Dir: "log", Live: true, FS: d.fs})
	require.NoError(t, err)
	tail := p.LiveTail()
	b := a.next(2, 1).sync().w
	first, err := firstOf(b.File(), b.Path(), b.Header(), room)
	require.NoError(t, err)
	other := b.Header()
	other.Log[0]++
	require.Nil(t, tail.Next(*fileOf(b.File(), b.Path(), other, first)))
	require.NotNil(t, tail.Next(*fileOf(b.File(), b.Path(), b.Header(), first)))
}

// TestLiveTailWithoutAGroupIsKnownByItsHeader: the opening group may be damaged.
func TestLiveTailWithoutAGroupIsKnownByItsHeader(t *testing.T) {
	a := newDir(t).root(1, 1, 2).w
	tail := LiveTail{*scanOf(segmentFile{ID: 1, File: *fileOf(a.File(), a.Path(), a.Header())})}
	require.True(t, tail.StandsIn(a.File()))
	tail.Header.Salt++
	require.False(t, tail.StandsIn(a.File()))
}

// TestAFileThatALiveWriterRemovesIsNotAnError has it go between the listing and the
// look at it, once and for ever.
func TestAFileThatALiveWriterRemovesIsNotAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, forever := range []bool{false, true} {
			d := newDir(t)
			d.root(1, 1, 2).sync().mark()
			d.ready(2)
			look := 0
			fsys := vfs.Wrap(d.fs, func(c vfs.Call, do func(int) (int, error)) (int, error) {
				if c.Op == vfs.List {
					look++
				}
				if c.Op == vfs.Open && c.Name == segment.Path("log", 2) && (forever || look == 1) {
					return 0, &fs.PathError{Op: "open", Path: c.Name, Err: fs.ErrNotExist}
				}
				return do(int(c.Size))
			})
			_, err := Examine(Config{Dir: "log", FS: fsys, Live: true})
			require.Equal(t, forever, err != nil)
			_, err = Examine(Config{Dir: "log", FS: fsys})
			require.Equal(t, forever, err != nil)
		}
	})
}

// TestInspectReadsTheOperatingSystemsFiles and changes none.
func TestInspectReadsTheOperatingSystemsFiles(t *testing.T) {
	t.Chdir(t.TempDir())
	d := newDirOn(t, vfs.OS())
	a := d.root(1, 1, 2).sync().mark().group(1)
	a.rot(a.start(2) + 3).rot(a.start(2) + 9)
	before := d.image()
	p, r, err := Inspect("log")
	require.NoError(t, err)
	require.Equal(t, r, p.Report)
	require.True(t, p.cfg.Full)
	require.Equal(t, []LSN{1, 2}, []LSN{r.First, r.Last})
	require.Equal(t, []string{fmt.Sprintf("begin segment 2, which notes that %s ends at %d", segment.Name(1), a.start(1))}, p.Steps())
	require.Equal(t, before, d.image())
	require.NoError(t, a.w.Close())
	_, r, err = Inspect("nothing")
	require.ErrorIs(t, err, fs.ErrNotExist)
	require.Equal(t, "nothing", r.Dir)
}

// TestDamageThatMovesIsNotBelieved, however often: a writer is at work.
func TestDamageThatMovesIsNotBelieved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDir(t)
		a := d.root(1, 1, 2).sync().group(1).sync().group(1).sync().mark()
		at := int64(0)
		_, err := Examine(Config{Dir: "log", Live: true, FS: eachLook(d.fs, func(look int) {
			if at > 0 {
				a.rot(at)
			}
			at = a.start(1+look%2) + 100
			a.rot(at)
		})})
		require.ErrorContains(t, err, "a writer changes the log")
		require.NotErrorIs(t, err, segment.ErrCorrupt)
	})
}
