package wal

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
)

// These tests are about the readers of a log with a bad sector, most of them in another process.

func TestABadSectorInAMetaCostsNoRecord(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(5).setMeta(strings.Repeat("m", 6000))
		l.moreSegments(1)
		l.fill(5).close()
		k := l.on((&sector{path: segment1, off: 2 * page, size: page}).on(l.fs))
		require.NoError(t, second(k.Read(6, nil)))
		require.NoError(t, second(collect(k.Records(1))))
	})
}

func TestABadSectorRewindsNoFollower(t *testing.T) {
	bubble(t, Options{Sync: SyncNone}, func(t *testing.T, l *testLog) {
		l.fill(200)
		s := l.sectorOf(200)
		s.healed.Store(true)
		f := l.viewOn(s.on(l.fs))
		r := f.reader(1, 200)
		s.healed.Store(false)
		later()
		require.False(t, r.Next())
		require.NotErrorIs(t, r.Err(), ErrRewound, "LastLSN is %d", f.LastLSN())
	})
}

func TestARecordAfterABadSectorIsNotCalledMissing(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		f := l.fill(200).viewOn(l.sectorOf(200).on(l.memory().Clone()))
		require.ErrorIs(t, second(f.Read(200, nil)), ErrUnreadable)
	})
}

func TestABadSectorInTheLastGroupIsNoDamage(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.batch(200, nil)
		l.close()
		f := l.viewOn(l.sectorOf(200).on(l.fs))
		_, err := collect(f.Records(1))
		require.NotErrorIs(t, err, ErrCorrupt)
		for lsn := LSN(1); lsn <= f.LastLSN(); lsn++ {
			require.NotErrorIs(t, second(f.Read(lsn, nil)), ErrCorrupt)
		}
	})
}

func TestABadSectorMakesNoLookReplaceTheLog(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		require.NoError(t, second(l.fill(10).fill(100).Checkpoint("copy")))
		path := segment.Path("copy", 1)
		size := int64(len(content(t, l.fs, path)))
		f := openAt(t, "copy", Options{FS: (&sector{path: path, off: (size - 1) / page * page, size: page}).on(l.fs), ReadOnly: true})
		before := f.chain.Rewinds.Now()
		for range 5 {
			later()
			require.Equal(t, LSN(110), f.LastLSN())
		}
		require.Equal(t, before, f.chain.Rewinds.Now())
	})
}

func TestReadsOfOtherFilesLeaveABadSectorAlone(t *testing.T) {
	for _, readOnly := range []bool{false, true} {
		bubble(t, Options{SegmentSize: small}, func(t *testing.T, l *testLog) {
			l.fill(10).moreSegments(7)
			l.fill(1).close()
			l = l.openAgain()
			s := &sector{path: segment.Path("log", l.Segments()[4].ID), off: page, size: page, takes: 100 * time.Millisecond}
			l.close()
			l.opts.ReadOnly = readOnly
			k := l.on(s.on(l.fs))
			k.read(1)
			before, began := s.failures.Load(), time.Now()
			for range 100 {
				k.read(1)
			}
			if n := s.failures.Load() - before; n > 10 {
				t.Errorf("100 reads of a sound record in another file: %d failed reads, %v, Unreadable=%d", n, time.Since(began), k.Stats().Unreadable)
			}
		})
	}
}

func TestAFollowerScansAroundABadSectorOnce(t *testing.T) {
	bubble(t, Options{Sync: SyncNone, SegmentSize: 4 << 20, FirstSegmentSize: 4 << 20}, func(t *testing.T, l *testLog) {
		l.fill(10).moreSegments(1)
		id := l.Segments()[1].ID
		l.append(strings.Repeat("y", 2<<20)).fill(10).moreSegments(1)
		l.fill(1).close()
		fsys, bytes, _ := watched(l)
		f := l.viewOn((&sector{path: segment.Path("log", id), off: page, size: page}).on(fsys))
		require.ErrorIs(t, second(f.Read(11, nil)), ErrUnreadable)
		bytes.Store(0)
		for range 10 {
			require.ErrorIs(t, second(f.Read(11, nil)), ErrUnreadable)
		}
		require.Less(t, bytes.Load(), int64(1<<20))
	})
}

func TestAFollowerGoesOnWhenABadSectorHeals(t *testing.T) {
	for seed := range 12 {
		bubble(t, Options{SegmentSize: small, KeepReady: seed%2 == 0}, func(t *testing.T, l *testLog) {
			l.fill(1)
			s := &sector{path: segment.Path("log", uint64(2+seed/6)), off: int64(seed/2%3) * page, size: page}
			f := l.viewOn(s.on(l.fs))
			stop := make(chan struct{})
			done := make(chan error, 2)
			for range 2 {
				go func() {
					r, next := first(f.NewReader(1)), LSN(1)
					for {
						for r.Next() {
							if string(r.Record().Data) != text(next, 0) {
								done <- fmt.Errorf("wrong record %d", next)
								return
							}
							next++
						}
						if err := r.Err(); err != nil && !isAny(err, ErrUnreadable) {
							done <- fmt.Errorf("at %d: %w", next, err)
							return
						}
						select {
						case <-stop:
							if next != l.LastLSN()+1 {
								done <- fmt.Errorf("ends at %d: %v", next, r.Err())
								return
							}
							done <- nil
							return
						case <-time.After(20 * time.Millisecond):
							_ = r.Seek(next)
						}
					}
				}()
			}
			for range 30 {
				l.fill(10)
				pass(20 * time.Millisecond)
			}
			s.healed.Store(true)
			pass(3 * time.Second)
			close(stop)
			for range 2 {
				if err := <-done; err != nil {
					t.Errorf("%v: %v", s, err)
				}
			}
		})
	}
}

func TestReadersShareTheWayAroundABadSector(t *testing.T) {
	for _, readOnly := range []bool{false, true} {
		l := open(t, Options{SegmentSize: small})
		l.fill(100).reopen().fill(100).reopen().fill(100).close()
		s := &sector{path: l.sectorOf(101).path, off: page, size: page}
		l.opts.ReadOnly = readOnly
		k := l.on(s.on(l.fs))
		done := make(chan error)
		for g := range 4 {
			go func() {
				var bad error
				for i := range 400 {
					if g == 0 && i%50 == 0 {
						s.healed.Store(i > 300)
					}
					lsn := LSN(1 + (i*7+g*31)%300)
					if data, err := k.Read(lsn, nil); err == nil && string(data) != l.want[lsn] || err != nil && !isAny(err, ErrUnreadable) {
						bad = fmt.Errorf("%d: %q, %v", lsn, data, err)
					}
					_, _ = k.LiveBytes() // for the race detector
				}
				done <- bad
			}()
		}
		for range 4 {
			require.NoError(t, <-done)
		}
	}
}

func TestAFollowerNoticesTheFileThatReplacesABadSector(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, l *testLog) {
		l.fill(200).reopen().fill(1).close()
		s := l.sectorOf(100)
		f := l.viewOn(s.on(l.fs))
		require.ErrorIs(t, second(f.Read(100, nil)), ErrUnreadable)
		require.False(t, f.chain.MayBeReplaced(s.path))
		put(t, l.fs, "log/new", string(content(t, l.fs, s.path)))
		require.NoError(t, l.fs.Rename("log/new", s.path))
		require.True(t, f.chain.MayBeReplaced(s.path))
	})
}
