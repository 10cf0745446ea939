package machine

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/waltest"
)

// tape is a Store that keeps its records in memory.
type tape struct{ records []string }

func (*tape) Load() (wal.LSN, error)    { return 0, nil }
func (*tape) Save(wal.LSN) func() error { return func() error { return errors.ErrUnsupported } }

func (s *tape) Apply(_ wal.LSN, record []byte) (int, error) {
	s.records = append(s.records, string(record))
	return len(s.records), nil
}

// The caller of a lost append may get no processor until another call has its LSN.
func TestNoteOfALostAppendDoesNotCount(t *testing.T) {
	disk := waltest.New(4096)
	disk.SetLimit(1 << 20)
	s := new(tape)
	m, err := OpenStore("db", s, &Options{Log: wal.Options{FS: disk.FS()}})
	require.NoError(t, err)

	lost := m.newRequest([]byte("lost"))
	lost.losses = m.disk.log.Losses()
	err = m.log.append(t.Context(), [][]byte{make([]byte, 2<<20)}, &lost.pending)
	require.NoError(t, err)
	require.ErrorIs(t, lost.wait(t.Context()), wal.ErrNoSpace)
	m.notes.add(&lost.call)

	m.apply = func(s *tape, lsn wal.LSN, record []byte) (int, error) {
		require.Equal(t, "kept", string(record))
		require.Equal(t, lost.first, lsn)
		return s.Apply(lsn, record)
	}
	_, err = m.Do(t.Context(), []byte("kept"))
	require.NoError(t, errors.Join(err, m.Close()))
	require.Equal(t, []string{"kept"}, s.records)
}
