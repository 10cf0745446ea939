package kafka_test

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	rpc "github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/entry"
)

func TestARecordWrittenByEachProtocolIsReadByEach(t *testing.T) {
	r := simulate(t)
	conn, err := grpc.NewClient(r.Addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })

	// The same three records for each protocol: a full one, an empty one, and a tombstone.
	long := strings.Repeat("compresses well ", 20)
	asProto := []*pb.Record{
		{Key: []byte{0xff}, Value: []byte(long), TimestampMs: 30, Headers: []*pb.Header{{Key: "h", Value: []byte("v")}, {Key: "null"}}},
		{Value: []byte{}, TimestampMs: 10},
		{Key: []byte{}, TimestampMs: 20},
	}
	asJSON := []string{
		`"timestamp_ms":30,"key_base64":"/w==","value":"` + long + `","headers":[{"key":"h","value":"v"},{"key":"null"}]}`,
		`"timestamp_ms":10,"value":""}`,
		`"timestamp_ms":20,"key":""}`,
	}
	asKafka := func(log string) []*kgo.Record {
		return []*kgo.Record{
			{Topic: log, Key: []byte{0xff}, Value: []byte(long), Timestamp: time.UnixMilli(30), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte("v")}, {Key: "null"}}},
			{Topic: log, Value: []byte{}, Timestamp: time.UnixMilli(10)},
			{Topic: log, Key: []byte{}, Timestamp: time.UnixMilli(20)},
		}
	}

	writers := map[string]func(log string){
		"gRPC": func(log string) {
			require.NoError(t, conn.Invoke(r.ctx, rpc.LogServiceAppendProcedure, &pb.AppendRequest{Log: log, Records: asProto}, new(pb.AppendResponse)))
		},
		"HTTP": func(log string) {
			r.http("POST", "/v1/logs/"+log+"/records", "application/x-ndjson", "{"+strings.Join(asJSON, "\n{"))
		},
		"Kafka": func(log string) { require.NoError(t, r.franz().ProduceSync(r.ctx, asKafka(log)...).FirstErr()) },
	}
	readers := map[string]func(t *testing.T, log string){
		"gRPC": func(t *testing.T, log string) {
			page := new(pb.ReadResponse)
			require.NoError(t, conn.Invoke(r.ctx, rpc.LogServiceReadProcedure, &pb.ReadRequest{Log: log}, page))
			require.Len(t, page.Records, 3)
			for i, got := range page.Records {
				want := proto.CloneOf(asProto[i])
				want.Offset = uint64(i)
				require.True(t, proto.Equal(want, got), "got %v, want %v", got, want)
			}
		},
		"HTTP": func(t *testing.T, log string) {
			want := fmt.Sprintf(`[{"offset":0,%s,{"offset":1,%s,{"offset":2,%s]`, asJSON[0], asJSON[1], asJSON[2])
			require.Contains(t, r.http("GET", "/v1/logs/"+log+"/records", "", ""), want)
		},
		"Kafka": func(t *testing.T, log string) {
			for i, got := range r.consume(log, 3) {
				want := asKafka(log)[i]
				require.Equal(t, []any{int64(i), want.Key, want.Value, want.Headers, want.Timestamp},
					[]any{got.Offset, got.Key, got.Value, got.Headers, got.Timestamp})
			}
		},
	}
	for writer, write := range writers {
		r.create(writer, &pb.LogConfig{Compression: "zstd"})
		write(writer)
		for reader, read := range readers {
			t.Run(writer+" to "+reader, func(t *testing.T) { read(t, writer) })
		}
	}
}

