package wal

import (
	"errors"
	"math/rand/v2"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/recovery"
)

// scrubbed opens a log of the given number of segments, which is scrubbed at rate
// bytes a second, and has the hooks of the scrub noted in seen.
func scrubbed(t *testing.T, fsys FS, segments int, rate int64, seen *sights) *testLog {
	opts := Options{FS: fsys, SegmentSize: small, ScrubRate: rate, Hooks: Hooks{
		Damaged: func(err error) { seen.errs = append(seen.errs, err) },
	}}
	quiet := opts
	quiet.ScrubRate = 0
	l := open(t, quiet).fillSegments(segments)
	l.opts = opts
	return l
}

// passes lets time go by, and what is under way end.
func passes(d time.Duration) {
	pass(d)
	synctest.Wait()
}

// sights are what the hooks of a scrub were called with.
type sights struct {
	errs []error
}

// TestScrubFindsRot in the pass that follows. The scrub names it and goes on, and so does
// the log.
func TestScrubFindsRot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen sights
		l := scrubbed(t, NewMemFS(), 4, 1<<20, &seen).reopen()
		passes(time.Minute)
		require.EqualValues(t, 1, l.Stats().Passes)
		require.Empty(t, seen.errs)

		lsn := l.Segments()[1].First + 5
		rot(t, l.fs, segment2, l.want[lsn])
		passes(time.Hour)
		require.Len(t, seen.errs, 1)
		at := damageOf(t, seen.errs[0])
		require.ErrorIs(t, at, ErrCorrupt)
		require.Equal(t, []any{segment2, lsn}, []any{at.Path, at.LSN})
		s := l.Stats()
		require.Equal(t, []uint64{2, 1}, []uint64{s.Passes, s.Damaged})
		l.fill(3)
		require.NoError(t, l.Err())
		passes(time.Hour)
		require.Len(t, seen.errs, 2, "the next pass says it again")
	})
}

// No run appends to the last segment of an earlier run, so the scrub verifies that too.
func TestScrubGoesOnAfterDamageUpToTheLastSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen sights
		l := scrubbed(t, NewMemFS(), 4, 1<<20, &seen).reopen()
		passes(time.Minute)
		for _, s := range l.Segments() {
			rot(t, l.fs, s.Path, l.want[s.First])
		}
		passes(time.Hour)
		require.Len(t, seen.errs, 4)
	})
}

// TestScrubVerifiesEveryByte changes each byte of a sealed segment up to its end, and of FRONT.
func TestScrubVerifiesEveryByte(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen sights
		l := scrubbed(t, NewMemFS(), 2, 1, &seen)
		passes(time.Second) // FRONT names the active segment
		list := l.segments()
		end := list[0].End.Load()
		data := content(t, l.fs, segment1)
		s := scrubber{rate: 1 << 60}
		require.NoError(t, second(s.verify(l.Log, list, 0)))
		for off := range end {
			change(t, l.fs, segment1, off, string([]byte{data[off] ^ 0x10}))
			require.ErrorIs(t, second(s.verify(l.Log, list, 0)), ErrCorrupt, "byte %d", off)
			change(t, l.fs, segment1, off, string(data[off:off+1]))
		}
		data = content(t, l.fs, frontFile)
		require.NoError(t, s.verifyFront(l.Log, frontFile))
		for off := range int64(len(data)) {
			change(t, l.fs, frontFile, off, string([]byte{data[off] ^ 0x10}))
			require.ErrorIs(t, s.verifyFront(l.Log, frontFile), ErrCorrupt, "byte %d", off)
			change(t, l.fs, frontFile, off, string(data[off:off+1]))
		}
	})
}

// TestScrubOfSegmentsThatEndInsideAGroup finds no damage where a truncation or a torn write
// ended a segment inside a group, and finds damage there.
func TestScrubOfSegmentsThatEndInsideAGroup(t *testing.T) {
	l := open(t, Options{SegmentSize: small})
	for range 3 {
		l.batch(10, nil)
		l.truncateBack(l.LastLSN() - 5)
		l.fill(1)
	}
	for next, i := l.LastLSN()+1, LSN(0); i < 10; i++ {
		l.async(text(next+i, l.life))
	}
	require.NoError(t, l.Sync()) // one group
	l.truncateBack(l.LastLSN() - 3)
	l.fill(1).reopen()
	require.Greater(t, len(l.Segments()), 4)
	s := scrubber{rate: 1 << 60}
	require.True(t, s.pass(l.Log))
	require.Zero(t, s.damaged.Load())

	rot(t, l.fs, segment2, l.want[l.Segments()[1].First+2])
	require.True(t, s.pass(l.Log))
	require.EqualValues(t, 1, s.damaged.Load())
}

