package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/sockets"
	"github.com/tidemark/tidemark/wal"
)

// checkReaders compares all readers with the model, and with each other.
func (h *history) checkReaders() {
	for n := range h.model.partitions {
		h.checkReadersOf(n, h.dump(h.server.Options.Engine.Dir, n))
	}
	h.checkGroup()
}

// checkReadersOf takes the records that dump has found in the server's directory.
func (h *history) checkReadersOf(n int, dumped []logRecord) {
	start, stable := h.model.partitions[n].start, h.model.stable(n)
	read := h.parseRecords(h.call("read", "--json", "-p", fmt.Sprint(n)).ok(h.t))
	require.Equal(h.t, h.model.due(n, h.model.records(n, committed, start, stable), read), read, "read differs from the model")
	require.Equal(h.t, read, recordsWithin(dumped, start, stable), "dump differs from read")

	require.Equal(h.t, read, h.fetch(n, start, 1<<20), "a Kafka consumer differs from read")
	from := start + h.random.Uint64N(stable-start+1)
	require.Equal(h.t, recordsWithin(read, from, stable), h.fetch(n, from, 1+h.random.Int32N(400)), "a Kafka consumer differs from read")
	if h.oneIn(10) {
		require.Equal(h.t, read, h.consume(n), "a Kafka consumer differs from read")
	}
}

func recordsWithin(all []logRecord, first, end uint64) (list []logRecord) {
	for _, r := range all {
		if first <= r.Offset && r.Offset < end {
			list = append(list, r)
		}
	}
	return list
}

func (h *history) parseRecords(lines string) (list []logRecord) {
	for line := range strings.Lines(lines) {
		var r logRecord
		require.NoError(h.t, json.Unmarshal([]byte(line), &r), line)
		list = append(list, r)
	}
	return list
}

// dump returns the records in a directory, and compares them with the model. It does not wait at an open transaction.
func (h *history) dump(dir string, n int) []logRecord {
	p := &h.model.partitions[n]
	dumped := h.parseRecords(h.run("dump", dir, "--json", "-p", fmt.Sprint(n)).ok(h.t))
	if h.standby != nil { // the files of a running member may not show yet that a trim is committed
		dumped = recordsWithin(dumped, p.start, math.MaxUint64)
	}
	require.Equal(h.t, h.model.due(n, h.model.records(n, committed, p.start, p.end()), dumped), dumped, "dump differs from the model")
	return dumped
}

// fetch reads with read_committed, in answers of about maxBytes. The code of franz-go drops the aborted batches.
func (h *history) fetch(n int, from uint64, maxBytes int32) (list []logRecord) {
	h.note("a consumer fetches partition %d from offset %d, %d bytes at a time", n, from, maxBytes)
	for offset := int64(from); ; {
		wanted := kmsg.NewFetchRequestTopicPartition()
		wanted.Partition = int32(n)
		wanted.FetchOffset = offset
		wanted.PartitionMaxBytes = maxBytes
		req := kmsg.NewPtrFetchRequest()
		req.Version = 12
		req.IsolationLevel = 1
		req.Topics = []kmsg.FetchRequestTopic{{Topic: "default", Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
		answer := askKafka(h, req, func(r *kmsg.FetchResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode }).Topics[0].Partitions[0]
		require.EqualValues(h.t, h.model.partitions[n].end(), answer.HighWatermark, "the high watermark")
		require.EqualValues(h.t, h.model.stable(n), answer.LastStableOffset, "the last stable offset")

		options := kgo.ProcessFetchPartitionOpts{Offset: offset, IsolationLevel: kgo.ReadCommitted()}
		kept, next := kgo.ProcessFetchPartition(options, &answer, kgo.DefaultDecompressor(), nil)
		require.NoError(h.t, kept.Err)
		records := fromKafka(kept.Records)
		require.Equal(h.t, records, h.keptByJava(offset, answer), "a Kafka consumer in Java differs from franz-go")
		list = append(list, records...)
		if next >= answer.LastStableOffset {
			return list
		}
		require.Greater(h.t, next, offset, "the consumer never reaches the end")
		offset = next
	}
}

// keptByJava is the rule of Java's consumer. A listed transaction begins with the first batch that ends at its first
// offset or later, and ends with the producer's next marker of an abort.
func (h *history) keptByJava(offset int64, answer kmsg.FetchResponseTopicPartition) (list []logRecord) {
	const transactional, control = 0x10, 0x20
	listed, aborting := slices.Clone(answer.AbortedTransactions), map[int64]bool{}
	for rest := answer.RecordBatches; len(rest) > 0; {
		var b kmsg.RecordBatch
		require.NoError(h.t, b.ReadFrom(rest))
		size := 12 + b.Length // the first offset and the length come first
		one := kmsg.FetchResponseTopicPartition{RecordBatches: rest[:size]}
		rest = rest[size:]
		all, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset}, &one, kgo.DefaultDecompressor(), nil)

		listed = slices.DeleteFunc(listed, func(t kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
			hasBegun := b.ProducerID >= 0 && t.FirstOffset <= b.FirstOffset+int64(b.LastOffsetDelta)
			aborting[t.ProducerID] = aborting[t.ProducerID] || hasBegun
			return hasBegun
		})
		if b.Attributes&control != 0 {
			aborting[b.ProducerID] = aborting[b.ProducerID] && !isAbortMarker(b)
		} else if b.Attributes&transactional == 0 || !aborting[b.ProducerID] {
			list = append(list, fromKafka(all.Records)...)
		}
	}
	return list
}