func TestAFetchKeepsItsLimitsButAlwaysHasOneBatch(t *testing.T) {
	r := simulate(t)
	r.create("two", &pb.LogConfig{Partitions: 2})
	w := r.dial()
	for n := range int32(2) {
		for _, value := range []string{"a", "b", "c"} {
			request := producing("two", batchOf(value))
			request.Topics[0].Partitions[0].Partition = n
			w.ask(request)
		}
	}
	size := int32(len(sealed(batchOf("a"))))
	for _, c := range []struct {
		all, each int32
		want      string
	}{
		{1 << 20, 1 << 20, "[a b c] [a b c]"},
		{1 << 20, 2*size + 1, "[a b] [a b]"},
		{4 * size, 1 << 20, "[a b c] [a]"},
		{1 << 20, 1, "[a] []"},
		{0, 1 << 20, "[a] []"},
	} {
		request := fetching("two", 0, 0)
		request.MaxBytes = c.all
		request.Topics[0].Partitions[0].PartitionMaxBytes, request.Topics[0].Partitions[1].PartitionMaxBytes = c.each, c.each
		got := fetched(w.ask(request))
		require.Equal(t, c.want, fmt.Sprint(valuesIn(t, got[0]), valuesIn(t, got[1])))
		require.Equal(t, []int64{3, 3, 0}, []int64{got[1].HighWatermark, got[1].LastStableOffset, got[1].LogStartOffset})
		require.NotNil(t, got[1].RecordBatches)
	}
}

func TestAFetchWaitsOnAllItsPartitionsForEnoughBytes(t *testing.T) {
	r := simulate(t)
	r.create("two", &pb.LogConfig{Partitions: 2})
	reader, writer, request := r.dial(), r.dial(), waiting(fetching("two", 0, 0))
	request.MinBytes = int32(4 * len(sealed(batchOf("a"))))
	writer.put("default", batchOf(strings.Repeat("x", 5000)))
	reader.ask(fetching("default", 0)) // so the next answer has all partitions in one reused buffer
	reader.send(request)
	for i, value := range []string{"a", "b", "c", "d"} {
		r.awaitMetric("tidemark_read_records_total", float64(1+i))
		produce := producing("two", batchOf(value))
		produce.Topics[0].Partitions[0].Partition = int32(1 - i%2)
		writer.ask(produce)
	}
	got := fetched(reader.receive(request))
	require.Equal(t, "[b d] [a c]", fmt.Sprint(valuesIn(t, got[0]), valuesIn(t, got[1])))
}

func TestAWaitingFetchEndsWithItsTimeItsLogOrItsClient(t *testing.T) {
	r := simulate(t)
	w, gone, request := r.dial(), r.dial(), fetching("default", 0)
	request.MaxWaitMillis = 5
	require.Empty(t, valuesIn(t, fetched(w.ask(request))[0]))

	w.ask(waiting(fetching("default"))) // without a partition there is nothing to wait for

	w.send(waiting(request))
	gone.send(request)
	r.awaitMetric(`tidemark_kafka_requests_total{api="Fetch"}`, 4)
	gone.Close()
	r.awaitMetric("tidemark_kafka_connections", 1)
	require.NoError(t, r.Engine.DeleteLog("default"))
	requireCode(t, kerr.UnknownTopicOrPartition, fetched(w.receive(request))[0].ErrorCode)
}

// librdkafka ignores an error if the end of the partition is the offset that it has asked for.
func TestAnErrorAfterAWaitComesWithoutTheBoundsFromBefore(t *testing.T) {
	r := simulate(t)
	r.create("other", nil)
	w, request := r.dial(), waiting(fetching("default", 1))
	w.put("default", batchOf("a"))
	w.put("other", batchOf("b"))
	request.Topics = append(request.Topics, fetching("other", 0).Topics...)
	request.MinBytes, request.IsolationLevel = 1<<20, 1
	w.send(request)
	r.awaitMetric("tidemark_read_records_total", 1) // so the fetch has seen the end of "default"
	require.NoError(t, r.Engine.DeleteLog("default"))

	got := fetched(w.receive(request))[0]
	requireCode(t, kerr.UnknownTopicOrPartition, got.ErrorCode)
	require.Equal(t, fetched(w.ask(request))[0], got, "the answer must be that of a fetch that has not waited")
	require.EqualValues(t, -1, got.HighWatermark)
}

