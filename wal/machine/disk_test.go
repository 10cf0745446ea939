package machine_test

import (
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/internal/vfs/memfs"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/archive"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/waltest"
)

// fillDisk gives all free space to another program.
func (s *site) fillDisk() {
	synctest.Wait()
	s.disk.SetLimit(s.disk.Used())
}

func TestDiskSmallerThanSaveAfterNeverRefusesACall(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.disk.SetLimit(1 << 20)
		s.open()
		var callers sync.WaitGroup
		for key := range 4 {
			callers.Go(func() {
				for range 100 {
					s.do(row(key, 8000))
				}
			})
		}
		callers.Wait()
		require.Equal(t, 400, s.state().Records)
		s.survives()
	})
}

func TestSaveFreesADiskThatOthersHaveFilled(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		for i := range 90 {
			s.do(row(i%30, 10_000))
		}
		s.close()
		s.fillDisk()
		full := s.disk.Used()
		s.open()
		s.save()
		time.Sleep(time.Minute)
		require.Less(t, s.disk.Used(), full*2/3)
		s.do("a=1")
		s.survives()
	})
}

func TestErrorNamesALackOfInodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := waltest.New(4096)
		disk.SetLimit(64 << 20)
		faulty := memfs.NewFaulty(disk.FS())
		m, err := machine.Open("db", newTable, &machine.Options{Log: wal.Options{FS: faulty, Logger: quiet}})
		require.NoError(t, err)
		defer m.Close()
		faulty.Set(memfs.Fault{Sticky: true, Err: syscall.ENOSPC, Match: func(c vfs.Call) bool { return c.Op == vfs.Create }})
		for err == nil {
			_, err = m.Do(t.Context(), []byte(row(1, 10_000)))
		}
		for _, err := range []error{err, m.Save(t.Context())} {
			require.ErrorIs(t, err, wal.ErrNoSpace)
			require.ErrorContains(t, err, "inodes")
		}
		faulty.Clear()
		do(t, m, row(1, 10_000))
		require.NoError(t, m.Save(t.Context()))
	})
}

func TestStateThatHasFilledTheDiskCanShrink(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.disk.SetLimit(1 << 20)
		s.open()
		rows := 0
		for s.try(row(rows, 5000)) == nil {
			rows++
		}
		require.Greater(t, rows, 40)
		saves := s.Stats().Saves
		for range 10 {
			require.ErrorIs(t, s.try(row(rows, 20_000)), wal.ErrNoSpace)
		}
		require.Equal(t, saves, s.Stats().Saves, "another save would free nothing")
		s.fillDisk()
		for key := range rows {
			_, err := s.Shrink(t.Context(), []byte(strconv.Itoa(key)))
			require.NoError(t, err)
		}
		s.do(row(1, 20_000))
		require.Len(t, s.state().Rows, 1)
		s.survives()
	})
}

func TestCrashInASaveOnAFullDiskLeavesRoomForTheNext(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		for i := range 80 {
			s.do(row(i%60, 10_000))
		}
		s.fillDisk()
		s.killInSave(func() error { return s.Save(t.Context()) })
		s.open()
		s.do("a=1")
		s.save()
		require.Equal(t, 81, s.state().Records)
	})
}

func TestIdleShardsFreeAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, waltest.New(4096), true)
		shards := s.shards(10)
		for i := range 100 {
			do(t, shards[i%10], row(1, 10_000))
		}
		s.fillDisk()
		for key := range 50 {
			do(t, shards[0], row(key, 10_000))
		}
		require.Zero(t, shards[9].Stats().Unsaved)
	})
}

func TestFullDiskRecoversWhenAHoldEnds(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.disk.SetLimit(1 << 20)
		s.open()
		hold, err := s.holdable().Hold("a copy", 1)
		require.NoError(t, err)
		for err == nil {
			err = s.try(row(1, 10_000))
		}
		require.ErrorIs(t, err, wal.ErrNoSpace)
		hold.Release()
		time.Sleep(2 * time.Minute)
		s.do(row(1, 10_000))
	})
}

func TestOptionReserveChangesTheHeldSpace(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.opts.Reserve = 1 << 20
		s.open()
		s.do("a=1")
		require.Greater(t, s.Stats().Reserved, int64(1<<20))
		require.Greater(t, s.disk.Used(), s.Stats().Reserved)
		s.opts.Reserve = -1
		s.open()
		s.do("b=2")
		require.Less(t, s.disk.Used(), int64(400<<10))
	})
}

func TestShrinkTakesOnlyAPartOfTheReserve(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		for key := range 60 {
			s.do(row(key, 10_000))
		}
		s.save()
		s.close() // the next append needs a new segment
		s.fillDisk()
		s.open()
		_, err := s.Shrink(t.Context(), []byte("1"))
		require.NoError(t, err)
		require.Greater(t, s.Stats().Reserved, s.Stats().SnapshotBytes)
	})
}

func TestReserveCoversAShardThatOpensLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, waltest.New(4096), true)
		large := s.shards(1)[0]
		for i := range 90 {
			do(t, large, row(i%45, 10_000))
		}
		require.NoError(t, large.Close())
		s.open()
		s.do("a=1")
		s.fillDisk()
		require.NoError(t, s.shards(1)[0].Save(t.Context()))
	})
}

func TestOpenGivesACopyItsReserve(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		for key := range 30 {
			s.do(row(key, 10_000))
		}
		s.close()
		require.NoError(t, s.disk.Remove("db/RESERVE"))
		s.open()
		s.fillDisk()
		s.save()
	})
}

func TestFullDiskEndsTheDelayAfterAFailedSave(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.disk.SetLimit(1 << 20)
		s.open()
		s.write = padThen(0, errSave)
		require.ErrorIs(t, s.Save(t.Context()), errSave)
		s.write = nil
		for range 80 {
			s.do(row(1, 10_000))
		}
	})
}

func TestReserveCoversTheHeadersOfSmallSegments(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.opts.Log.SegmentSize = wal.MinSegmentSize
		s.open()
		s.do(row(1, 100_000))
		s.fillDisk()
		s.save()
	})
}

func TestFullDiskRecoversWhenAnArchiveIsGivenUp(t *testing.T) {
	s := newSite(t, waltest.New(4096), false)
	s.disk.SetLimit(1 << 20)
	s.open()
	missing := archive.Dir(filepath.Join(t.TempDir(), "missing"))
	a, err := archive.Start(s.Log(), missing, &archive.Options{MustExist: true, Logger: quiet})
	require.NoError(t, err)
	for err == nil {
		err = s.try(row(1, 10_000))
	}
	require.ErrorIs(t, err, wal.ErrNoSpace)
	require.ErrorContains(t, err, "archive.End")
	require.Error(t, a.Close(t.Context()))
	require.NoError(t, archive.End(s.Log()))
	s.do(row(1, 10_000))
}

func TestMachineBesideAQuietStreamGoesOnAfterAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, waltest.New(4096), true)
		s.opts.Log.SegmentSize = 256 << 10
		s.disk.SetLimit(4 << 20)
		s.open()
		quiet, err := s.set.Create("quiet", 1)
		require.NoError(t, err)
		for range 50 {
			_, err := quiet.Append(make([]byte, 16<<10))
			require.NoError(t, err)
		}
		for i := range 400 {
			s.do(row(i%10, 20_000))
		}
		s.survives()
	})
}
