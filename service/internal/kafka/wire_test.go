package kafka_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/servertest"
	"github.com/tidemark/tidemark/wal/waltest"
)

const forever = time.Minute // only a test that fails waits this long

func TestMain(m *testing.M) {
	servertest.Tune()
	m.Run()
}

// rig is a server with the log "default".
type rig struct {
	*servertest.Server
	t    *testing.T
	ctx  context.Context
	disk *waltest.Disk
}

// simulate starts a server on a simulated disk.
func simulate(t *testing.T, changes ...func(*servertest.Options)) *rig {
	t.Parallel()
	disk := waltest.New(4096)
	options := servertest.Options{Engine: engine.Options{Dir: "data", Disk: &engine.Disk{Files: disk, Logs: disk.FS()}}}
	for _, change := range changes {
		change(&options)
	}
	ctx, cancel := context.WithTimeout(t.Context(), forever)
	t.Cleanup(cancel)
	return &rig{servertest.Start(t, options), t, ctx, disk}
}

func (r *rig) create(name string, config *pb.LogConfig) {
	_, err := r.Engine.CreateLog(name, config)
	require.NoError(r.t, err)
}

func (r *rig) stats(name string) engine.Stats {
	log, err := r.Engine.Log(name)
	require.NoError(r.t, err)
	return log.Stats()[0]
}

func (r *rig) franz(options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(r.KafkaAddr), kgo.DefaultProduceTopic("default")}, options...)...)
	require.NoError(r.t, err)
	r.t.Cleanup(c.Close)
	return c
}

// consume returns the first n records of a log.
func (r *rig) consume(name string, n int) (records []*kgo.Record) {
	c := r.franz(kgo.ConsumeTopics(name))
	for len(records) < n {
		fetches := c.PollFetches(r.ctx)
		require.NoError(r.t, fetches.Err())
		records = append(records, fetches.Records()...)
	}
	return records
}

// wire is a connection without a client library.
type wire struct {
	net.Conn
	t          *testing.T
	sent, read int32 // requests and answers
}

func (r *rig) dial() *wire {
	conn, err := net.Dial("tcp", r.KafkaAddr)
	require.NoError(r.t, err)
	r.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(forever))
	return &wire{Conn: conn, t: r.t}
}

// send sends the requests in one write.
func (w *wire) send(requests ...kmsg.Request) {
	var frames []byte
	for _, request := range requests {
		frames = append(frames, kmsg.NewRequestFormatter().AppendRequest(nil, request, w.sent)...)
		w.sent++
	}
	_, err := w.Write(frames)
	require.NoError(w.t, err)
}

func (w *wire) frame() []byte {
	w.t.Helper()
	var length uint32
	require.NoError(w.t, binary.Read(w, binary.BigEndian, &length))
	frame := make([]byte, length)
	_, err := io.ReadFull(w, frame)
	require.NoError(w.t, err)
	return frame
}

// receive reads the next answer, which must be to a request like this one.
func (w *wire) receive(request kmsg.Request) kmsg.Response {
	w.t.Helper()
	frame, response := w.frame(), request.ResponseKind()
	require.EqualValues(w.t, w.read, binary.BigEndian.Uint32(frame))
	w.read++
	if frame = frame[4:]; response.IsFlexible() && request.Key() != kmsg.ApiVersions.Int16() {
		frame = frame[1:]
	}
	require.NoError(w.t, response.ReadFrom(frame))
	return response
}

func (w *wire) ask(request kmsg.Request) kmsg.Response {
	w.t.Helper()
	w.send(request)
	return w.receive(request)
}

func (w *wire) requireClosed() {
	w.t.Helper()
	_, err := w.Read(make([]byte, 1))
	require.ErrorIs(w.t, err, io.EOF)
}

func requireCode(t *testing.T, want error, code int16, about ...any) {
	t.Helper()
	require.Equal(t, want, kerr.ErrorForCode(code), about...)
}

