package wal

import (
	"bytes"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

// Records that TruncateFront has dropped stay in their segment for a while. They must cost nothing there.

// oneSegment has room for all records of these tests.
var oneSegment = Options{FirstSegmentSize: 2 << 20, SegmentSize: 2 << 20, NoZeros: true}

func TestOpenAndReplayReadNoDroppedRecords(t *testing.T) {
	large := func(l *testLog) {
		for range 8 {
			l.batch(1000, nil)
		}
	}
	for name, run := range map[string]func(l *testLog){
		"all are dropped":         func(l *testLog) { large(l); l.truncateFront(8001) },
		"a part of a batch stays": func(l *testLog) { large(l); l.truncateFront(7990) },
		"appends follow":          func(l *testLog) { large(l); l.truncateFront(8001); l.fill(3) },
		"the meta lies among them": func(l *testLog) {
			l.batch(4000, nil)
			l.setMeta("among")
			l.batch(4000, nil)
			l.truncateFront(8001)
		},
		"the meta follows them":   func(l *testLog) { l.setMeta("old"); large(l); l.fill(2).setMeta("new"); l.truncateFront(8001) },
		"a later run drops them":  func(l *testLog) { l.setMeta("m"); large(l); l.reopen().truncateFront(8001) },
		"a later run appends":     func(l *testLog) { large(l); l.truncateFront(7990); l.reopen().fill(1) },
		"an older run wrote them": func(l *testLog) { large(l); l.reopen().fill(1).truncateFront(7990) },
	} {
		for _, codec := range []*Codec{nil, encrypting(t, 1)} {
			t.Run(fmt.Sprintf("%s, keys %v", name, codec != nil), func(t *testing.T) {
				opts := oneSegment
				opts.Codec = codec
				l := open(t, opts)
				run(l)
				first, last := l.Bounds()
				meta := l.Meta()
				l.close()
				fsys, read, _ := watched(l)
				for _, again := range []func(FS) *testLog{l.viewOn, l.on} {
					read.Store(0)
					k := again(fsys)
					require.NoError(t, second(collect(k.Records(first))))
					require.Less(t, read.Load(), int64(64<<10), "the dropped records have 700 KB")
					require.Equal(t, meta, k.is(first, last).Meta())
					k.close()
				}
			})
		}
	}
}

// withDropped returns a log whose first segment has records of single appends and of batches, and two metas. It begins at first.
func withDropped(t *testing.T, first LSN) *testLog {
	l := open(t, Options{FirstSegmentSize: 32 << 10, NoZeros: true}).fill(20)
	l.setMeta("an old meta")
	l.batch(30, nil)
	l.fill(10).batch(10, func(b *Batch) { b.SetMeta([]byte("the meta in force")) })
	l.fill(10).batch(20, nil)
	l.truncateFront(first)
	require.NoError(t, l.Sync())
	l.settle()
	return l
}

// frameOf returns where the frame with that text begins and ends in the first segment.
func frameOf(l *testLog, text string) (off, end int64) {
	at := bytes.Index(content(l.t, l.fs, segment1), []byte(text))
	require.Positive(l.t, at)
	return int64(at) - segment.FrameHeaderSize, int64(at+len(text)+7) &^ 7
}

// forgetSkip leaves FRONT as a release writes it that knows no skip.
func forgetSkip(t *testing.T, fsys FS) {
	front, _, err := frontfile.Decode(content(t, fsys, frontFile), frontFile)
	require.NoError(t, err)
	front.Skip = segment.Skip{}
	require.NoError(t, frontfile.Create(fsys, "log", frontFile, front))
}

func TestDamageToDroppedRecordsStopsNothing(t *testing.T) {
	for name, end := range map[string]func(l *testLog){
		"killed":                     func(*testLog) {},
		"closed":                     (*testLog).close,
		"closed by an older release": func(l *testLog) { l.close(); forgetSkip(t, l.fs) },
		"in an older segment":        func(l *testLog) { l.reopen().fill(1).close() },
	} {
		for _, first := range []LSN{76, 90, 101} {
			t.Run(fmt.Sprintf("%s, from %d", name, first), func(t *testing.T) {
				l := withDropped(t, first)
				end(l)
				last := l.LastLSN()
				from, _ := frameOf(l, l.want[1])
				_, to := frameOf(l, l.want[first-1])
				metaOff, metaEnd := frameOf(l, "the meta in force")
				offs := []int64{metaOff, to - 8}
				for off := from; off < to; off += scale.Pick[int64](t, 2900, 1450, 490, 88) {
					offs = append(offs, off)
				}
				for i, off := range offs {
					junk := []string{"rot", strings.Repeat("\x00", 700)}[i%2]
					junk = junk[:min(int64(len(junk)), to-off)]
					disk := l.memory().Clone()
					change(t, disk, segment1, off, junk)
					if hitsMeta := off < metaEnd && metaOff < off+int64(len(junk)); hitsMeta && last == 100 {
						require.ErrorIs(t, second(Open("log", &Options{FS: disk})), ErrCorrupt, "the meta is not dropped")
						continue
					}
					l.worksOn(disk, first, last)
				}
			})
		}
	}
}

// worksOn checks that every use of the log succeeds on disk.
func (l *testLog) worksOn(disk FS, first, last LSN) {
	t := l.t
	plan, err := recovery.Examine(recovery.Config{FS: disk, Dir: l.dir, Full: true})
	require.NoError(t, err)
	require.NoError(t, plan.Refusal())
	view := l.viewOn(disk).is(first, last)
	require.NoError(t, second(view.Checkpoint("beside")))
	view.close()

	k := l.on(disk).is(first, last)
	require.Equal(t, "the meta in force", string(k.Meta()))
	s := scrubber{rate: 1 << 60}
	require.True(t, s.pass(k.Log))
	require.Zero(t, s.damaged.Load())
	require.NoError(t, second(k.Checkpoint("copy")))
	require.NoError(t, second(k.Append(nil)))
	require.NoError(t, second(k.Checkpoint("copy")))
	require.NoError(t, k.TruncateBack(first-1))
	require.Equal(t, "the meta in force", string(k.reopen().is(first, first-1).Meta()))
	k.close()

	copied := *l
	copied.dir = "beside"
	k = copied.on(disk).is(first, last)
	require.Equal(t, "the meta in force", string(k.Meta()))
	k.close()
}

func TestVerificationListsDamageToDroppedRecords(t *testing.T) {
	l := withDropped(t, 90)
	l.close()
	rot(t, l.fs, segment1, l.want[25])
	plan, err := recovery.Examine(recovery.Config{FS: l.fs, Dir: l.dir, Full: true})
	require.NoError(t, err)
	require.Len(t, plan.Report.Harmless, 1)
	require.Equal(t, LSN(25), plan.Report.Harmless[0].LSN)
}

// The log keeps a segment of dropped records for its archive.
func TestEndWithinAGroupOfDroppedRecordsIsNoDamage(t *testing.T) {
	l := open(t, oneSegment)
	l.chain.Holds.Add(chain.NewSegmentHold("archive"))
	l.batch(10, nil)
	l.truncateBack(5)
	l.fill(3).truncateFront(8)
	require.Len(t, l.Segments(), 2)
	l.close()
	plan, err := recovery.Examine(recovery.Config{FS: l.fs, Dir: "log", Full: true})
	require.NoError(t, err)
	require.NoError(t, plan.Refusal())
	require.Empty(t, plan.Report.Harmless)
}

func TestDamageThatReachesALiveRecordIsRefused(t *testing.T) {
	l := withDropped(t, 90)
	l.close()
	off, _ := frameOf(l, l.want[88])
	_, end := frameOf(l, l.want[90])
	change(t, l.fs, segment1, off, string(make([]byte, end-off)))
	require.ErrorIs(t, second(Open(l.dir, &l.opts)), ErrCorrupt)
}

// Each of these logs would have the meta "the meta in force" again, although a newer one is durable.
func TestDamageAmongDroppedRecordsBringsNoOldMetaBack(t *testing.T) {
	wipe := func(l *testLog, from, to string) *memfs.Mem {
		require.NoError(t, l.Sync())
		off, _ := frameOf(l, from)
		_, end := frameOf(l, to)
		disk := l.memory().Clone()
		change(t, disk, segment1, off, string(make([]byte, end-off)))
		return disk
	}
	isRefused := func(disk FS) {
		require.ErrorIs(t, second(Open("log", &Options{FS: disk})), ErrCorrupt)
		plan, err := recovery.Examine(recovery.Config{FS: disk, Dir: "log", Full: true})
		require.NoError(t, err)
		require.ErrorIs(t, plan.Refusal(), ErrCorrupt)
	}
	l := withDropped(t, 101)
	l.setMeta("newer than FRONT")
	isRefused(wipe(l, l.want[80], "newer than FRONT"))

	l.fill(5).truncateFront(104)
	disk := wipe(l, l.want[100], l.want[101])
	isRefused(disk)
	forgetSkip(t, disk)
	isRefused(disk)

	off, end := frameOf(l, "newer than FRONT")
	change(t, l.fs, segment1, off, string(make([]byte, end-off)))
	require.ErrorIs(t, second(l.Checkpoint("copy")), ErrCorrupt)
}

// TruncateSaved moves the first LSN, and leaves the skip in FRONT as it is.
func TestAnOlderSkipSaysNothingAboutNewerMetas(t *testing.T) {
	l := open(t, Options{Sync: SyncNone}).fill(10)
	l.truncateFront(5)
	l.setMeta("newer than the skip")
	require.NoError(t, l.fill(10).Sync())
	require.NoError(t, l.fill(1).TruncateSaved(15))
	disk := l.memory().Clone()
	require.Equal(t, "newer than the skip", string(l.on(disk.Clone()).is(15, 21).Meta()))

	off, _ := frameOf(l, l.want[10])
	_, end := frameOf(l, l.want[11])
	change(t, disk, segment1, off, string(make([]byte, end-off)))
	require.ErrorIs(t, second(Open("log", &Options{FS: disk})), ErrCorrupt)
}

func TestBadSectorInDroppedRecordsStopsNoOpenAndNoCheckpoint(t *testing.T) {
	l := open(t, oneSegment).fill(300)
	l.truncateFront(290)
	l.close()
	k := l.on(intercept(l.fs, func(c vfs.Call) error {
		if c.Op == vfs.ReadAt && c.Name == segment1 && c.Off < 20<<10 && c.Off+c.Size > 16<<10 {
			return syscall.EIO
		}
		return nil
	})).is(290, 300)
	require.Empty(t, k.Recovery().Unreadable)
	k.copying.forTool = true // a link would share the sector
	require.NoError(t, second(k.Checkpoint("copy")))
	l.dir = "copy"
	l.openAgain().is(290, 300)
}

// The new checkpoint needs more of the segment, and so replaces its file. Until FRONT follows, the earlier checkpoint counts.
func TestCheckpointKeepsWhatTheEarlierOneNeedsOfDroppedRecords(t *testing.T) {
	disk := memfs.NewCrash(4096)
	l := open(t, Options{FS: disk}).fill(50)
	require.NoError(t, second(l.view().Checkpoint("copy")))
	l.fill(10).truncateFront(40)
	rot(t, disk, segment1, l.want[20])
	fsys, m := moment(disk, on(vfs.Rename, vfs.SyncDir))
	require.NoError(t, second(l.viewOn(fsys).Checkpoint("copy")))

	_, states := m.taken()
	copied := *l
	copied.dir = "copy"
	for _, s := range states {
		copied.each(s, func(k *testLog) {
			if k.FirstLSN() == 1 {
				k.is(1, 50)
			} else {
				k.is(40, 60)
			}
		})
	}
	copied.crashed().is(40, 60)
}

// After each power loss, Open must find the same log as a scan of all bytes, and the meta of the last batch that it has.
func TestPowerLossNeverMakesOpenSkipTooMuch(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncNone} {
		fsys, m := moment(memfs.NewCrash(4096), on(vfs.Sync))
		l := open(t, Options{FS: fsys, Sync: policy, FirstSegmentSize: 64 << 10, NoZeros: true})
		for round := range 3 {
			last := l.LastLSN() + 60
			l.batch(60, func(b *Batch) { b.SetMeta(fmt.Append(nil, last)) })
			l.truncateFront(last + 1 - LSN(round%2))
		}
		l.close()

		skipped := 0
		_, states := m.taken()
		for _, s := range states {
			s.Each(scale.Pick(t, 6, 12, 100, 100), 1, func(picks []int) bool {
				disk := s.Image(picks)
				whole, err := recovery.Examine(recovery.Config{FS: disk, Dir: l.dir, Full: true})
				if err != nil || whole.Last == nil { // the log has no segment yet
					return true
				}
				quick, err := recovery.Examine(recovery.Config{FS: disk, Dir: l.dir})
				require.NoError(t, err)
				require.Equal(t, whole.Pin, quick.Pin)
				require.Equal(t, whole.Steps(), quick.Steps())
				if quick.Last.Index.Len() < whole.Last.Index.Len() {
					skipped++
				}
				k := l.on(disk).is(whole.Report.First, whole.Report.Last)
				if last := k.LastLSN(); last > 0 {
					require.Equal(t, fmt.Sprint(last), string(k.Meta()))
				}
				k.close()
				return true
			})
		}
		require.NotZero(t, skipped)
	}
}
