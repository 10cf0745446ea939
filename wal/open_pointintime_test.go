package wal

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/segment"
)

// TestPointInTimeKeepsOnlyWhatLiesBehindDamage and removes what Strict does: what a
// truncation left, what was made ready, and what is dead after a pin.
// A replica, a consumer or a snapshot may refer to a record that was given up.
func TestNoLostLSNIsGivenOutAgainUnlessTheCallerSaysSo(t *testing.T) {
	l := open(t, Options{SegmentSize: small}).fillSegments(4)
	left, last := l.Segments(), l.LastLSN()
	l.close()
	rot(t, l.fs, left[1].Path, l.want[left[1].First+1])
	lost := left[1].First + 1
	before := l.memory().Hash()

	l.opts.Recovery = PointInTime
	for _, covered := range []LSN{0, last - 1} {
		l.opts.CoveredLSN = covered
		_, err := Open(l.dir, &l.opts)
		require.ErrorIs(t, err, ErrCorrupt)
		require.ErrorContains(t, err, fmt.Sprintf("give up records %d to %d", lost, last))
		require.Equal(t, before, l.memory().Hash())
	}
	require.NoError(t, l.memory().Remove(left[3].Path)) // nothing says how many records it had
	l.opts.CoveredLSN = 0
	_, err := Open(l.dir, &l.opts)
	require.ErrorIs(t, err, ErrCorrupt)

	empty := open(t, Options{}) // the caller knows more than the files
	empty.close()
	for covered, refused := range map[LSN]bool{0: true, 7: true, 8: false} {
		o := Options{FS: empty.memory().Clone(), Recovery: PointInTime, ExpectLSN: 8, CoveredLSN: covered}
		k, err := Open(empty.dir, &o)
		require.Equal(t, refused, errors.Is(err, ErrCorrupt), "covered %d: %v", covered, err)
		if err == nil {
			require.Equal(t, covered, k.LastLSN())
			require.NoError(t, k.Close())
		}
	}

	for _, o := range []Options{{ReuseLSNs: true}, {CoveredLSN: last}, {ReadOnly: true}} {
		o.FS, o.SegmentSize, o.Recovery = l.memory().Clone(), small, PointInTime
		k, err := Open(l.dir, &o)
		require.NoError(t, err)
		if !o.ReadOnly {
			lsn, err := k.Append([]byte("next"))
			require.NoError(t, err)
			require.Equal(t, map[bool]LSN{true: lost, false: last + 1}[o.ReuseLSNs], lsn)
		}
		require.NoError(t, k.Close())
	}
}

func TestPointInTimeKeepsOnlyWhatLiesBehindDamage(t *testing.T) {
	for _, damaged := range []bool{false, true} {
		l := open(t, Options{SegmentSize: small}).fillSegments(8)
		l.truncateBack(l.Segments()[6].First) // what follows is dead
		l.fillSegments(9)
		disk := l.memory().Clone() // the process has died: the next segment is ready
		left := l.Segments()
		l.truncateFront(left[2].First)
		front := content(t, l.fs, frontFile) // durable before anything is removed
		require.NoError(t, disk.Remove(frontFile))
		put(t, disk, frontFile, string(front))
		if damaged {
			rot(t, disk, left[4].Path, l.want[left[4].First+1])
		}
		l.opts.Recovery, l.opts.ReuseLSNs = PointInTime, true
		k := l.on(disk)
		require.Equal(t, left[2].First, k.FirstLSN())
		if damaged {
			require.Equal(t, left[4].First, k.LastLSN())
		} else {
			require.Equal(t, l.LastLSN(), k.LastLSN())
		}
		names := list(t, disk, l.dir)
		var quarantined []string
		for _, name := range names {
			if old, ok := strings.CutSuffix(name, segment.QuarantinedExt); ok {
				require.True(t, damaged, "%s, and nothing is damaged", name)
				require.Greater(t, old, filepath.Base(left[4].Path), "it does not lie behind the damage")
				quarantined = append(quarantined, old)
			}
		}
		for _, s := range left[5:] {
			require.Equal(t, damaged, slices.Contains(quarantined, filepath.Base(s.Path)), s.Path)
		}
		require.NotContains(t, names, filepath.Base(left[0].Path), "FRONT is past it")
		for _, old := range quarantined {
			require.LessOrEqual(t, old, filepath.Base(left[len(left)-1].Path), "it was made ready and not used")
		}
	}
}

