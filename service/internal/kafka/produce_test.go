package kafka_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/wal/waltest"
)

// holdSyncs stops the syncs of the logs and of the journal until the result is called.
func (r *rig) holdSyncs() (release func()) { return r.holdSyncsOf(".seg") }

func (r *rig) holdSyncsOf(suffix string) (release func()) {
	gate := make(chan struct{})
	release = sync.OnceFunc(func() { close(gate) })
	r.t.Cleanup(release)
	r.disk.OnChange(func(c waltest.Call) {
		if c.Op == waltest.Sync && strings.HasSuffix(c.Name, suffix) {
			<-gate
		}
	})
	return release
}

func (r *rig) awaitNext(offset uint64) {
	log, _ := r.Engine.Log("default")
	p, _ := log.Partition(0)
	require.Eventually(r.t, func() bool { b, _ := p.Bounds(); return b.Next == offset }, forever, time.Millisecond)
}

func TestABatchIsStoredAsItWasSent(t *testing.T) {
	r := simulate(t)
	w, batch := r.dial(), from(5, 0, 0, batchOf("a", "b"))
	w.put("default", batchOf("first"), batch)

	stored, err := r.stats("default").WAL.Read(2, nil)
	require.NoError(t, err)
	require.True(t, strings.HasSuffix(string(stored), string(sealed(batch))))
	batch.FirstOffset, batch.PartitionLeaderEpoch = 1, 0
	require.Equal(t, sealed(batch), fetched(w.ask(fetching("default", 2)))[0].RecordBatches)
}

func TestAnAnsweredBatchSurvivesAPowerLoss(t *testing.T) {
	r := simulate(t)
	request := producing("default", batchOf("a"))
	request.Acks = 1 // with Kafka, not even this or acks=all waits for a sync
	requireCode(t, nil, produced(r.dial().ask(request)).ErrorCode)
	r.disk = r.disk.Kill().State().Oldest().Disk()
	r.Options.Engine.Disk = &engine.Disk{Files: r.disk, Logs: r.disk.FS()}
	r.Restart()
	require.Equal(t, []string{"a"}, valuesIn(t, fetched(r.dial().ask(fetching("default", 0)))[0]))
}

func TestPipelinedRequestsShareSyncsAndKeepTheirOrder(t *testing.T) {
	r := simulate(t)
	w := r.dial()
	w.put("default", batchOf("begins the segment"))
	before, release := r.stats("default").WAL.Stats().Syncs, r.holdSyncs()
	var requests []kmsg.Request
	for i := range 50 {
		requests = append(requests, producing("default", batchOf(fmt.Sprint(i))))
	}
	w.send(append(requests, fetching("default", 1))...)
	r.awaitNext(51) // all have their place while the first sync is still under way
	release()
	for i, request := range requests {
		require.EqualValues(t, 1+i, produced(w.receive(request)).BaseOffset)
	}
	require.Len(t, valuesIn(t, fetched(w.receive(fetching("default")))[0]), 50)
	require.Less(t, r.stats("default").WAL.Stats().Syncs-before, uint64(10))
}

func TestAProduceWaitsForTheRequestBeforeIt(t *testing.T) {
	w := simulate(t).dial()
	create := &kmsg.CreateTopicsRequest{Version: 5, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "new", NumPartitions: 1, ReplicationFactor: 1}}}
	produce := producing("new", batchOf("a"))
	w.send(create, produce)
	w.receive(create)
	requireCode(t, nil, produced(w.receive(produce)).ErrorCode)
}

func TestAShutdownAnswersTheBatchesThatItHasTaken(t *testing.T) {
	r := simulate(t)
	w, idle, request := r.dial(), r.dial(), producing("default", batchOf("a"))
	w.put("default", batchOf("begins the segment"))
	idle.ask(fetching("default", 0))
	release := r.holdSyncs()
	w.send(request, request)
	r.awaitNext(3)
	var stopping sync.WaitGroup
	stopping.Go(r.Stop)
	defer stopping.Wait()
	idle.requireClosed()
	release()
	for range 2 {
		requireCode(t, nil, produced(w.receive(request)).ErrorCode)
	}
	w.requireClosed()
}