// KIP-110 ties zstd to version 10, but Kafka checks that only for a topic with compression.type=zstd.
// kafka-python 2.0 relies on it: it reads zstd, and fetches in version 4.
func TestAnOldFetchGetsZstd(t *testing.T) {
	r := simulate(t)
	record := kgo.StringRecord(strings.Repeat("z", 999))
	require.NoError(t, r.franz(kgo.ProducerBatchCompression(kgo.ZstdCompression())).ProduceSync(r.ctx, record).FirstErr())
	old := fetching("default", 0)
	old.Version = 4
	got := fetched(r.dial().ask(old))[0]
	requireCode(t, nil, got.ErrorCode)
	require.Equal(t, entry.Zstd, entry.KafkaCompression(got.RecordBatches))
}

func TestEachFailedFetchHasKafkasError(t *testing.T) {
	r := simulate(t)
	w := r.dial()
	w.put("default", batchOf("first"), batchOf("second"), batchOf("third"), batchOf("fourth"))
	require.Contains(t, r.http("POST", "/v1/logs/default/trim?before=1", "", ""), "1")
	for _, offset := range []int64{-1, 0, 5} {
		got := fetched(w.ask(waiting(fetching("default", offset))))[0]
		requireCode(t, kerr.OffsetOutOfRange, got.ErrorCode)
		require.Equal(t, []int64{1, 4}, []int64{got.LogStartOffset, got.HighWatermark})
	}

	path := r.stats("default").WAL.Segments()[0].Path
	data, _ := r.disk.ReadFile(path)
	file, err := r.disk.OpenFile(path, os.O_RDWR, 0)
	require.NoError(t, err)
	defer file.Close()
	file.WriteAt([]byte("T"), int64(bytes.Index(data, []byte("third"))))
	require.Equal(t, []string{"second"}, valuesIn(t, fetched(w.ask(fetching("default", 1)))[0]))
	requireCode(t, kerr.CorruptMessage, fetched(w.ask(fetching("default", 2)))[0].ErrorCode)
}

func TestListOffsetsFindsTheExactRecord(t *testing.T) {
	r := simulate(t)
	w := r.dial()
	find := func(ms int64) [2]int64 {
		got := w.ask(&kmsg.ListOffsetsRequest{Version: 7, Topics: []kmsg.ListOffsetsRequestTopic{
			{Topic: "default", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: ms}}},
		}}).(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		requireCode(t, nil, got.ErrorCode)
		return [2]int64{got.Offset, got.Timestamp}
	}
	require.Equal(t, [2]int64{-1, -1}, find(-3))
	w.put("default", batchOf("1000", "1001", "1002"), batchOf("1000", "1001"), batchOf("1000"))
	for ms, want := range map[int64][2]int64{-1: {6, -1}, -2: {0, -1}, -3: {2, 1002}, 0: {0, 1000}, 1001: {1, 1001}, 1003: {-1, -1}} {
		require.Equal(t, want, find(ms), ms)
	}

	trimmed := w.ask(&kmsg.DeleteRecordsRequest{Version: 2, Topics: []kmsg.DeleteRecordsRequestTopic{
		{Topic: "default", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 3}, {Offset: 7}}},
	}}).(*kmsg.DeleteRecordsResponse).Topics[0].Partitions
	require.EqualValues(t, 3, trimmed[0].LowWatermark)
	requireCode(t, kerr.OffsetOutOfRange, trimmed[1].ErrorCode)
	for ms, want := range map[int64][2]int64{-2: {3, -1}, -3: {4, 1001}, 0: {3, 1000}, 1002: {-1, -1}} {
		require.Equal(t, want, find(ms), ms)
	}
}