// TestPointInTimeKeepsTheRecordsAfterDroppedOnes whatever is damaged among the dropped ones: they
// are all that the oldest segment has, and it is not removed while it takes appends.
func TestPointInTimeKeepsTheRecordsAfterDroppedOnes(t *testing.T) {
	for what, damage := range map[string]func(l *testLog){
		"a record":             func(l *testLog) { rot(t, l.fs, segment1, l.want[95]) },
		"a record with a meta": func(l *testLog) { rot(t, l.fs, segment1, l.want[55]) },
		"the header of a group": func(l *testLog) {
			at := strings.Index(string(content(t, l.fs, segment1)), l.want[71])
			change(t, l.fs, segment1, int64(at)-segment.FrameHeaderSize-segment.GroupHeaderSize, "rotten")
		},
		"the opening group": func(l *testLog) { change(t, l.fs, segment1, segment.HeaderSize, "rotten") },
		"both headers":      func(l *testLog) { change(t, l.fs, segment1, 0, string(make([]byte, segment.HeaderSize))) },
		"the whole file":    func(l *testLog) { require.NoError(t, l.fs.Remove(segment1)) },
	} {
		for _, before := range []bool{true, false} {
			if before && what != "a record" {
				continue // nothing names the end of the segment yet: TestPointInTimeRemovesNoLiveRecords
			}
			t.Run(fmt.Sprintf("%s, before the next segment %v", what, before), func(t *testing.T) {
				l := open(t, Options{})
				for n := range 10 {
					l.batch(10, func(b *Batch) {
						if n == 5 {
							b.SetMeta([]byte("meta"))
						}
					})
				}
				l.truncateFront(101)
				l.close()
				if before {
					damage(l)
				}
				l.opts.Recovery, l.opts.ReuseLSNs = PointInTime, true
				l.openAgain()
				l.fill(20)
				s := scrubber{rate: 1 << 60}
				require.True(t, s.pass(l.Log))
				require.Zero(t, s.damaged.Load(), "the next segment names another end than the scrub finds")
				l.close()
				if !before {
					damage(l)
				}
				l.openAgain().is(101, 120)
				l.fill(1).close()
				l.openAgain().is(101, 121)
				l.close()
				l.opts.Recovery = Strict
				l.openAgain().is(101, 121)
			})
		}
	}
}

// TestPointInTimeRemovesNoLiveRecords: damage that begins among dropped records and reaches the first live
// one hides the later ones.
func TestPointInTimeRemovesNoLiveRecords(t *testing.T) {
	l := open(t, Options{}).fill(100)
	l.truncateFront(50)
	l.close()
	off, _ := frameOf(l, l.want[30])
	_, end := frameOf(l, l.want[50])
	change(t, l.fs, segment1, off, string(make([]byte, end-off)))
	l.opts.Recovery, l.opts.ReuseLSNs = PointInTime, true
	for range 3 {
		l.openAgain().is(50, 49)
		l.close()
	}
	left := content(t, l.fs, segment1+segment.QuarantinedExt)
	require.Contains(t, string(left), l.want[99])
}

// TestPointInTimeKeepsWhatADamagedLengthHides: it leads from a dropped record past the first
// live one.
func TestPointInTimeKeepsWhatADamagedLengthHides(t *testing.T) {
	l := open(t, Options{})
	var b Batch
	for lsn := 1; lsn <= 100; lsn++ {
		l.want[LSN(lsn)] = fmt.Sprintf("record %9d", lsn)
		b.Add([]byte(l.want[LSN(lsn)]))
	}
	require.NoError(t, second(l.AppendBatch(&b)))
	l.truncateFront(50)
	l.close()
	at := strings.Index(string(content(t, l.fs, segment1)), fmt.Sprintf("record %9d", 30))
	change(t, l.fs, segment1, int64(at)-segment.FrameHeaderSize, "\x30") // 16, and another frame
	l.opts.Recovery, l.opts.ReuseLSNs = PointInTime, true
	l.openAgain().is(50, 100)
	require.Empty(t, l.Recovery().Quarantined)
}

// TestFailedPointInTimeRecoveryDeletesNothing: the recovery keeps no segment, and cannot rename
// those that it gives up.
func TestFailedPointInTimeRecoveryDeletesNothing(t *testing.T) {
	l, faulty := faultyLog(t, Options{SegmentSize: small})
	l.fillSegments(4)
	before := len(l.Segments())
	l.close()
	change(t, l.fs, segment1, segment.HeaderSize, "rotten")
	l.opts.Recovery, l.opts.ReuseLSNs = PointInTime, true
	faulty.Set(memfs.Fault{Match: onSegments(vfs.Rename)})
	require.Error(t, second(Open(l.dir, &l.opts)))
	faulty.Set(memfs.Fault{At: -1})
	l.openAgain()
	require.Len(t, l.Recovery().Quarantined, before)
	require.Empty(t, l.Recovery().Removed)
}

// TestPointInTimeGivesNoPartOfABatch though damage to a dropped record stands before the other one.
// Nor does a read-only log, at any look.
func TestPointInTimeGivesNoPartOfABatch(t *testing.T) {
	l := open(t, Options{}).fill(40)
	l.setMeta("old")
	l.batch(20, func(b *Batch) { b.SetMeta([]byte("new")) })
	l.truncateFront(48)
	l.close()
	rot(t, l.fs, segment1, l.want[45])
	rot(t, l.fs, segment1, l.want[57])
	l.opts.Recovery, l.opts.ReadOnly = PointInTime, true
	l.openAgain().is(48, 47)
	later()
	require.NoError(t, second(l.NewReader(48)))
	l.is(48, 47)
	l.close()
	l.opts.ReadOnly, l.opts.ReuseLSNs = false, true
	l.openAgain().is(48, 47)
	require.Equal(t, "old", string(l.Meta()))
}