func TestEachRefusedBatchHasKafkasError(t *testing.T) {
	r := simulate(t)
	r.create("small", &pb.LogConfig{MaxRecordBytes: 3})
	w := r.dial()
	w.put("default", from(7, 1, 0, batchOf("a")))
	batch := func(change func(*kmsg.RecordBatch)) *kmsg.ProduceRequest {
		b := batchOf("a")
		change(&b)
		return producing("default", b)
	}
	request := func(change func(*kmsg.ProduceRequest)) *kmsg.ProduceRequest {
		req := producing("default", batchOf("a"))
		change(req)
		return req
	}
	for _, c := range []struct {
		want    *kerr.Error
		request *kmsg.ProduceRequest
	}{
		{kerr.OutOfOrderSequenceNumber, producing("default", from(7, 1, 2, batchOf("a")))},
		{kerr.InvalidProducerEpoch, producing("default", from(7, 0, 1, batchOf("a")))},
		{kerr.UnknownTopicOrPartition, producing("nowhere", batchOf("a"))},
		{kerr.InvalidTopicException, producing("a+b", batchOf("a"))},
		{kerr.MessageTooLarge, producing("small", batchOf("four"))},
		{kerr.InvalidRecord, batch(func(b *kmsg.RecordBatch) { b.NumRecords, b.LastOffsetDelta = 2, 1 })},
		{kerr.InvalidTimestamp, batch(func(b *kmsg.RecordBatch) { b.FirstTimestamp = time.Now().UnixMicro() })},
		{kerr.UnsupportedForMessageFormat, batch(func(b *kmsg.RecordBatch) { b.Magic = 1 })},
		{kerr.InvalidRecord, batch(func(b *kmsg.RecordBatch) { b.Attributes = 1 << 4 })},
		{kerr.CorruptMessage, request(func(r *kmsg.ProduceRequest) { r.Topics[0].Partitions[0].Records[62] ^= 1 })},
		{kerr.UnknownTopicOrPartition, request(func(r *kmsg.ProduceRequest) { r.Topics[0].Partitions[0].Partition = -1 })},
		{kerr.InvalidRequiredAcks, request(func(r *kmsg.ProduceRequest) { r.Acks = 2 })},
		{kerr.TransactionalIDAuthorizationFailed, batch(func(b *kmsg.RecordBatch) { b.Attributes, b.ProducerID = 1<<4, 7 })},
		{kerr.UnsupportedVersion, request(func(r *kmsg.ProduceRequest) { r.Version = 2 })},
	} {
		result := produced(w.ask(c.request))
		requireCode(t, c.want, result.ErrorCode)
		require.Equal(t, c.request.Version >= 8, result.ErrorMessage != nil, c.want)
	}
	require.EqualValues(t, 1, r.stats("default").Next)
}

func TestAfterAFullDiskTheProducerRepeatsItsFirstBatch(t *testing.T) {
	r := simulate(t)
	r.disk.SetLimit(1)
	r.Restart()
	w := r.dial()
	first, second := producing("default", from(7, 0, 0, batchOf(strings.Repeat("x", 1<<20)))), producing("default", from(7, 0, 1, batchOf("b")))
	requireCode(t, kerr.KafkaStorageError, produced(w.ask(first)).ErrorCode)
	r.disk.SetLimit(1 << 30)
	requireCode(t, kerr.OutOfOrderSequenceNumber, produced(w.ask(second)).ErrorCode)
	require.Eventually(t, func() bool { return produced(w.ask(first)).ErrorCode == 0 }, forever, time.Millisecond)
	require.EqualValues(t, 1, produced(w.ask(second)).BaseOffset)
}

