package engine

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/waltest"
)

func open(t *testing.T, d *waltest.Disk) Store {
	t.Helper()
	s, err := onDisk(d)
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.Close() }) // the test may have stopped it
	return s
}

func TestReplayGivesTheSameMap(t *testing.T) {
	keys := []string{"", "a", "a\x00", "ab", "b", "\xff"} // in order
	d, random := waltest.New(512), rand.New(rand.NewPCG(1, 2))
	want := make([]Entry, len(keys))
	for round := range 20 {
		s := open(t, d)
		from := round % len(keys)
		got, err := s.Scan(keys[from])
		require.NoError(t, err)
		require.True(t, slices.Equal(slices.DeleteFunc(slices.Clone(want[from:]), func(e Entry) bool { return e.LSN == 0 }), got), got)
		summary, err := s.Summary()
		require.NoError(t, err)
		require.EqualValues(t, 2*round, summary.Changes)

		i := random.IntN(len(keys))
		require.NoError(t, s.Delete(t.Context(), keys[i]))
		want[i] = Entry{}
		if round%3 == 0 {
			require.NoError(t, s.Save(t.Context()))
		}
		i = random.IntN(len(keys))
		want[i] = Entry{Key: keys[i], Value: strings.Repeat("v", round%4)}
		want[i].LSN, err = s.Put(t.Context(), keys[i], want[i].Value)
		require.NoError(t, errors.Join(err, s.Close()))
	}
}

func TestSnapshotIgnoresLaterChanges(t *testing.T) {
	table := NewTable()
	table.Apply(1, Op{Put, "k", "old"}.Record())
	write := table.Snapshot()
	table.Apply(2, Op{Put, "k", "new"}.Record())
	var snapshot bytes.Buffer
	restored := NewTable()
	require.NoError(t, errors.Join(write(&snapshot), restored.Restore(&snapshot)))
	require.Equal(t, &Table{Summary{Keys: 1, Changes: 1, Last: 1}, map[string]Entry{"k": {"k", "old", 1}}}, restored)
}

func TestDeletesMakeRoomOnAFullDisk(t *testing.T) {
	d := waltest.New(512)
	d.SetLimit(512 << 10)
	s, value := open(t, d), strings.Repeat("v", 10_000)
	var err error
	for n := 0; err == nil; n++ {
		_, err = s.Put(t.Context(), strconv.Itoa(n), value)
	}
	require.ErrorIs(t, err, wal.ErrNoSpace)
	for n := range 10 {
		require.NoError(t, s.Delete(t.Context(), strconv.Itoa(n)))
	}
	_, err = s.Put(t.Context(), "k", value)
	require.NoError(t, err)
}

func TestStoreRefusesRecordsThatAreNoOps(t *testing.T) {
	records := []string{"", "P", "X\x00\x00\x00\x00", "P\x02\x00\x00\x00k", "D\x01\x00\x00\x00kv", "P\xff\xff\xff\xffk"}
	for _, record := range records {
		_, err := open(t, waltest.New(512)).Do(t.Context(), []byte(record))
		require.ErrorIs(t, err, machine.ErrApply, "%q", record)
		require.ErrorContains(t, err, "record of ", "%q", record)
	}
}