// TestDamageToWhatATruncationDroppedHarmsNobody: the oldest segment has records below FirstLSN.
// The scrub passes damage to one, and a point-in-time recovery keeps the log.
func TestDamageToWhatATruncationDroppedHarmsNobody(t *testing.T) {
	for name, dropped := range map[string]func(l *testLog){
		"whole groups":             func(l *testLog) { l.fillSegments(3) },
		"a part of a group":        func(l *testLog) { l.batch(40, nil); l.fillSegments(3) },
		"the whole oldest segment": func(l *testLog) { l.fillSegments(2) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
				dropped(l)
				first := min(LSN(30), l.LastLSN()+1)
				l.truncateFront(first)
				l.fillSegments(4)
				require.Equal(t, uint64(1), l.Segments()[0].ID)
				rot(t, l.fs, segment1, l.want[first-10])
				s := scrubber{rate: 1 << 60}
				require.True(t, s.pass(l.Log))
				require.Zero(t, s.damaged.Load())
				last := l.LastLSN()
				l.close()
				plan, err := recovery.Examine(recovery.Config{FS: l.fs, Dir: l.dir, Full: true})
				require.NoError(t, err)
				require.NoError(t, plan.Refusal())
				require.Len(t, plan.Report.Harmless, 1, "walctl verify mentions it")
				l.opts.Recovery, l.opts.ReuseLSNs = PointInTime, true
				l.openAgain().is(first, last)
				require.Empty(t, l.Recovery().Quarantined)

				rot(t, l.fs, segment1, l.want[first+1])
				require.True(t, s.pass(l.Log))
				require.EqualValues(t, 1, s.damaged.Load(), "the record that follows is needed")
			})
		})
	}
}

// TestScrubFindsAMissingFile although readers have it open.
func TestScrubFindsAMissingFile(t *testing.T) {
	l := open(t, Options{SegmentSize: small}).fillSegments(3).reopen()
	l.holds(1, l.LastLSN())
	s := scrubber{rate: 1 << 60}
	require.True(t, s.pass(l.Log))
	require.Zero(t, s.damaged.Load())
	require.NoError(t, l.fs.Remove(segment2))
	require.True(t, s.pass(l.Log))
	require.EqualValues(t, 1, s.damaged.Load())
}

// TestScrubOfAGroupThatACrashTore opens what a power loss may leave of a group of several
// records, appends, and finds no damage.
func TestScrubOfAGroupThatACrashTore(t *testing.T) {
	fsys, m := moment(memfs.NewCrash(512), onFile(vfs.Sync, segment1))
	l := open(t, Options{FS: fsys, SegmentSize: small}).fill(3)
	for lsn := LSN(4); lsn < 24; lsn++ {
		l.async(text(lsn, 0))
	}
	require.NoError(t, l.Sync())
	_, states := m.taken()
	torn := 0
	l.each(states[3], func(k *testLog) { // before the sync of the group
		if last := k.LastLSN(); last > 3 && last < 23 {
			torn++
		}
		k.fill(1)
		require.NoError(t, k.Rotate())
		k.fill(1)
		s := scrubber{rate: 1 << 60}
		require.True(t, s.pass(k.Log))
		require.Zero(t, s.damaged.Load())
	})
	require.Positive(t, torn)
}

// TestScrubTakesNoWriteOfFrontForDamage: FRONT is half written while the scrub reads it.
func TestScrubTakesNoWriteOfFrontForDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, Options{}).fill(3)
		passes(time.Minute) // the log itself writes FRONT soon after the first append
		data := content(t, l.fs, frontFile)
		l.writesFront()
		change(t, l.fs, frontFile, 100, "half")
		s := scrubber{quit: make(chan struct{})}
		done := make(chan error, 1)
		go func() { done <- s.verifyFront(l.Log, frontFile) }()
		passes(time.Minute)
		require.Empty(t, done)
		change(t, l.fs, frontFile, 0, string(data))
		l.writesFront()
		require.NoError(t, <-done)
	})
}

// TestScrubKeepsItsRate: a pass takes as long as its bytes at the rate, and one begins
// every hour.
func TestScrubKeepsItsRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate = 100
		var seen sights
		l := scrubbed(t, NewMemFS(), 3, rate, &seen).reopen()
		var bytes int64
		for _, s := range l.Segments() {
			bytes += s.Size
		}
		took := time.Duration(bytes) * time.Second / rate
		require.Less(t, took, time.Hour)
		passes(took - time.Second)
		require.Zero(t, l.Stats().Passes)
		passes(2 * time.Second)
		require.EqualValues(t, 1, l.Stats().Passes)
		require.EqualValues(t, bytes, l.Stats().Scrubbed)
		passes(5 * time.Hour)
		require.EqualValues(t, 6, l.Stats().Passes)
		require.EqualValues(t, 6*bytes, l.Stats().Scrubbed)

		started := time.Now()
		passes(time.Hour - took/2) // in the middle of a pass
		require.NoError(t, l.Close())
		require.Equal(t, time.Hour-took/2, time.Since(started), "Close waits for no pause")
	})
}