func TestAnUnknownProducerBeginsAtAnySequenceButNotAfterItsFailedBatch(t *testing.T) {
	r := simulate(t)
	w := r.dial()
	first, second := producing("late", from(7, 0, 40, batchOf("a"))), producing("late", from(7, 0, 41, batchOf("b")))
	requireCode(t, kerr.UnknownTopicOrPartition, produced(w.ask(first)).ErrorCode)
	r.create("late", nil)
	requireCode(t, kerr.OutOfOrderSequenceNumber, produced(w.ask(second)).ErrorCode)
	for want, request := range []kmsg.Request{first, second} {
		require.EqualValues(t, want, produced(w.ask(request)).BaseOffset)
	}
	require.Zero(t, produced(w.ask(first)).BaseOffset, "it is a repetition")
}

func TestAFailedSyncHasAnUnknownOutcome(t *testing.T) {
	r := simulate(t)
	w, request := r.dial(), producing("default", batchOf("a"))
	w.put("default", batchOf("a"))
	log := r.stats("default").WAL
	require.NoError(t, log.Sync())
	active := log.Segments()[0].Path
	r.disk.Fail(waltest.Fault{Sticky: true, Match: func(c waltest.Call) bool { return c.Op == waltest.Sync && c.Name == active }})
	requireCode(t, kerr.RequestTimedOut, produced(w.ask(request)).ErrorCode)
	requireCode(t, kerr.KafkaStorageError, produced(w.ask(request)).ErrorCode)
}

func TestWithoutAcksOnlyAnErrorEndsTheConnection(t *testing.T) {
	w := simulate(t).dial()
	good, bad := producing("default", batchOf("a")), producing("nowhere", batchOf("a"))
	good.Acks, bad.Acks = 0, 0
	w.send(good)
	w.read++
	require.Equal(t, []string{"a"}, valuesIn(t, fetched(w.ask(waiting(fetching("default", 0))))[0]))
	w.send(bad)
	w.requireClosed()
}

// producingAll returns a request with the same batch for each partition below n.
func producingAll(topic string, n int32, b kmsg.RecordBatch) *kmsg.ProduceRequest {
	request := producing(topic, b)
	all := &request.Topics[0].Partitions
	for i := int32(1); i < n; i++ {
		*all = append(*all, kmsg.ProduceRequestTopicPartition{Partition: i, Records: (*all)[0].Records})
	}
	return request
}

func TestARequestQueuesAllItsBatchesBeforeItWaitsForASync(t *testing.T) {
	r := simulate(t)
	r.create("wide", &pb.LogConfig{Partitions: 10})
	w, request := r.dial(), producingAll("wide", 10, batchOf("a"))
	w.ask(request) // it begins the segments
	log, _ := r.Engine.Log("wide")
	last, _ := log.Partition(9)

	release := r.holdSyncs()
	w.send(request)
	require.Eventually(t, func() bool { b, _ := last.Bounds(); return b.Next == 2 }, forever, time.Millisecond)
	release()
	for _, result := range w.receive(request).(*kmsg.ProduceResponse).Topics[0].Partitions {
		requireCode(t, nil, result.ErrorCode)
		require.EqualValues(t, 1, result.BaseOffset)
	}
}

func TestOneRequestMayFillManyPartitions(t *testing.T) {
	r := simulate(t)
	r.create("wide", &pb.LogConfig{Partitions: 10})
	request := producingAll("wide", 10, batchOf(strings.Repeat("x", 900_000)))
	for _, result := range r.dial().ask(request).(*kmsg.ProduceResponse).Topics[0].Partitions {
		requireCode(t, nil, result.ErrorCode)
	}
	log, _ := r.Engine.Log("wide")
	for _, s := range log.Stats() {
		require.EqualValues(t, 1, s.HighWatermark)
	}
}

// cutter cuts one connection after another, each time one byte later in the answers to Produce.
type cutter struct {
	limit int          // the last place
	next  atomic.Int64 // the place for the next connection
}

type cutConn struct {
	net.Conn
	*cutter
	place atomic.Int64 // -1 until it has sent a Produce
	read  int64
}

