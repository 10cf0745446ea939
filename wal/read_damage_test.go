package wal

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
	"github.com/tidemark/tidemark/segment"
)

// wipe makes the bytes [from, to) of a file zero.
func wipe(t testing.TB, fsys FS, path string, from, to int64) {
	t.Helper()
	change(t, fsys, path, from, strings.Repeat("\x00", int(to-from)))
}

// TestLostSegmentBringsNoTruncatedRecordsBack: only the lost segment said where the one before it
// ends. An older seal of that one does not count.
func TestLostSegmentBringsNoTruncatedRecordsBack(t *testing.T) {
	for _, sealed := range []bool{false, true} {
		l := open(t, Options{}).fill(10)
		if sealed {
			l.moreSegments(1)
		}
		l.settle()
		l.truncateBack(5)
		l.fill(10)
		lost := l.Segments()[1].Path
		l.moreSegments(2)
		l.close()
		kept := content(t, l.fs, lost)
		l.openAgain()
		wipe(t, l.fs, lost, 0, int64(len(kept)))
		require.ErrorIs(t, second(l.Read(8, nil)), ErrCorrupt, "record 8 of segment 1 was dropped")
		l.read(16)
	}
}

func TestReadAfterAnErrorThatHasPassed(t *testing.T) {
	l, faulty := faultyLog(t, Options{})
	l.fill(1).moreSegments(4)
	l.reopen()
	faulty.Set(memfs.Fault{Err: fs.ErrPermission, Match: onFile(vfs.Open, segment.Path(l.Log.dir, 3))})
	l.truncateBack(3) // Read would try once more
	l.read(3)
}

// TestSegmentOfAnotherLogHidesNoOther has the right id, but a first LSN that would mislead the search.
func TestSegmentOfAnotherLogHidesNoOther(t *testing.T) {
	l, other := open(t, Options{}).fill(1), open(t, Options{}).fill(100)
	l.moreSegments(7)
	other.moreSegments(7)
	other.close()
	l.reopen()
	path := segment.Path("log", 5)
	change(t, l.fs, path, 0, string(content(t, other.fs, path)))
	require.ErrorIs(t, second(l.Read(5, nil)), ErrCorrupt)
	l.read(6)
	l.read(8)
}

// TestReadOnlyLogReadsAgainAfterItHasLooked meets another segment in a file, as during a restore.
func TestReadOnlyLogReadsAgainAfterItHasLooked(t *testing.T) {
	for how, read := range map[string]func(r *Reader) error{
		"Read": func(r *Reader) error { return second(r.log.Read(2, nil)) },
		"Next": func(r *Reader) error { r.Next(); return r.Err() },
	} {
		t.Run(how, func(t *testing.T) {
			bubble(t, Options{}, func(t *testing.T, l *testLog) {
				l.fill(1).moreSegments(4)
				l.close()
				right, changed, met := string(content(t, l.fs, segment2)), false, false
				v := l.viewOn(intercept(l.fs, func(c vfs.Call) error {
					if met = met || changed && c.Op == vfs.ReadAt && c.Name == segment2; met && c.Op == vfs.List {
						change(t, l.fs, segment2, 0, right)
					}
					return nil
				}))
				r, err := v.NewReader(2)
				require.NoError(t, err)
				change(t, l.fs, segment2, 0, string(content(t, l.fs, segment.Path("log", 3))))
				changed = true
				require.NoError(t, read(r))
				require.True(t, met)
			})
		})
	}
}

// followed returns how far a follower of v gets in a minute, and why it ends.
func followed(v *testLog) (last LSN, _ error) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for r, err := range v.Follow(ctx, 1) {
		if err != nil {
			return last, err
		}
		last = r.LSN
	}
	return last, nil
}

func TestFollowerNeverStandsStillAtDamage(t *testing.T) {
	for _, policy := range []SyncPolicy{SyncAlways, SyncNone} {
		for name, with := range map[string]string{"zeros": "\x00", "garbage": "#"} {
			for _, sound := range []int{0, 5} { // new records before the damage
				t.Run(fmt.Sprint(policy, "/", name, "/", sound), func(t *testing.T) {
					bubble(t, Options{Sync: policy}, func(t *testing.T, l *testLog) {
						careful := l.fill(10).view()
						l.opts.ShowUnsynced = true
						v := l.view()
						end := l.fill(sound).Segments()[0].Size
						l.fill(30)
						change(t, l.fs, segment1, end, strings.Repeat(with, 512))
						last, err := followed(v)
						require.ErrorIs(t, err, ErrCorrupt, "the follower stands still")
						require.Equal(t, LSN(10+sound), last)
						require.Equal(t, last+1, damageOf(t, err).LSN)
						require.ErrorIs(t, v.Err(), ErrCorrupt)
						require.ErrorIs(t, second(followed(careful)), ErrCorrupt, "the damage hides a proof")
					})
				})
			}
		}
	}
}

// TestFollowerMeetsADamagedOpening of a segment that only FRONT names.
func TestFollowerMeetsADamagedOpening(t *testing.T) {
	bubble(t, Options{ShowUnsynced: true}, func(t *testing.T, l *testLog) {
		v := l.fill(10).view()
		require.NoError(t, l.fs.Link(segment1, "backup")) // so the writer leaves the file as it is
		l.truncateBack(9)
		l.fill(10)
		wipe(t, l.fs, segment2, segment.HeaderSize, segment.HeaderSize+512)
		last, err := followed(v)
		require.ErrorIs(t, err, ErrCorrupt, "the follower stands still")
		require.Equal(t, LSN(10), last)
	})
}

