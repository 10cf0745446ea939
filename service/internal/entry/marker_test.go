package entry

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestTheWorkedMarkerDecodesAndEncodes(t *testing.T) {
	want := Mark(Producer{ID: 7, Epoch: 2}, 5, Marker{First: 10, Decision: 6})
	want.Term, want.Base, want.Time, want.MaxTime = 1, 12, 3002, 3000
	require.Equal(t, worked(t, 3), want.Append(nil))
	require.Len(t, worked(t, 3), want.Size())
	got, err := Decode(worked(t, 3))
	require.NoError(t, err)
	require.Equal(t, want, got)
	requireRecords(t, got)
}

func TestAMarkerKeepsItsLinks(t *testing.T) {
	m := Marker{First: 10, Decision: 6, Children: []Link{{LSN: 1, Offset: 2, Producer: 3, First: 4, Lowest: 5, Level: 6}, {Offset: 11}}}
	e := Mark(Producer{ID: 7}, 5, m)
	e.Base = 12
	got, err := Decode(e.Append(nil))
	require.NoError(t, err)
	require.Equal(t, m, got.Marker())
}

func TestAConsumerGetsAMarkerAsAControlBatch(t *testing.T) {
	for outcome, commit := range []bool{false, true} {
		e := Mark(Producer{ID: 7, Epoch: 2}, 5, Marker{Commit: commit})
		e.Base, e.Time = 12, 3002
		data, err := AppendKafka(nil, e)
		require.NoError(t, err)
		var b kmsg.RecordBatch
		var r kmsg.Record
		require.NoError(t, b.ReadFrom(data))
		require.NoError(t, r.ReadFrom(b.Records))
		require.Equal(t, kmsg.RecordBatch{
			FirstOffset: 12, Length: 66, PartitionLeaderEpoch: -1, Magic: 2, CRC: b.CRC, Attributes: 0x30, FirstTimestamp: 3002,
			MaxTimestamp: 3002, ProducerID: 7, ProducerEpoch: 2, FirstSequence: -1, NumRecords: 1, Records: b.Records,
		}, b)
		require.Equal(t, []byte{0, 0, 0, byte(outcome)}, r.Key)
		require.Equal(t, make([]byte, 6), r.Value)
	}
}
