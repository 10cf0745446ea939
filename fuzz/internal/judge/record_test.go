package judge

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/wal"
)

func TestRecordsAreKnownByTheirBytes(t *testing.T) {
	for id := range ID(1000) {
		for _, op := range []Op{{ID: id, N: 7}, {ID: id, N: 7, At: 10, After: 5}} {
			data := op.Record(3)
			r, _, err := parse(13, data)
			require.NoError(t, err)
			require.Equal(t, Rec{id, 3, 7}, r)
			require.Error(t, CheckRecord(13, data[:len(data)-1]))
			data[int(id)%len(data)] ^= 1
			require.Error(t, CheckRecord(13, data))
		}
	}
	require.Error(t, CheckRecord(1, nil))
}

func TestSequenceTakesOnlyTheNextRecordOfItsHistory(t *testing.T) {
	second := func(lsn wal.LSN, data []byte) error {
		s := Sequence{Next: 1}
		require.NoError(t, s.Check(wal.Record{LSN: 1, Data: Op{ID: 1, N: 1}.Record(0)}))
		return s.Check(wal.Record{LSN: lsn, Data: data})
	}
	require.NoError(t, second(2, Op{ID: 2, N: 1}.Record(0)))
	require.NoError(t, second(2, Op{ID: 2, N: 1, At: 2, After: 1}.Record(0)))
	require.ErrorContains(t, second(3, Op{ID: 2, N: 1}.Record(0)), "got LSN 3, want 2")
	require.ErrorContains(t, second(2, Op{ID: 2, N: 2}.Record(1)), "read after operation 1")
	require.ErrorContains(t, second(2, Op{ID: 2, N: 1, At: 2, After: Nothing}.Record(0)), "read after operation 1")
}
