package machine_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/waltest"
)

var errSave = errors.New("the save is broken")

// padThen is a hook that adds size bytes to a snapshot, and then returns err.
func padThen(size int, err error) func(io.Writer) error {
	return func(w io.Writer) error {
		_, _ = w.Write(make([]byte, size)) // the machine must notice an error by itself
		return err
	}
}

func TestSpaceComesBackByItself(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.opts.SaveAfter = 64 << 10
		s.open()
		for i := range 500 {
			s.do(row(i%4, 8000))
			synctest.Wait()
		}
		require.Less(t, s.disk.Used(), int64(1<<20))
		s.survives()
	})
}

func TestLargeStateSavesLessOften(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.opts.SaveAfter = 1
		s.open()
		for i := range 128 {
			s.do(row(i, 2000))
			synctest.Wait()
		}
		require.InDelta(t, 8, s.Stats().Saves, 1)
	})
}

func TestCallsBetweenChunksAreAppliedOnce(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.write = func(w io.Writer) error {
			for i := range 3 {
				if err := errors.Join(s.try(row(i, 1)), padThen(20<<10, nil)(w)); err != nil {
					return err
				}
			}
			return nil
		}
		s.open()
		s.do("a=1")
		s.save()
		require.EqualValues(t, 1, s.Stats().Saved)
		unsaved := s.Stats().Unsaved
		s.survives()
		require.Equal(t, 4, s.state().Records)
		require.Equal(t, unsaved, s.Stats().Unsaved)
	})
}

// A state that cannot afford a copy makes Apply wait until it is written.
func TestApplyMayWaitForTheSnapshot(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		written, done := make(chan struct{}), make(chan error)
		s.apply = func(wal.LSN, string) { <-written }
		s.write = func(w io.Writer) error {
			defer close(written)
			go func() { done <- s.try("a=1") }()
			time.Sleep(time.Second)
			return padThen(100<<10, nil)(w)
		}
		s.open()
		s.save()
		require.NoError(t, <-done)
		s.survives()
	})
}

func TestFailedSavesAreReportedAndTakeNoSpace(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		var lines bytes.Buffer
		s.opts.Log.Logger = slog.New(slog.NewTextHandler(&lines, nil))
		s.open()
		s.do("a=1")
		s.save()
		s.do("b=2")
		unsaved := s.Stats().Unsaved
		s.write = padThen(100<<10, errSave)
		for range 10 {
			require.ErrorIs(t, s.Save(t.Context()), errSave)
		}
		s.write = func(io.Writer) error { panic("a bug") }
		require.ErrorContains(t, s.Save(t.Context()), "a bug")
		time.Sleep(time.Minute)
		require.ErrorContains(t, s.Stats().SaveErr, "a bug")
		require.EqualValues(t, 11, s.Stats().FailedSaves)
		require.Equal(t, unsaved, s.Stats().Unsaved)
		require.Less(t, s.disk.Used(), int64(700<<10))
		s.do("c=3")
		s.survives()
		s.close()
		require.Contains(t, lines.String(), errSave.Error())
	})
}

func TestFailedSaveKeepsACallThatIsUnderWay(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		done := make(chan error, 1)
		s.write = func(w io.Writer) error {
			err := padThen(20<<10, errSave)(w)
			time.Sleep(time.Second)
			go func() { done <- s.try("a=1") }()
			time.Sleep(time.Second)
			return err
		}
		s.apply = func(wal.LSN, string) { time.Sleep(time.Minute) }
		s.open()
		require.ErrorIs(t, s.Save(t.Context()), errSave)
		require.NoError(t, <-done)
		s.survives()
	})
}

func TestIgnoredWriteErrorFailsTheSave(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		s.do("a=1")
		s.disk.SetLimit(600 << 10)
		s.write = func(w io.Writer) error {
			s.disk.SetLimit(600 << 10)
			defer s.disk.SetLimit(10 << 20)
			return padThen(1<<20, nil)(w)
		}
		require.ErrorIs(t, s.Save(t.Context()), wal.ErrNoSpace)
		s.survives()
	})
}

func TestCallsWaitAtTheBound(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.opts.MaxUnsaved = 10_000
		s.write = func(io.Writer) error {
			time.Sleep(time.Minute)
			return nil
		}
		s.open()
		for s.Stats().Unsaved < 10_000 {
			s.do(row(1, 900))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := s.Do(ctx, nil)
		require.Equal(t, context.DeadlineExceeded, err)
		for range 50 {
			s.do(row(1, 900))
			require.Less(t, s.Stats().Unsaved, int64(11_000))
		}
	})
}

func TestCallsFailAtTheBoundUntilASaveSucceeds(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.opts.MaxUnsaved = 100
		healed := time.Now().Add(time.Minute)
		s.write = func(io.Writer) error {
			if time.Now().Before(healed) {
				return errSave
			}
			return nil
		}
		s.open()
		s.do(row(1, 100))
		err := s.try("a=1")
		require.ErrorIs(t, err, machine.ErrBehind)
		require.ErrorContains(t, err, errSave.Error())
		time.Sleep(2 * time.Minute)
		require.EqualValues(t, 6, s.Stats().FailedSaves, "after 0, 1, 3, 7, 15 and 31 s")
		require.NoError(t, s.Stats().SaveErr)
		s.do("a=1")
	})
}

func TestShortRunsSaveToo(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.opts.SaveAfter = 1000
		for range 10 {
			s.open()
			require.Less(t, s.Stats().Unsaved, int64(1000))
			s.do(row(1, 300))
		}
	})
}

