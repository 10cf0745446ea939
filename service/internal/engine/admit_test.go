package engine

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine/internal/logset"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// admit passes records to AdmitKafka of log "a". The timestamp 0 becomes Kafka's -1.
func (r *rig) admit(records ...*pb.Record) (entry.Batch, error) {
	b := pack(records...)
	batch, err := entry.AppendKafka(nil, entry.Entry{
		Header: entry.Header{Kind: entry.KindRecords, Codec: b.Codec, Count: b.Count, Time: -1}, Payload: b.Payload,
	})
	require.NoError(r.t, err)
	log, err := r.Log("a")
	require.NoError(r.t, err)
	b, _, err = log.AdmitKafka(batch)
	return b, err
}

func TestAdmitKafkaHasTheLimitsOfPack(t *testing.T) {
	r := inMemory(t, &pb.LogConfig{MaxRecordBytes: 3})
	in := func(hours time.Duration) int64 { return time.Now().Add(hours * time.Hour).UnixMilli() }
	for _, c := range []struct {
		record *pb.Record
		want   reason.Reason
	}{
		{&pb.Record{Key: []byte("k"), Value: []byte("vv"), TimestampMs: in(23)}, reason.None},
		{&pb.Record{Key: []byte("k"), Value: []byte("vv"), Headers: []*pb.Header{{Key: "h"}}}, reason.TooLarge},
		{&pb.Record{TimestampMs: in(25)}, reason.Invalid},
	} {
		_, err := r.admit(&pb.Record{}, c.record, &pb.Record{})
		require.Equal(t, c.want, reason.Of(err))
		require.Equal(t, c.want == reason.Invalid, errors.Is(err, logset.ErrTimestamp))
	}
}

func TestKafkaRecordsAreFoundByTimeAfterARestart(t *testing.T) {
	r := simulated(t, nil)
	b, err := r.admit(&pb.Record{TimestampMs: 10}, &pb.Record{TimestampMs: 30}, &pb.Record{})
	require.NoError(t, err)
	appended := r.put(b, Conditions{})
	r.losePower()
	for ms, want := range map[int64]uint64{10: 0, 20: 1, appended.Time: 2, appended.Time + 1: 3} {
		got, err := r.a().FindTime(ctx, ms)
		require.NoError(t, err)
		require.Equal(t, want, got, "time %d", ms)
	}
}
