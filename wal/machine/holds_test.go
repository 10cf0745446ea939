package machine_test

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/waltest"
)

// onLog runs a test on a log of its own, in a bubble.
func onLog(t *testing.T, name string, test func(*testing.T, *site)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(t, newSite(t, waltest.New(4096), false)) })
	})
}

// holdAll holds the first record of the log, once the background work has ended.
func (s *site) holdAll() {
	s.t.Helper()
	time.Sleep(time.Hour)
	_, err := s.holdable().Hold("sender", 1)
	require.NoError(s.t, err)
}

// holdable returns the handle of the machine's log that makes holds.
func (s *site) holdable() *wal.Log {
	if s.set != nil {
		return s.set.Log()
	}
	return s.Log()
}

func TestHoldThatWouldKeepNoRecordIsRefused(t *testing.T) {
	onStream(t, "a shard", func(t *testing.T, s *site) {
		s.open()
		_, err := s.Log().Hold("sender", 1)
		require.ErrorIs(t, err, wal.ErrOwned)
		require.ErrorContains(t, err, "Set.Log")
		_, err = s.set.Log().Hold("sender", 1)
		require.NoError(t, err)
	})
}

func TestHoldCanBeMadeAgainAfterOpen(t *testing.T) {
	for name, prepare := range map[string]func(*site){
		"after a save":  func(s *site) { s.save() },
		"a save is due": func(s *site) { s.opts.SaveAfter = 1 },
		"a save is due on a full disk": func(s *site) {
			s.opts.SaveAfter = 1
			s.close()
			s.fillDisk()
		},
	} {
		onLog(t, name, func(t *testing.T, s *site) {
			s.open()
			s.holdAll()
			s.do(row(1, 30_000), row(2, 30_000), row(3, 30_000))
			prepare(s)
			s.open() // a run without a call
			s.open()
			s.holdAll()
			require.NotZero(t, s.Stats().Saved)
			s.disk.SetLimit(10 << 20)
			s.do("a=1")
			s.save()
			require.EqualValues(t, 1, s.Log().FirstLSN())
		})
	}
}

func TestHoldCanBeMadeAgainAfterOpenStore(t *testing.T) {
	onLog(t, "a save is due", func(t *testing.T, s *site) {
		o, err := s.options()
		require.NoError(t, err)
		m, err := machine.OpenStore("db", new(cursor), o)
		require.NoError(t, err)
		_, err = m.Do(t.Context(), nil)
		require.NoError(t, err)
		require.NoError(t, m.Close())
		o.SaveAfter = 1
		m, err = machine.OpenStore("db", new(cursor), o)
		require.NoError(t, err)
		require.NoError(t, m.Close())
		require.EqualValues(t, 1, m.Stats().Saved)
		require.EqualValues(t, 1, m.Log().FirstLSN())
	})
}

func TestHoldOfAnEarlierEngineCanBeMadeAgain(t *testing.T) {
	onLog(t, "adopted", func(t *testing.T, s *site) {
		s.tamper(func(l *wal.Log) error {
			_, err := l.Append([]byte("a=1"))
			return err
		})
		s.opts.Adopt = func() (io.Reader, wal.LSN, error) { return nil, 0, nil }
		s.open()
		s.holdAll()
	})
}

func TestFirstCallDropsTheRecordsThatNobodyHoldsAgain(t *testing.T) {
	onLog(t, "with room", func(t *testing.T, s *site) {
		s.open()
		s.holdAll()
		s.do("a=1")
		s.save()
		s.open()
		s.do("b=2")
		synctest.Wait()
		require.EqualValues(t, 2, s.Log().FirstLSN())
	})
}

func TestMachineGetsOutOfADiskThatAnEarlierHoldHasFilled(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.disk.SetLimit(1 << 20)
		s.open()
		s.holdAll()
		for s.try(row(1, 10_000)) == nil {
		}
		s.close()
		s.fillDisk()
		s.opts.SaveAfter = 1
		s.open()
		time.Sleep(time.Hour)
		s.do(row(1, 10_000))
		s.survives()
	})
}

func TestHoldOnASetCanBeMadeAgainBeforeItsMachinesOpen(t *testing.T) {
	onStream(t, "after a save", func(t *testing.T, s *site) {
		s.open()
		s.holdAll()
		for range 10 {
			s.do(row(1, 30_000))
		}
		s.save()
		s.close()
		log := s.mustOptions().Set.Log()
		time.Sleep(time.Hour)
		_, err := log.Hold("sender", 1)
		require.NoError(t, err)

		s.open()
		s.do("a=1")
		time.Sleep(time.Hour)
		require.Greater(t, s.Log().FirstLSN(), wal.LSN(1), "the first change frees what nobody holds")
	})
}