func (c *cutter) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	cut := &cutConn{Conn: conn, cutter: c}
	cut.place.Store(-1)
	return cut, err
}

func (c *cutConn) Write(request []byte) (int, error) {
	if kmsg.Key(binary.BigEndian.Uint16(request[4:])) == kmsg.Produce {
		c.place.CompareAndSwap(-1, c.next.Load())
	}
	return c.Conn.Write(request)
}

func (c *cutConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if place := c.place.Load(); place >= 0 && place <= int64(c.limit) {
		if c.read += int64(n); c.read > place {
			c.next.CompareAndSwap(place, place+1)
			c.Conn.Close()
			return max(0, n-int(c.read-place)), errors.Join(io.ErrUnexpectedEOF, net.ErrClosed)
		}
	}
	return n, err
}

func TestACutAfterEachByteOfAnAnswerLosesAndRepeatsNothing(t *testing.T) {
	r := simulate(t)
	answer := r.dial()
	answer.send(producing("nowhere", batchOf("a"))) // a name as long as "default"
	size := 4 + len(answer.frame()) - len("there is no log nowhere")
	cut := &cutter{limit: 5 * size} // the client has up to five requests in flight
	c := r.franz(kgo.Dialer(cut.dial), kgo.AlwaysRetryEOF(), kgo.ProducerBatchMaxBytes(512), kgo.ProducerLinger(0), kgo.MaxBufferedRecords(50),
		kgo.RetryBackoffFn(func(int) time.Duration { return 0 }), kgo.MetadataMinAge(10*time.Millisecond), kgo.StopProducerOnDataLossDetected())

	value := func(i int) string { return fmt.Sprintf("%0200d", i) }
	var sent int
	for ; cut.next.Load() <= int64(cut.limit) && r.ctx.Err() == nil; sent++ {
		want := int64(sent)
		c.Produce(r.ctx, kgo.StringRecord(value(sent)), func(record *kgo.Record, err error) {
			if err != nil || record.Offset != want {
				t.Errorf("record %d has offset %d and error %v", want, record.Offset, err)
			}
		})
	}
	require.NoError(t, c.Flush(r.ctx))

	require.EqualValues(t, sent, r.stats("default").Next)
	for i, record := range r.consume("default", sent) {
		require.Equal(t, value(i), string(record.Value))
	}
	repeated := r.metric("tidemark_duplicate_appends_total")
	require.GreaterOrEqual(t, repeated, float64(cut.limit))
	t.Logf("cut after each of bytes 0 to %d (five answers of %d bytes): %d records in order, 0 lost, 0 duplicates; %.0f batches came again",
		cut.limit, size, sent, repeated)
}

func TestASmallBatchOutlivesTheBufferOfItsConnection(t *testing.T) {
	r := simulate(t)
	r.create("wide", &pb.LogConfig{Partitions: 20}) // so a first append waits for its files
	w, release := r.dial(), r.holdSyncsOf("")
	requests := []*kmsg.ProduceRequest{producing("wide", batchOf("old")), producing("wide", batchOf("new"))}
	for i, request := range requests {
		request.Topics[0].Partitions[0].Partition = int32(i)
		w.send(request)
		r.awaitMetric(`tidemark_kafka_requests_total{api="Produce"}`, float64(i+1))
	}
	release()
	for _, request := range requests {
		requireCode(t, nil, produced(w.receive(request)).ErrorCode)
	}
	require.Equal(t, []string{"old"}, valuesIn(t, fetched(w.ask(fetching("wide", 0)))[0]), "the next request has changed it")
}

func TestAProduceIsTakenWhileTheOneBeforeItWaitsForItsSync(t *testing.T) {
	r := simulate(t)
	w, request := r.dial(), producing("default", batchOf("a"))
	w.put("default", batchOf("begins the segment"))
	release := r.holdSyncs()
	defer release()
	w.send(request)
	r.awaitNext(2)
	w.send(request)
	r.awaitNext(3)
}
