package wal

import (
	"context"
	"fmt"
	"io/fs"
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
						v := l.fill(10).view()
						end := l.fill(sound).Segments()[0].Size
						l.fill(30)
						change(t, l.fs, segment1, end, strings.Repeat(with, 512))
						last, err := followed(v)
						require.ErrorIs(t, err, ErrCorrupt, "the follower stands still")
						require.Equal(t, LSN(10+sound), last)
						require.Equal(t, last+1, damageOf(t, err).LSN)
						require.ErrorIs(t, v.Err(), ErrCorrupt)
					})
				})
			}
		}
	}
}

// TestFollowerMeetsADamagedOpening of a segment that only FRONT names.
func TestFollowerMeetsADamagedOpening(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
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

// flip flips one bit of a file, and returns a copy of the file system with that file.
func flip(t testing.TB, mem *memfs.Mem, path string, bit int64) *memfs.Mem {
	t.Helper()
	mem = mem.Clone()
	change(t, mem, path, bit/8, string([]byte{content(t, mem, path)[bit/8] ^ 1<<(bit%8)}))
	return mem
}

// TestOpenKeepsTheLastRecordAfterAFlippedBit, wherever in its group the bit is. The first group of a
// segment has the opening too.
func TestOpenKeepsTheLastRecordAfterAFlippedBit(t *testing.T) {
	for _, before := range []int{0, 3} {
		bubble(t, Options{SegmentSize: MinSegmentSize}, func(t *testing.T, l *testLog) {
			from := int64(segment.HeaderSize)
			if before > 0 {
				from = l.fill(before).Segments()[0].Size
			}
			to, last := l.fill(1).Segments()[0].Size, l.LastLSN()
			l.settle()
			for bit := 8 * from; bit < 8*to; bit += 13 {
				k := l.on(flip(t, l.memory(), segment1, bit))
				require.Equal(t, last, k.LastLSN(), "bit %d is flipped back", bit)
				require.Equal(t, []recovery.Place{{Path: k.Segments()[0].Path, Off: bit / 8}}, k.Recovery().Flipped)
				require.Equal(t, recovery.TailClean, k.Recovery().Tail)
				k.reopen().is(1, last).close()
			}
		})
	}
}

func TestSearchForAFlippedBitIsBounded(t *testing.T) {
	for size, want := range map[int]LSN{16 << 10: 2, 16<<10 + 1: 1} {
		bubble(t, Options{}, func(t *testing.T, l *testLog) {
			end := l.fill(1).append(strings.Repeat("x", size)).Segments()[0].Size
			l.settle()
			k := l.on(flip(t, l.memory(), segment1, 8*(end-int64(size)+100)))
			require.Equal(t, want, k.LastLSN(), "a record of %d bytes", size)
		})
	}
}

func TestOnlyAWriterThatCanOpenTheLogFlipsABitBack(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(3).moreSegments(2)
		last := l.fill(1).Segments()[2]
		l.settle()
		flipped := func() *memfs.Mem { return flip(t, l.memory(), last.Path, 8*(last.Size-9)) }

		refused(t, flipped(), Options{Recovery: Paranoid}, ErrCorrupt)
		require.Equal(t, LSN(5), l.viewOn(flipped()).LastLSN())
		mem := flipped()
		require.NoError(t, mem.Remove(segment2))
		before := files(t, mem, "log")
		refused(t, mem, Options{}, ErrCorrupt)
		require.Equal(t, before, files(t, mem, "log"), "a log with other damage stays as it is")

		var logged lines
		l.opts.ExpectLSN, l.opts.Logger = 6, logged.logger()
		l.on(flipped()).is(1, 6).close()
		require.Len(t, logged.with("WARN", "flipped bit"), 1)
	})
}

// TestLossOfTheSegmentOfAShortRunIsReported: the process dies right after its first acknowledgement.
func TestLossOfTheSegmentOfAShortRunIsReported(t *testing.T) {
	for name, begin := range map[string]func(l *testLog){
		"Open":         func(l *testLog) { l.reopen().fill(1) },
		"a truncation": func(l *testLog) { pass(time.Second); l.batch(1, func(b *Batch) { b.TruncateBack(5) }) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, Options{}, func(t *testing.T, l *testLog) {
				begin(l.fill(10))
				l.settle()
				left := l.memory().Clone()
				require.NoError(t, left.Remove(l.Segments()[1].Path))
				refused(t, left, Options{}, ErrCorrupt, "the file is missing")
			})
		})
	}
}
