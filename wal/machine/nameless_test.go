package machine_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/owner"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/streams"
	"github.com/tidemark/tidemark/wal/waltest"
)

// onStream runs a test on a stream, in a bubble.
func onStream(t *testing.T, name string, test func(*testing.T, *site)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(t, newSite(t, waltest.New(4096), true)) })
	})
}

// loseUpTo takes the changes up to that position from the set, accepts the loss, and opens the set as usual.
func (s *site) loseUpTo(pos wal.LSN) {
	s.close()
	o := wal.Options{FS: s.disk.FS()}
	owner.Grant(&o, owner.Sets)
	log, err := wal.Open("db", &o)
	require.NoError(s.t, err)
	require.NoError(s.t, errors.Join(log.TruncateFront(pos+1), log.Close()))
	set, err := streams.Open("db", &streams.Options{Log: wal.Options{FS: s.disk.FS()}, AcceptLoss: true})
	require.NoError(s.t, err)
	require.NoError(s.t, set.Close())
	s.mustOptions()
}

func (s *site) mustOptions() *machine.Options {
	s.t.Helper()
	o, err := s.options()
	require.NoError(s.t, err)
	return o
}

// refusedFor checks that the machine does not open, and returns the stream that the error names.
func (s *site) refusedFor() *streams.Stream {
	s.t.Helper()
	err := s.tryOpen()
	require.ErrorIs(s.t, err, machine.ErrGap)
	lost := s.set.Nameless()[0]
	require.ErrorContains(s.t, err, lost.Name())
	return lost
}

func TestShardGetsItsNameBack(t *testing.T) {
	for name, work := range map[string]func(*site) (lost wal.LSN){
		"it has never saved": func(s *site) wal.LSN { return s.Log().LastLSN() },
		"it has saved since": func(s *site) wal.LSN {
			s.do("a=1")
			defer s.save()
			return s.Log().LastLSN()
		},
	} {
		onStream(t, name, func(t *testing.T, s *site) {
			s.open()
			pos := work(s)
			s.do("b=2", "c=3")
			want := s.state()
			s.loseUpTo(pos)
			lost := s.refusedFor()
			m, err := machine.Open(lost.Name(), s.empty, s.mustOptions())
			require.NoError(t, err)
			require.NoError(t, errors.Join(m.Save(t.Context()), m.Close()))

			var moments []*waltest.State
			s.disk.OnChange(func(waltest.Call) { moments = append(moments, s.disk.State()) })
			require.NoError(t, rename(s.set, lost, "db"))
			s.disk.OnChange(nil)
			for _, moment := range append(moments, s.disk.State()) {
				after := newSite(t, moment.Oldest().Disk(), true)
				if after.tryOpen() != nil {
					lost := after.refusedFor()
					if part, err := after.set.Stream("db"); err == nil {
						require.NoError(t, part.Delete())
					}
					require.NoError(t, rename(after.set, lost, "db"))
					after.open()
				}
				require.Equal(t, want, after.state())
				require.Empty(t, after.set.Nameless())
			}
		})
	}
}

func TestStoreGetsItsNameBack(t *testing.T) {
	onStream(t, "with its unsaved records", func(t *testing.T, s *site) {
		m, err := machine.OpenStore("db", new(cursor), s.mustOptions())
		require.NoError(t, err)
		_, err = m.DoBatch(t.Context(), nil, nil)
		require.NoError(t, errors.Join(err, m.Save(t.Context())))
		pos := m.Log().LastLSN()
		_, err = m.DoBatch(t.Context(), nil, nil)
		require.NoError(t, errors.Join(err, m.Close()))
		s.loseUpTo(pos)
		lost, o := s.set.Nameless()[0], s.mustOptions()
		_, err = machine.OpenStore("db", new(cursor), o)
		require.ErrorContains(t, err, lost.Name())

		_, err = machine.OpenStore(lost.Name(), &cursor{saved: 1}, o)
		require.ErrorIs(t, err, machine.ErrGap)
		require.Empty(t, lost.Meta(), "a failed attempt has changed the stream")
		m, err = machine.OpenStore(lost.Name(), &cursor{saved: 2}, o)
		require.NoError(t, err)
		require.NoError(t, errors.Join(m.Close(), rename(s.set, lost, "db")))
		c := &cursor{saved: 2}
		m, err = machine.OpenStore("db", c, o)
		require.NoError(t, err)
		require.NoError(t, m.Close())
		require.Equal(t, []wal.LSN{3, 4}, c.got)
	})
}

