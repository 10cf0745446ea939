package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

// What breaks a careless log, each by name.

// Torn or damaged.

func TestNoSegmentBeginsBeforeTheOneBeforeItIsDurable(t *testing.T) {
	fsys, m := moment(memfs.NewCrash(512), func(c vfs.Call) bool {
		return onSegments(vfs.WriteAt)(c) && c.Off == segment.HeaderSize
	})
	l := open(t, Options{FS: fsys, SegmentSize: small})
	for lsn := LSN(1); lsn <= 400; lsn++ {
		l.async(text(lsn, 0))
	}
	require.NoError(t, l.Sync())
	require.Greater(t, len(l.Segments()), 3)
	_, states := m.taken()
	for i, s := range l.Segments() {
		l.on(worst(states[i])).is(1, s.First-1)
	}
}

// A sync that fails leaves its segment as it was: not sealed, and not taken for durable.
func TestFailedSyncLeavesNoSeal(t *testing.T) {
	for name, end := range map[string]func(l *testLog) error{
		"Rotate": func(l *testLog) error { return l.Rotate() },
		"beside the leader": func(l *testLog) error {
			for l.Err() == nil {
				_, _ = l.Append([]byte("until the segment has ended"))
			}
			return l.Sync()
		},
	} {
		t.Run(name, func(t *testing.T) {
			disk := memfs.NewCrash(512)
			var failing atomic.Bool
			l := open(t, Options{Sync: SyncNone, SegmentSize: small, FS: intercept(disk, func(c vfs.Call) error {
				if failing.Load() && onFile(vfs.Sync, segment1)(c) { // the pages are clean now, and not on the disk
					return errors.Join(disk.FailSync(c.Name), syscall.EIO)
				}
				return nil
			})}).fill(20)
			failing.Store(true)
			require.ErrorIs(t, end(l), ErrFailed)
			l.dies(disk)
			failing.Store(false)
			l.openAgain().read(20) // in the same boot, from the page cache
			require.False(t, l.Segments()[0].Sealed)
			l.each(disk.State(), func(k *testLog) { k.read(20) })
		})
	}
}

func TestTornWriteSparesTheDurableRecordsOfItsSector(t *testing.T) {
	for _, unit := range []int{512, 4096} {
		fsys, m := moment(memfs.NewCrash(unit), onFile(vfs.Sync, segment1))
		l := open(t, Options{FS: fsys, SegmentSize: small}).fill(6)
		_, states := m.taken()
		l.each(states[5], func(k *testLog) {
			require.GreaterOrEqual(t, k.LastLSN(), LSN(5))
			k.is(1, k.LastLSN())
		})
	}
}

func TestGroupThatWasCutInItsMiddleIsNoDamageLater(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) { // on a real clock, the flusher may take the first records
		for lsn := LSN(1); lsn <= 4; lsn++ {
			l.async(text(lsn, 0))
		}
		l.append("the fifth") // one group of five
		require.EqualValues(t, 1, l.Stats().Groups)
		image := l.memory().Clone()
		rot(t, image, segment1, "record 3 ")
		k := l.on(image).is(1, 2)
		k.life++
		k.fill(3).exact(1, 5)
		require.NoError(t, k.Rotate())
		k.fill(1).exact(1, 6)
	})
}

func TestBatchOfWhichAPartWasWrittenIsNotThere(t *testing.T) {
	for short := 0; short < 3000; short += 250 {
		mem := memfs.NewMem()
		f := memfs.NewFaulty(mem)
		l := open(t, Options{FS: f, Sync: SyncNone}).fill(3)
		f.Set(memfs.Fault{Match: onFile(vfs.WriteAt, segment1), Short: short})
		_, err := l.AppendBatch(newBatch(strings.Repeat("a", 1000), strings.Repeat("b", 1000), strings.Repeat("c", 1000)))
		require.ErrorIs(t, err, ErrUnknownOutcome)
		l.is(1, 3)
		l.on(mem.Clone()).is(1, 3)
	}
}