func TestShortRunsLeaveFewFiles(t *testing.T) {
	for name, c := range map[string]struct{ saveAfter, runs, files, saves int }{
		"by default":        {0, 120, 105, 1},
		"a small SaveAfter": {32 << 10, 40, 13, 4},
	} {
		onLog(t, name, func(t *testing.T, s *site) {
			s.opts.SaveAfter = int64(c.saveAfter)
			saves := 0
			for range c.runs {
				s.open()
				s.do("a=1")
				s.close()
				saves += int(s.Stats().Saves)
				names, err := s.disk.ReadDir("db")
				require.NoError(t, err)
				require.LessOrEqual(t, len(names), c.files)
			}
			require.Equal(t, c.saves, saves)
		})
	}
}

func TestALogWithoutRecordsMakesNoSaveDue(t *testing.T) {
	onLog(t, "new", func(t *testing.T, s *site) {
		s.opts.SaveAfter = 1
		s.open()
		s.close()
		require.Zero(t, s.Stats().Saves)
	})
}

func TestHeldSegmentsMakeNoSaveDue(t *testing.T) {
	onLog(t, "after a save", func(t *testing.T, s *site) {
		s.opts.SaveAfter = 64 << 10
		s.open()
		s.holdAll()
		for range 10 {
			s.do(row(1, 30_000))
		}
		s.save()
		s.open()
		s.close()
		require.Zero(t, s.Stats().Saves)
	})
}

func TestLogOfAStoreThatSavesByItselfShrinks(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.opts.SaveAfter = 64 << 10
		store := new(cursor)
		saves := 0
		for range 20 {
			m, err := machine.OpenStore("db", store, s.mustOptions())
			require.NoError(t, err)
			store.saved, err = m.Do(t.Context(), make([]byte, 20_000))
			require.NoError(t, err)
			require.NoError(t, m.Close())
			s.close()
			saves += int(m.Stats().Saves)
			require.LessOrEqual(t, store.saved-m.Stats().Saved, wal.LSN(4))
		}
		require.LessOrEqual(t, saves, 7)
	})
}

// shards opens n machines in the set of s.
func (s *site) shards(n int) (shards []*tableMachine) {
	o, err := s.options()
	require.NoError(s.t, err)
	for i := range n {
		m, err := machine.Open(strconv.Itoa(i), s.empty, o)
		require.NoError(s.t, err)
		s.t.Cleanup(func() { assert.NoError(s.t, m.Close()) })
		shards = append(shards, m)
	}
	return shards
}

func TestThousandShardsShareSyncsAndSaveInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, waltest.New(4096), true)
		var saving atomic.Int32
		s.write = func(io.Writer) error {
			assert.EqualValues(t, 1, saving.Add(1))
			time.Sleep(time.Second)
			saving.Add(-1)
			return nil
		}
		shards := s.shards(1000)
		s.disk.SetSyncTime(time.Millisecond)
		syncs := s.set.Log().Stats().Syncs
		var callers sync.WaitGroup
		for _, m := range shards {
			callers.Go(func() { do(t, m, "a=1") })
		}
		callers.Wait()
		require.Less(t, s.set.Log().Stats().Syncs-syncs, uint64(10))
		for _, m := range shards[:20] {
			callers.Go(func() { assert.NoError(t, m.Save(t.Context())) })
		}
		callers.Wait()
	})
}

// killInSave ends the process once a save has written chunks. The site is then closed, and on the next disk.
func (s *site) killInSave(save func() error) {
	var next *waltest.Disk
	s.write = func(w io.Writer) error {
		err := padThen(40<<10, nil)(w)
		next = s.disk.Kill()
		return err
	}
	require.Error(s.t, save())
	s.close()
	s.disk = next
	s.write = nil
}

func TestOpenDropsAnInterruptedSaveAndBeginsOneThatIsDue(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		s.do("a=1")
		unsaved := s.Stats().Unsaved
		s.killInSave(func() error { return s.Save(t.Context()) })
		s.open()
		require.Equal(t, unsaved, s.Stats().Unsaved)
		s.opts.SaveAfter = 1
		s.open()
		s.close()
		require.Zero(t, s.Stats().Unsaved)
	})
}

func TestExitInASnapshotFailsTheSave(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.write = func(io.Writer) error {
			runtime.Goexit()
			return nil
		}
		s.open()
		require.ErrorContains(t, s.Save(t.Context()), "exited")
	})
}

// fragile is a compressor that breaks down at the first large record.
type fragile struct {
	wal.Compressor
	breakDown func()
}

func (fragile) Method() segment.Codec { return segment.CodecZstd }

func (c fragile) Compress(dst, src []byte) []byte {
	if len(src) > 1000 {
		c.breakDown()
	}
	return append(dst, src...)
}

func TestCompressorThatBreaksDownFailsOnlyTheSave(t *testing.T) {
	for says, breakDown := range map[string]func(){"panic: broken": func() { panic("broken") }, "has exited": runtime.Goexit} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, waltest.New(4096), false)
			codec, err := wal.NewCodec(wal.CodecOptions{Compressor: fragile{breakDown: breakDown}})
			require.NoError(t, err)
			s.opts.Log.Codec = codec
			s.open()
			s.do(row(1, 800), row(2, 800))
			require.ErrorContains(t, s.Save(t.Context()), says)
			s.do("a=1")
			require.Len(t, s.state().Rows, 3)
		})
	}
}