// batchOf returns a batch without a producer. Its records have the timestamps 1000, 1001 and so on.
func batchOf(values ...string) kmsg.RecordBatch {
	n := int32(len(values))
	b := kmsg.RecordBatch{Magic: 2, NumRecords: n, LastOffsetDelta: n - 1, FirstTimestamp: 1000, MaxTimestamp: 999 + int64(n), ProducerID: -1}
	for i, value := range values {
		record := kmsg.Record{OffsetDelta: int32(i), TimestampDelta64: int64(i), Value: []byte(value)}
		record.Length = int32(len(record.AppendTo(nil)) - 1)
		b.Records = record.AppendTo(b.Records)
	}
	return b
}

func from(producer int64, epoch int16, sequence int32, b kmsg.RecordBatch) kmsg.RecordBatch {
	b.ProducerID, b.ProducerEpoch, b.FirstSequence = producer, epoch, sequence
	return b
}

func sealed(b kmsg.RecordBatch) []byte {
	b.Length = int32(len(b.AppendTo(nil)) - 12)
	b.CRC = int32(crc32.Checksum(b.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	return b.AppendTo(nil)
}

func producing(topic string, b kmsg.RecordBatch) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Version: 9, Acks: -1, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: sealed(b)}}},
	}}
}

func produced(response kmsg.Response) kmsg.ProduceResponseTopicPartition {
	return response.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
}

// put stores each batch.
func (w *wire) put(topic string, batches ...kmsg.RecordBatch) {
	w.t.Helper()
	for _, b := range batches {
		requireCode(w.t, nil, produced(w.ask(producing(topic, b))).ErrorCode)
	}
}

// fetching returns a request that does not wait, with one offset for each partition from 0 on.
func fetching(topic string, offsets ...int64) *kmsg.FetchRequest {
	request := kmsg.NewPtrFetchRequest()
	request.Version, request.MinBytes, request.Topics = 12, 1, []kmsg.FetchRequestTopic{{Topic: topic}}
	for i, offset := range offsets {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = int32(i), offset, 1<<20
		request.Topics[0].Partitions = append(request.Topics[0].Partitions, p)
	}
	return request
}

func waiting(request *kmsg.FetchRequest) *kmsg.FetchRequest {
	request.MaxWaitMillis = int32(2 * forever.Milliseconds())
	return request
}

func fetched(response kmsg.Response) []kmsg.FetchResponseTopicPartition {
	return response.(*kmsg.FetchResponse).Topics[0].Partitions
}

// valuesIn returns the values of all batches in an answer.
func valuesIn(t *testing.T, p kmsg.FetchResponseTopicPartition) (values []string) {
	t.Helper()
	decoded, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &p, kgo.DefaultDecompressor(), nil)
	require.NoError(t, decoded.Err)
	for _, record := range decoded.Records {
		values = append(values, string(record.Value))
	}
	return values
}

func (r *rig) http(method, path, contentType, body string) string {
	r.t.Helper()
	request, _ := http.NewRequestWithContext(r.ctx, method, r.URL+path, strings.NewReader(body))
	request.Header.Set("Content-Type", contentType)
	response, err := http.DefaultClient.Do(request)
	require.NoError(r.t, err)
	defer response.Body.Close()
	answer, _ := io.ReadAll(response.Body)
	require.Less(r.t, response.StatusCode, 300, string(answer))
	return string(answer)
}

func (r *rig) metric(name string) float64 { return metricIn(r.http("GET", "/metrics", "", ""), name) }

func metricIn(page, name string) (value float64) {
	_, rest, _ := strings.Cut(page, "\n"+name+" ")
	fmt.Sscan(rest, &value)
	return value
}

// awaitMetric also repeats a request that fails. A server with a short Limits.Stall may end a slow one.
func (r *rig) awaitMetric(name string, want float64) {
	r.t.Helper()
	require.EventuallyWithT(r.t, func(t *assert.CollectT) {
		response, err := http.Get(r.URL + "/metrics")
		require.NoError(t, err)
		defer response.Body.Close()
		page, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, response.StatusCode)
		require.Equal(t, want, metricIn(string(page), name))
	}, forever, 10*time.Millisecond, name)
}