// Truncations.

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

// No space.

func TestGroupsWrittenBeforeTheOneWithoutSpaceAreKept(t *testing.T) {
	c := memfs.NewCrash(512)
	bubble(t, Options{FS: c, SegmentSize: small}, func(t *testing.T, l *testLog) {
		l.fill(1)
		c.SetLimit(c.Used())
		whole := l.async("whole")
		cut, err := l.AppendAsync(make([]byte, 2*small))
		require.NoError(t, err)
		behind, err := l.AppendBatchAsync(func() *Batch { b := newBatch("behind"); b.SetMeta([]byte("m")); return b }())
		require.NoError(t, err)
		require.NoError(t, whole.Wait(ctx))
		l.crashed().is(1, 2)
		require.ErrorIs(t, cut.Wait(ctx), ErrNoSpace)
		require.ErrorIs(t, behind.Wait(ctx), ErrNoSpace)
		require.Nil(t, l.Meta())
		l.is(1, 2)
	})
}

func TestCutMakesDurableWhatIsBeforeIt(t *testing.T) {
	c := memfs.NewCrash(512)
	f := memfs.NewFaulty(c)
	l := open(t, Options{FS: f, Sync: SyncNone}).fill(2)
	f.Set(memfs.Fault{Match: onFile(vfs.WriteAt, segment1), Err: syscall.ENOSPC, Short: 30})
	require.ErrorIs(t, second(l.Append([]byte("x"))), ErrNoSpace)
	require.Equal(t, LSN(2), l.DurableLSN())
	l.each(c.State(), func(k *testLog) { k.is(1, 2) })
}

func TestOpeningGroupWithoutSpaceLeavesAGapOfIDs(t *testing.T) {
	l, f := faultyLog(t, Options{SegmentSize: small})
	l.fill(1)
	f.Set(memfs.Fault{Match: onFile(vfs.WriteAt, segment2), Err: syscall.ENOSPC, Short: 30})
	require.ErrorIs(t, second(l.Append(make([]byte, small))), ErrNoSpace)
	l.is(1, 1).fill(2)
	segments := l.Segments()
	require.Equal(t, []uint64{1, 3}, []uint64{segments[0].ID, segments[1].ID})
	require.ErrorIs(t, second(l.fs.Open(segment2, vfs.ReadOnly)), fs.ErrNotExist, "it is not used again")
	l.exact(1, 3)
}

func TestFailedSyncOfACutIsPoison(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		full := false
		l := open(t, Options{FS: vfs.Wrap(memfs.NewMem(), func(c vfs.Call, do func(int) (int, error)) (int, error) {
			switch {
			case full && onFile(vfs.WriteAt, segment1)(c):
				n, _ := do(70)
				return n, syscall.ENOSPC
			case full && onFile(vfs.Sync, segment1)(c):
				return 0, syscall.EIO
			}
			return do(int(c.Size))
		})}).fill(2)
		full = true
		err := second(l.Append(make([]byte, 100)))
		require.ErrorIs(t, err, ErrUnknownOutcome)
		require.NotErrorIs(t, err, ErrNoSpace, "nobody knows whether it comes back")
		require.ErrorIs(t, second(l.Append(nil)), ErrFailed)
		l.is(1, 2)
	})
}

// Which file is what.

func TestSealIsWrittenBehindTheDurableOpeningOfTheNext(t *testing.T) {
	fsys, m := moment(memfs.NewCrash(512), onFile(vfs.WriteAt, segment1))
	l := open(t, Options{FS: fsys, SegmentSize: small}).fillSegments(2)
	l.close()
	_, states := m.taken()
	at := states[len(states)-1] // the seal is the last thing written to it
	k := l.on(worst(at))
	require.Greater(t, len(k.Segments()), 1)
	require.Equal(t, uint64(2), k.Segments()[1].ID)
	require.False(t, k.Segments()[0].Sealed)
	require.GreaterOrEqual(t, k.LastLSN(), k.Segments()[1].First)
	require.True(t, l.openAgain().Segments()[0].Sealed)
}