func isAbortMarker(b kmsg.RecordBatch) bool {
	var r kmsg.Record
	var key kmsg.ControlRecordKey
	return r.ReadFrom(b.Records) == nil && key.ReadFrom(r.Key) == nil && key.Type == kmsg.ControlRecordKeyTypeAbort
}

func fromKafka(records []*kgo.Record) (list []logRecord) {
	for _, r := range records {
		list = append(list, logRecord{uint64(r.Offset), string(r.Key), string(r.Value)})
	}
	return list
}

// consume is fetch with a whole client, which costs more. It reads from the start, until no more records come.
func (h *history) consume(n int) (list []logRecord) {
	h.note("franz-go consumes partition %d", n)
	h.reached[wholeConsumer]++
	consumer, err := kgo.NewClient(
		kgo.SeedBrokers(h.server.KafkaAddr), kgo.Dialer(sockets.Dial), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"default": {int32(n): kgo.NewOffset().AtStart()}}),
	)
	require.NoError(h.t, err)
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(h.t.Context(), 500*time.Millisecond)
	defer cancel()
	for {
		fetches := consumer.PollFetches(ctx)
		if ctx.Err() != nil {
			return list
		}
		require.NoError(h.t, fetches.Err())
		list = append(list, fromKafka(fetches.Records())...)
	}
}

// checkGroup checks that the group has the offset of the last committed transaction that has sent one.
func (h *history) checkGroup() {
	req := &kmsg.OffsetFetchRequest{Version: 7, Group: historyGroup, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "default", Partitions: []int32{0}}}}
	resp := askKafka(h, req, func(r *kmsg.OffsetFetchResponse) int16 { return r.ErrorCode })
	require.Equal(h.t, h.model.groupOffset, resp.Topics[0].Partitions[0].Offset, "the offset of the group")
}

// entries returns the headers of the entries in a directory.
func (h *history) entries(dir string, n int) (list []entry.Header) {
	_, err := engine.Dump(h.t.Context(), engine.DumpOptions{Dir: dir, Codec: h.codec, Log: "default", Partition: n}, func(_ uint64, _ wal.LSN, e entry.Entry) error {
		list = append(list, e.Header)
		return nil
	})
	require.NoError(h.t, err)
	return list
}

// takeMarkers tells the model of the markers that a restore or a new coordinator has appended. A coordinator may
// repeat a marker, so their number is open. The model takes only their offsets and times, and none of their outcomes.
func (h *history) takeMarkers(n int, entries []entry.Header) {
	p := &h.model.partitions[n]
	for _, e := range entries {
		if e.Kind == entry.KindMarker && e.Base == p.end() {
			h.model.appendMarker(n, noTransaction, time.UnixMilli(e.Time))
		}
		require.LessOrEqual(h.t, e.Next(), p.end(), "partition %d has more offsets than the model", n)
	}
}