func TestShardThatIsNotWholeStartsBlankOnlyAfterADelete(t *testing.T) {
	for name, later := range map[string][]string{"some records are left": {"b=2"}, "nothing is left": nil} {
		onStream(t, name, func(t *testing.T, s *site) {
			s.open()
			s.do("a=1")
			pos := s.Log().LastLSN()
			s.do(later...)
			other := s.shards(1)[0]
			do(t, other, "x=1")
			require.NoError(t, other.Close())
			s.loseUpTo(pos)
			lost := s.refusedFor()
			_, err := machine.Open(lost.Name(), s.empty, s.mustOptions())
			require.ErrorIs(t, err, machine.ErrGap)
			other = s.shards(1)[0]
			require.Equal(t, 1, stateOf(t, other).Records, "a shard with a name opens")
			require.NoError(t, errors.Join(other.Close(), lost.Delete()))
			s.open()
			require.Zero(t, s.state().Records)
		})
	}
}

func TestNamelessStreamOfAnotherProgramStopsNoMachine(t *testing.T) {
	onStream(t, "it has a meta", func(t *testing.T, s *site) {
		st, err := s.mustOptions().Set.Create("plain", 1)
		require.NoError(t, err)
		pos := s.set.Log().LastLSN()
		_, err = st.Append(nil)
		require.NoError(t, errors.Join(err, st.SetMeta([]byte("plain"))))
		s.loseUpTo(pos)
		require.Len(t, s.set.Nameless(), 1)
		s.open()
	})
}

func TestStoreGoesOnWithoutItsLostStream(t *testing.T) {
	onStream(t, "nothing is left", func(t *testing.T, s *site) {
		m, err := machine.OpenStore("db", new(cursor), s.mustOptions())
		require.NoError(t, err)
		_, err = m.DoBatch(t.Context(), nil, nil)
		require.NoError(t, errors.Join(err, m.Close()))
		s.loseUpTo(m.Log().LastLSN())
		o := s.mustOptions()
		o.Log.FirstLSN = 2
		_, err = machine.OpenStore("db", &cursor{saved: 1}, o)
		require.ErrorIs(t, err, machine.ErrGap)
		require.NoError(t, s.set.Nameless()[0].Delete())
		m, err = machine.OpenStore("db", &cursor{saved: 1}, o)
		require.NoError(t, err)
		require.NoError(t, m.Close())
	})
}

func TestStreamWithRecordsAndWithoutARootIsRefused(t *testing.T) {
	onStream(t, "it has its name", func(t *testing.T, s *site) {
		st, err := s.mustOptions().Set.Create("db", 1)
		require.NoError(t, err)
		_, err = st.Append([]byte("a=1"))
		require.NoError(t, err)
		require.ErrorIs(t, s.tryOpen(), machine.ErrForeign)
	})
}

func TestStoreThatIsAheadOfItsStreamGetsANewOne(t *testing.T) {
	onStream(t, "the other streams stay", func(t *testing.T, s *site) {
		o := s.mustOptions()
		_, err := machine.OpenStore("db", &cursor{saved: 60}, o)
		require.ErrorContains(t, err, `delete the stream "db", and set FirstLSN to 61`)
		st, err := o.Set.Stream("db")
		require.NoError(t, err)
		require.NoError(t, st.Delete())
		o.Log.FirstLSN = 61
		m, err := machine.OpenStore("db", &cursor{saved: 60}, o)
		require.NoError(t, err)
		require.NoError(t, m.Close())
	})
}