func TestOpenAppendsToNoFileOfAnEarlierRun(t *testing.T) {
	for _, killed := range []bool{false, true} {
		mem := memfs.NewMem()
		l := open(t, Options{FS: mem}).fill(3)
		image := mem.Clone()
		if !killed {
			l.close()
			image = mem
		}
		trace := memfs.NewTrace(image)
		k := l.on(trace)
		trace.Take()
		k.fill(3).close()
		calls := trace.Take()
		for _, call := range []string{"write", "sync", "allocate"} { // truncate may give space back
			require.NotContains(t, calls, call+" 0000000000000001.seg")
		}
		require.Contains(t, calls, "write 0000000000000002.seg")
	}
}

func TestReadyFileOfADeadProcessIsNotUsed(t *testing.T) {
	salt := func(fsys FS, path string) uint64 { return binary.LittleEndian.Uint64(content(t, fsys, path)[56:]) }
	bubble(t, Options{SegmentSize: 16 << 10}, func(t *testing.T, l *testLog) {
		l.want[1] = half
		l.append(half)
		synctest.Wait() // the next segment is ready
		ready := salt(l.fs, segment2)
		k := l.killed()
		k.is(1, 1).fill(3)
		synctest.Wait() // what segment 1 had allocated is given back
		for _, s := range k.Segments() {
			require.NotEqual(t, ready, salt(k.fs, s.Path))
		}
	})
}

func TestWhatARecoveryHandedOutIsProved(t *testing.T) {
	l := open(t, Options{Sync: SyncNone}).fill(20)
	image := l.memory().Clone()
	rot(t, image, segment1, "record 7 ")
	l.on(image).is(1, 6) // nothing says that it was durable
	image = l.killed().memory().Clone()
	rot(t, image, segment1, "record 7 ")
	k, err := Open("log", &Options{FS: image})
	if err == nil {
		require.Equal(t, LSN(20), k.LastLSN())
		err = errors.Join(second(k.Read(7, nil)), k.Close())
	}
	require.ErrorIs(t, err, ErrCorrupt)
}

func TestOneDescriptorFromCreationToSeal(t *testing.T) {
	trace := memfs.NewTrace(memfs.NewMem())
	trace.Also(vfs.Open)
	synctest.Test(t, func(t *testing.T) {
		l := open(t, Options{FS: trace, SegmentSize: small}).fillSegments(4)
		synctest.Wait()
		require.True(t, l.Segments()[2].Sealed)
		calls := trace.Take()
		require.Contains(t, calls, "create 0000000000000003.tmp")
		require.NotContains(t, calls, "open 0000")
		require.Equal(t, 3, strings.Count(calls, "close 0000"), "those that are sealed")
		l.is(1, l.LastLSN())
	})
}

func TestDataHandedOutIsNoViewOfTheFile(t *testing.T) {
	everywhere(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(1)
		data := l.read(1)
		r := l.reader(1, 1)
		path := l.Segments()[0].Path
		change(t, l.fs, path, segment.HeaderSize, strings.Repeat("another's", 100))
		require.Equal(t, l.want[1], string(data))
		require.Equal(t, l.want[1], string(r.Record().Data))
		require.ErrorIs(t, second(l.Read(1, nil)), ErrCorrupt)
	})
}

// A log that is made.

func TestCrashWhileALogIsMadeLeavesOneOrNone(t *testing.T) {
	c := memfs.NewCrash(512)
	fsys, m := moment(c, func(c vfs.Call) bool { return c.Op.Mutates() })
	l := openAt(t, "a/b/log", Options{FS: fsys, SegmentSize: small}).fill(1)
	l.each(c.State(), func(k *testLog) { k.is(1, 1) })
	logs := map[LSN]int{}
	_, states := m.taken()
	for _, s := range states {
		l.each(s, func(k *testLog) { logs[k.is(1, k.LastLSN()).LastLSN()]++ })
	}
	require.Len(t, logs, 2, "with the record and without")
}