// TestFollowerWaitsAtATornTail: a power loss has left groups after a hole. Only a new one is evidence.
func TestFollowerWaitsAtATornTail(t *testing.T) {
	bubble(t, Options{Sync: SyncNone}, func(t *testing.T, l *testLog) {
		end := l.fill(10).Segments()[0].Size
		l.fill(30)
		wipe(t, l.fs, segment1, end, end+512)
		v := l.view()
		require.Equal(t, recovery.TailTorn, v.Recovery().Tail)
		require.ErrorIs(t, second(followed(v)), context.DeadlineExceeded, "a torn tail is no damage")
		l.fill(1)
		require.ErrorIs(t, second(followed(v)), ErrCorrupt)
	})
}

// Readers find damage, whatever the page that it is in.
func TestReadersVerifyEveryRecord(t *testing.T) {
	l := open(t, Options{}).fill(50)
	rot(t, l.fs, segment1, l.want[30])
	texts, err := collect(l.Records(1))
	require.Len(t, texts, 29)
	at := damageOf(t, err)
	require.Equal(t, LSN(30), at.LSN)
	require.Equal(t, "log/0000000000000001.seg", filepath.ToSlash(at.Path))
	require.NotZero(t, at.Offset)
	require.ErrorIs(t, second(l.Read(30, nil)), ErrCorrupt)
	for lsn := range l.want {
		if lsn != 30 {
			require.Equal(t, l.want[lsn], string(l.read(lsn)))
		}
	}
}

func TestReadErrorIsNoDamage(t *testing.T) {
	l, f := faultyLog(t, Options{})
	l.fill(5)
	f.Set(memfs.Fault{Match: on(vfs.ReadAt), Sticky: true})
	_, err := l.Read(3, nil)
	require.NotErrorIs(t, err, ErrCorrupt)
	require.ErrorContains(t, err, "input/output error")
	_, err = collect(l.Records(1))
	require.NotErrorIs(t, err, ErrCorrupt)
	require.ErrorContains(t, err, "input/output error")
	f.Clear()
	l.is(1, 5).fill(1)
}

// TestReaderBeginsBehindDamage: a record that does not verify keeps nobody from those after
// it, which Read returns too.
func TestReaderBeginsBehindDamage(t *testing.T) {
	l := open(t, Options{})
	l.batch(200, nil)
	l.reopen()
	rot(t, l.fs, segment1, l.want[100])
	for from := LSN(101); from < 140; from++ {
		l.reader(from, 200)
	}
	r := l.readerAt(90)
	for range 10 {
		require.True(t, r.Next())
	}
	require.False(t, r.Next())
	require.ErrorIs(t, r.Err(), ErrCorrupt)
}

// TestReadAroundDamageWithoutAnIndex: the seal, which has the index, is damaged too.
func TestReadAroundDamageWithoutAnIndex(t *testing.T) {
	for what, off := range map[string]int64{"data": 0, "length": -segment.FrameHeaderSize} {
		t.Run(what, func(t *testing.T) {
			l := open(t, Options{})
			l.batch(60, func(b *Batch) { b.SetMeta([]byte("meta")) })
			l.fill(40)
			require.NoError(t, l.Rotate())
			l.fill(1).reopen()
			end := l.Segments()[0].Size
			l.close()
			at := strings.Index(string(content(t, l.fs, segment1)), l.want[50])
			change(t, l.fs, segment1, int64(at)+off, "\x40")
			change(t, l.fs, segment1, end+20, "\xff\xff\xff\xff")
			for _, lsn := range []LSN{1, 49, 61, 99, 101} {
				l.openAgain().read(lsn)
				l.read(61)
				if l.reopen(); lsn > 50 {
					l.reader(lsn, 101)
				}
				l.close()
			}
			l.openAgain().damagedAt(50)
		})
	}
}

// TestReadAfterADamagedHeader: a record has its own checksum, so the header of its group is not
// needed. A reader that comes to the header reports it.
func TestReadAfterADamagedHeader(t *testing.T) {
	l := open(t, Options{}).fill(1000)
	require.NoError(t, l.Rotate())
	l.fill(1).reopen()
	at := strings.Index(string(content(t, l.fs, segment1)), l.want[500])
	change(t, l.fs, segment1, int64(at)-segment.FrameHeaderSize-segment.GroupHeaderSize, "rotten")
	l.read(500)
	l.read(499)
	l.read(900)
	r := l.reader(498, 499)
	require.False(t, r.Next())
	require.Equal(t, LSN(500), damageOf(t, r.Err()).LSN)
	l.reader(900, 1001)
}

// TestReadPastADamagedLength in the segment that takes appends: its index goes on.
func TestReadPastADamagedLength(t *testing.T) {
	l := open(t, Options{})
	l.batch(60, nil)
	l.fill(40)
	at := strings.Index(string(content(t, l.fs, segment1)), l.want[50])
	change(t, l.fs, segment1, int64(at-segment.FrameHeaderSize), "\x40")
	live, err := l.segments()[0].Index()
	require.NoError(t, err)
	l.read(61)
	l.reader(61, 100)
	l.damagedAt(50)
	still, err := l.segments()[0].Index()
	require.NoError(t, err)
	require.Same(t, live, still)
	n := live.Len()
	l.fill(1000)
	require.Greater(t, live.Len(), n)
	l.reader(61, 1100)
}