// TestPointInTimeKeepsTheIdentityOfALogWithoutFront, though none of its records is left.
func TestPointInTimeKeepsTheIdentityOfALogWithoutFront(t *testing.T) {
	l := open(t, Options{FirstLSN: 1000}).fill(10)
	id := l.id()
	l.close()
	require.NoError(t, l.fs.Remove(frontFile))
	rot(t, l.fs, segment1, l.want[1000])
	l.opts.Recovery, l.opts.ReuseLSNs = PointInTime, true
	l.openAgain().is(1000, 999)
	require.Equal(t, id, l.id())
}

// TestDamageToADroppedRecordOfAKilledLog: nothing but FRONT proves that the record was durable.
func TestDamageToADroppedRecordOfAKilledLog(t *testing.T) {
	l := open(t, Options{})
	l.setMeta("m")
	l.reopen()
	l.batch(30, nil)
	l.truncateFront(21)
	l.fill(5)
	l.fs = l.memory().Clone() // as the process left it
	rot(t, l.fs, segment2, l.want[9])
	l.opts.FS = l.fs
	l.openAgain().is(21, 35)
	require.Equal(t, "m", string(l.Meta()))
}

// TestPointInTimeTakesTheLogThatATruncationLeft, and not what it cut. The oldest segment is lost,
// and all its records had been dropped.
func TestPointInTimeTakesTheLogThatATruncationLeft(t *testing.T) {
	l := open(t, Options{}).fill(100)
	l.truncateFront(101)
	require.NoError(t, l.Rotate())
	l.fill(10)
	require.NoError(t, l.Rotate())
	l.fill(10).close()
	before := map[string]string{segment2: "", segment.Path("log", 3): ""}
	for name := range before {
		before[name] = string(content(t, l.fs, name))
	}
	l.openAgain()
	require.NoError(t, l.TruncateBack(100))
	l.fill(5).close()
	for name, data := range before { // as if their removal was lost with the power
		put(t, l.fs, name, data)
	}
	change(t, l.fs, segment1, 0, string(make([]byte, segment.HeaderSize)))
	l.opts.Recovery, l.opts.ReuseLSNs = PointInTime, true
	l.openAgain().is(101, 105)
}

// TestPointInTimeIsStrictWhereNothingIsDamaged on a full disk, and where no file can be made, and
// it leaves as much space.
func TestPointInTimeIsStrictWhereNothingIsDamaged(t *testing.T) {
	used := map[RecoveryMode]int64{}
	for _, mode := range []RecoveryMode{Strict, PointInTime} {
		for _, errno := range []syscall.Errno{syscall.ENOSPC, syscall.EMFILE, syscall.EACCES, syscall.EIO} {
			l := open(t, Options{}).fill(5)
			l.tearTail()
			f := memfs.NewFaulty(l.memory().Clone())
			f.Set(memfs.Fault{Sticky: true, Err: errno, Match: on(vfs.Create)})
			l.opts.Recovery = mode
			k := l.on(f)
			require.Equal(t, LSN(5), k.LastLSN())
			f.Clear()
			require.Equal(t, LSN(6), first(k.Append(nil)))
		}
		bubble(t, Options{ReuseLSNs: true, Recovery: mode}, func(t *testing.T, l *testLog) {
			for range 10 {
				l.fill(5)
				synctest.Wait() // what the last one left is trimmed
				k := l.killed()
				l.close()
				l = k
			}
			l.exact(1, 50)
			l.close()
			used[mode] = l.memory().Used()
		})
	}
	require.Equal(t, used[Strict], used[PointInTime], "bytes in use")
	require.Less(t, used[Strict], int64(firstSegment), "bytes in use")
}

// TestWhatIsGivenUpIsPutAside, even if the damage is older than the first LSN.
func TestWhatIsGivenUpIsPutAside(t *testing.T) {
	for at, size := range map[int64]int{0: segment.HeaderSize, segment.HeaderSize: 200} { // the header, and the opening
		l := open(t, Options{}).fill(10)
		l.truncateFront(11)
		require.NoError(t, l.Rotate())
		l.fill(5).close()
		change(t, l.fs, segment1, at, string(make([]byte, size)))
		l.opts.Recovery, l.opts.ReuseLSNs = PointInTime, true
		l.openAgain()
		require.Equal(t, []string{"0000000000000001.seg"}, l.Recovery().Quarantined)
		l.reopen()
		require.Contains(t, list(t, l.fs, l.dir), filepath.Base(segment1)+segment.QuarantinedExt)
	}
}

// TestPointInTimeSaysThatTheOnlySegmentIsGone, and settles that: the next Open finds
// nothing amiss.
func TestPointInTimeSaysThatTheOnlySegmentIsGone(t *testing.T) {
	l := open(t, Options{}).fill(1)
	l.close()
	require.NoError(t, l.fs.Remove(segment1))
	refused(t, l.memory(), Options{}, ErrCorrupt, segment1)
	l.opts.Recovery, l.opts.ReuseLSNs = PointInTime, true
	l.openAgain()
	require.NotEmpty(t, l.Recovery().Corruptions)
	l.opts.Recovery = Strict
	l.reopen()
}