func TestSegmentsWithoutFrontAreNoNewLog(t *testing.T) {
	l := open(t, Options{}).fill(3)
	l.close()
	require.NoError(t, l.opts.FS.Remove(frontFile))
	require.NoError(t, l.opts.FS.Remove("log/LOCK"))
	for _, o := range []Options{{}, {Recovery: Paranoid}, {ReadOnly: true}, {MustExist: true}, {FirstLSN: 9}} {
		refused(t, l.memory(), o, ErrCorrupt, "FRONT")
	}
}

// rawLog is a log whose segments the test writes.
type rawLog struct {
	t  *testing.T
	fs *memfs.Mem
}

func newRawLog(t *testing.T) *rawLog {
	t.Helper()
	r := &rawLog{t, memfs.NewMem()}
	require.NoError(t, r.fs.Mkdir("log"))
	require.NoError(t, segment.CreateFront(r.fs, "log", frontFile, segment.Front{Log: segment.LogID{1}, First: 1, Oldest: 1}))
	return r
}

// segment adds a segment after prev, with a record. Nothing is synced. Its file grows with
// what is written to it, so that a crash may leave it short.
func (r *rawLog) segment(prev segment.Pin) *segment.Writer {
	r.t.Helper()
	w, err := segment.Create(r.fs, "log", segment.Header{Log: segment.LogID{1}, ID: prev.ID + 1, Salt: prev.ID + 7, Unit: 8}, 0, nil)
	require.NoError(r.t, err)
	require.NoError(r.t, w.Open(segment.Opening{Prev: prev, Irregular: 1}, nil, prev.Last+1, draft("x"), false))
	return w
}

func draft(data string) []byte {
	return segment.AppendDraft(make([]byte, segment.GroupHeaderSize), segment.TypeRecord, false, []byte(data))
}

func TestFileShorterThanItsPinIsDamageOnlyWhereItWasDurable(t *testing.T) {
	for short, want := range map[int64]error{0: nil, 1: ErrCorrupt} {
		r := newRawLog(t)
		w := r.segment(segment.Pin{})
		require.NoError(t, w.Sync())
		durable := w.Off()
		require.NoError(t, w.Write(draft("ran ahead")))
		r.segment(w.End())
		require.NoError(t, w.File().Truncate(durable-short))
		l, err := Open("log", &Options{FS: r.fs})
		require.ErrorIs(t, err, want)
		if err == nil {
			require.Equal(t, LSN(1), l.LastLSN())
			require.NoError(t, l.Close())
		}
	}
}

// TestSpaceBehindWhatWasCutIsGivenBack, unless a point-in-time recovery ended the log at damage:
// it keeps what it gave up.
func TestSpaceBehindWhatWasCutIsGivenBack(t *testing.T) {
	for _, c := range []struct {
		mode  RecoveryMode
		rots  LSN // the last may be what a crash has left
		keeps bool
	}{{Strict, 3, false}, {PointInTime, 3, false}, {PointInTime, 2, true}} {
		bubble(t, Options{SegmentSize: 64 << 10}, func(t *testing.T, l *testLog) {
			l.fill(3)
			rot(t, l.fs, segment1, l.want[c.rots])
			was := content(t, l.fs, segment1)
			require.Len(t, was, 64<<10)
			l.opts.Recovery, l.opts.ReuseLSNs = c.mode, true
			k := l.on(l.memory().Clone())
			require.Equal(t, c.rots-1, k.LastLSN())
			k.close()
			now := content(t, k.fs, segment1)
			require.Equal(t, c.keeps, bytes.Equal(was, now), "%+v", c)
			require.True(t, c.keeps || bytes.HasPrefix(was, now), "%+v", c)
		})
	}
}

// A later version.