func TestWithoutARateNothingIsScrubbed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trace := memfs.NewTrace(memfs.NewMem())
		open(t, Options{FS: trace, SegmentSize: small}).fillSegments(3)
		passes(time.Second) // the idle mark
		trace.Take()
		passes(5 * time.Hour)
		require.Empty(t, trace.Take())
	})
}

// TestScrubTellsAnErrorOfReadingFromDamage, and reports both.
func TestScrubTellsAnErrorOfReadingFromDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen sights
		faulty := memfs.NewFaulty(memfs.NewMem())
		l := scrubbed(t, faulty, 4, 1<<20, &seen)
		faulty.Set(memfs.Fault{Sticky: true, Err: syscall.EIO, Match: onFile(vfs.ReadAt, segment2)})
		l.reopen()
		passes(time.Minute)
		require.EqualValues(t, 1, l.Stats().Passes)
		require.Zero(t, l.Stats().Damaged)
		require.Len(t, seen.errs, 1)
		for _, err := range seen.errs {
			require.ErrorIs(t, err, syscall.EIO)
			require.NotErrorIs(t, err, ErrCorrupt)
		}
	})
}

// TestScrubTakesNoTruncationForDamage: segments vanish and end elsewhere while they
// are verified.
func TestScrubTakesNoTruncationForDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for seed := range uint64(20) {
			var seen sights
			rng := rand.New(rand.NewPCG(seed, 1))
			l := scrubbed(t, NewMemFS(), 3, 20_000, &seen).reopen() // a segment in 0.4 s
			for range 60 {
				passes(time.Duration(rng.IntN(400)) * time.Millisecond)
				first, last := l.FirstLSN(), l.LastLSN()
				switch at := first + LSN(rng.Uint64N(uint64(last-first)+1)); rng.IntN(8) {
				case 0:
					l.truncateFront(at)
				case 1:
					l.truncateBack(at)
				case 2:
					l.reset(last + 5)
				}
				l.fillSegments(3)
			}
			require.Empty(t, seen.errs, "seed %d", seed)
			require.NotZero(t, l.Stats().Scrubbed)
			l.close()
		}
	})
}

func TestScrubOfAReadOnlyLogIsRefused(t *testing.T) {
	for _, o := range []Options{{ScrubRate: -1}, {ScrubRate: 5, ReadOnly: true}} {
		o.FS = NewMemFS()
		_, err := Open("log", &o)
		require.ErrorContains(t, err, "Options.ScrubRate is ")
		require.False(t, errors.Is(err, ErrReadOnly))
	}
}

// TestScrubFindsRotOfFront in either slot, while the log is open.
func TestScrubFindsRotOfFront(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen sights
		l := scrubbed(t, NewMemFS(), 2, 1<<20, &seen).reopen()
		passes(time.Minute)
		require.Empty(t, seen.errs)
		change(t, l.fs, frontFile, frontfile.Size/2+100, "rot")
		passes(time.Hour)
		require.Len(t, seen.errs, 1)
		at := damageOf(t, seen.errs[0])
		require.Equal(t, []any{frontFile, int64(frontfile.Size / 2)}, []any{at.Path, at.Offset})
		require.EqualValues(t, 1, l.Stats().Damaged)
	})
}

// TestScrubOfASegmentThatIsGoneSaysNothing truncates the segment that the scrub is in the
// middle of: that the rest of it cannot be read is no damage.
func TestScrubOfASegmentThatIsGoneSaysNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen sights
		l := open(t, Options{SegmentSize: 8 * scrubStep, firstSegment: 8 * scrubStep, ScrubRate: scrubStep, Hooks: Hooks{
			Damaged: func(err error) { seen.errs = append(seen.errs, err) },
		}})
		for len(l.Segments()) < 3 {
			l.append(string(make([]byte, scrubStep/4)))
		}
		l = l.reopen()
		passes(3 * time.Second) // three of its eight steps
		require.Positive(t, l.Stats().Scrubbed)
		l.truncateFront(l.Segments()[1].First)
		passes(time.Minute)
		require.Empty(t, seen.errs)
		require.Equal(t, uint64(1), l.Stats().Passes)
		require.Zero(t, l.Stats().Damaged)
	})
}
