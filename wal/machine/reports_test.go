package machine_test

import (
	"bytes"
	"errors"
	"io"
	"os"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/waltest"
)

// Each test here has the situation of a public bug report of another project.

// github.com/hashicorp/raft/issues/56: a snapshot right after a restart got the index 0.
func TestSaveRightAfterARestartKeepsItsPlace(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		s.do("a=1", "b=2")
		for range 3 {
			applied := s.Stats().Applied
			s.survives()
			s.save()
			require.GreaterOrEqual(t, s.Stats().Saved, applied)
		}
		s.do("a")
		s.survives()
	})
}

// github.com/uwplse/verdi-raft/issues/52: a server took a passing error for a missing snapshot, and started without it.
func TestPassingErrorInOpenGivesNoPartialState(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		s.do(row(1, 40<<10))
		s.save()
		s.do("a=1")
		want := s.state()
		s.close()
		closed := s.disk.State().Newest()
		for at, hit := 0, true; hit; at++ {
			s.disk = closed.Disk()
			s.disk.Fail(waltest.Fault{Match: func(c waltest.Call) bool { return !c.Changes() }, At: at, Err: syscall.ENOMEM})
			err := s.tryOpen()
			hit = s.disk.Failed() > 0
			s.disk.Heal()
			if err != nil {
				require.ErrorIs(t, err, syscall.ENOMEM)
				s.open()
			}
			require.Equal(t, want, s.state())
			s.close()
		}
	})
}

// unrestorable is a table with another Restore.
type unrestorable struct {
	*table
	restore func() error
}

func (s unrestorable) Restore(io.Reader) error { return s.restore() }

// github.com/atomix/atomix/issues/1038: an exception in a restore was only logged, and later entries were applied.
func TestFailedRestoreFailsOpenAndLosesNothing(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		s.do("a=1")
		s.save()
		s.do("b=2")
		want := s.state()
		s.close()
		o, err := s.options()
		require.NoError(t, err)
		cause := errors.New("unknown version")
		for _, restore := range []func() error{func() error { return cause }, func() error { panic(cause) }} {
			_, err := machine.Open("db", func() unrestorable { return unrestorable{newTable(), restore} }, o)
			require.ErrorContains(t, err, cause.Error())
		}
		s.open()
		require.Equal(t, want, s.state())
	})
}

// github.com/prometheus/prometheus/issues/13152: a damaged record failed each later checkpoint, and the log grew for ever.
func TestSaveDropsARecordThatWasDamagedMeanwhile(t *testing.T) {
	onBoth(t, func(t *testing.T, s *site) {
		s.open()
		s.do("a=rotten", row(1, 40<<10), row(2, 40<<10))
		const oldest = "db/0000000000000001.seg"
		data, err := s.disk.ReadFile(oldest)
		require.NoError(t, err)
		f, err := s.disk.OpenFile(oldest, os.O_RDWR, 0)
		require.NoError(t, err)
		_, err = f.WriteAt([]byte("R"), int64(bytes.Index(data, []byte("rotten"))))
		require.NoError(t, errors.Join(err, f.Close()))
		s.save()
		synctest.Wait()
		s.survives()
	})
}