func TestWhatALaterVersionWritesIsNeitherReadNorCut(t *testing.T) {
	for what, edit := range map[string]func(frame []byte){
		"frame type 6":   func(b []byte) { b[4] = 6 },
		"frame type 127": func(b []byte) { b[4] = 127 },
		"a gap of 2":     func(b []byte) { b[6] = 2 },
		"flags 0x80":     func(b []byte) { b[5] = 0x80 }, // a codec
	} {
		r := newRawLog(t)
		w := r.segment(segment.Pin{})
		b := draft("y")
		edit(b[segment.GroupHeaderSize:])
		require.NoError(t, w.Write(b))
		for _, mode := range []RecoveryMode{Strict, Paranoid, PointInTime} {
			refused(t, r.fs, Options{ReuseLSNs: true, Recovery: mode}, ErrVersion, what)
		}
	}
}

func TestFramesThatAReaderMaySkipAreSkipped(t *testing.T) {
	for _, typ := range []byte{128, 255} {
		r := newRawLog(t)
		w := r.segment(segment.Pin{})
		b := draft("of a later version")
		b[segment.GroupHeaderSize+4] = typ
		require.NoError(t, w.Write(b))
		require.NoError(t, w.Write(draft("y")))
		l := open(t, Options{FS: r.fs})
		l.want = map[LSN]string{1: "x", 2: "y"}
		l.exact(1, 2)
	}
}

func TestRewrittenSegmentIsOfANewerVersion(t *testing.T) {
	for origin := int64(72); origin < 120; origin += 8 {
		l := open(t, Options{}).fill(2)
		l.close()
		for _, at := range []int64{0, 2048} {
			change(t, l.opts.FS, segment1, at+origin, "\x01")
			sum := segment.Hash(content(t, l.opts.FS, segment1)[at : at+2040])
			change(t, l.opts.FS, segment1, at+2040, string(binary.LittleEndian.AppendUint64(nil, sum)))
		}
		refused(t, l.memory(), Options{}, ErrVersion, "rewritten")
	}
}

// Names that a process gave or took away and did not live, or have the space, to see
// through.

// TestLogThatADeadProcessMadeIsDurableOnceItIsOpen: a process made FRONT, and
// died before its name was durable.
func TestLogThatADeadProcessMadeIsDurableOnceItIsOpen(t *testing.T) {
	c := memfs.NewCrash(512)
	f := memfs.NewFaulty(c)
	f.Set(memfs.Fault{Match: onFile(vfs.SyncDir, "log")})
	require.ErrorIs(t, second(Open("log", &Options{FS: f, FirstLSN: 500})), syscall.EIO)
	l := open(t, Options{FS: c, FirstLSN: 7}).is(500, 499)
	l.opts.MustExist = true
	l.each(c.State(), func(k *testLog) { k.is(500, 499) })
}

// TestOpeningGroupWithoutSpaceIsGoneForGood: all of it may have reached the disk, and the
// append returned that it is not in the log.
func TestOpeningGroupWithoutSpaceIsGoneForGood(t *testing.T) {
	c := memfs.NewCrash(512)
	f := memfs.NewFaulty(c)
	l := open(t, Options{FS: f, SegmentSize: small}).fill(3)
	f.Set(memfs.Fault{Match: onFile(vfs.WriteAt, segment2), Err: syscall.ENOSPC, At: 1, After: true})
	b := newBatch("never there")
	b.TruncateBack(1)
	require.ErrorIs(t, second(l.AppendBatch(b)), ErrNoSpace)
	l.each(c.State(), func(k *testLog) { k.is(1, 3) })
	l.is(1, 3).fill(2).is(1, 5)
}

// TestDirectoryThatADeadProcessMadeIsDurableOnceTheLogIsOpen: a process made it, and
// died before its name was durable.
func TestDirectoryThatADeadProcessMadeIsDurableOnceTheLogIsOpen(t *testing.T) {
	c := memfs.NewCrash(512)
	require.NoError(t, c.Mkdir("a"))
	require.NoError(t, c.Mkdir("a/log"))
	l := openAt(t, "a/log", Options{FS: c, SegmentSize: small}).fill(1)
	l.each(c.State(), func(k *testLog) { k.is(1, 1) })
}
