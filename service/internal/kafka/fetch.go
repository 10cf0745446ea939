package kafka

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/engine"
	"github.com/tidemark/tidemark/service/entry"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/expand"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	largestAnswer = 4 << 20 // bytes of batches, unless the first batch is larger
	copies        = 3       // bytes of memory for each byte of a batch: a buffer that grows, and the frame

	maxWait = time.Minute

	fetchByID = 13 // the first version that names topics by their ids
)

// fetching is one Fetch request. Each round adds the batches that have come since the last one.
type fetching struct {
	*conn
	session *session
	byID    bool
	by      servedBy
	aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction // empty for read_committed, otherwise null
	sources []*source
	spare   []source // so that many sources take one allocation

	size     int  // of all batches so far
	maxBytes int  // of all batches
	ready    bool // waiting would not help: the answer is full or has an error
	starved  bool // the budget or the caller's rate has had no room in time
}

// source is a partition that a request has looked at.
type source struct {
	*interest
	offset  int64 // of the next record
	result  kmsg.FetchResponseTopicPartition
	settled bool // there is nothing for the consumer until the partition changes
}

func (c *conn) fetch(ctx context.Context, req *kmsg.FetchRequest) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	session, refusal := c.sessionFor(req)
	if refusal != nil {
		resp.ErrorCode = refusal.Code
		return resp
	} else if session.ranks == 0 { // a client without any right could otherwise hold memory while it waits
		return resp
	}
	f := &fetching{conn: c, session: session, byID: req.Version >= fetchByID, by: serversOf(req), maxBytes: c.ReadRate.Trim(min(int(req.MaxBytes), largestAnswer))}
	if req.IsolationLevel == 1 {
		f.aborted = []kmsg.FetchResponseTopicPartitionAbortedTransaction{}
	}

	wait := min(time.Duration(req.MaxWaitMillis)*time.Millisecond, maxWait)
	timeout := time.NewTimer(wait)
	defer timeout.Stop()
	// A throttled fetch is empty (KIP-219). It still waits, since not all clients pause by themselves.
	f.starved = c.ReadRate.Take(ctx, c.out.Caller, 0, wait) != nil
	for f.round(ctx); !f.ready && f.size < int(req.MinBytes) && f.await(ctx, timeout.C); f.round(ctx) {
		if err := c.identified(); err != nil {
			c.hangUp(err)
			break
		}
	}
	resp.SessionID, resp.Topics = session.id, f.topics()
	resp.ThrottleMillis = int32(c.ReadRate.Debt(c.out.Caller).Milliseconds())
	return resp
}

// topics ends the request for all its sources, and returns the results that have news.
func (f *fetching) topics() (topics []kmsg.FetchResponseTopic) {
	results, first := make([]kmsg.FetchResponseTopicPartition, 0, len(f.sources)), 0
	for _, s := range f.sources {
		if !s.answer() {
			continue
		}
		if len(topics) == 0 || topics[len(topics)-1].Topic != s.topic || topics[len(topics)-1].TopicID != s.id {
			topics, first = append(topics, kmsg.FetchResponseTopic{Topic: s.topic, TopicID: s.id}), len(results)
		}
		results = append(results, s.result)
		topics[len(topics)-1].Partitions = results[first:]
	}
	return topics
}

// await reports whether a partition has changed in time.
func (f *fetching) await(ctx context.Context, timeout <-chan time.Time) bool {
	select {
	case <-f.session.woken:
		return true
	case <-ctx.Done():
	case <-timeout:
	}
	return false
}

func (f *fetching) round(ctx context.Context) {
	due := f.session.takeDue()
	for i, in := range due {
		if in.source == nil {
			f.begin(in, len(due)-i)
		}
		s := in.source
		// If there is an error after some batches, the next request finds it again.
		if err := f.fill(ctx, s); err != nil {
			if _, coded := err.(exact); !coded && reason.Of(err) == reason.Corrupt { // clients repeat a fetch after KAFKA_STORAGE_ERROR, and do not report it
				err = as(kerr.CorruptMessage, err)
			}
			if f.ready = true; len(s.result.RecordBatches) == 0 {
				s.result.ErrorCode = f.code(err)
			}
		}
	}
	f.ready = f.ready || f.size > 0 && f.out.Short()
}

// begin gives in a source for the rest of the request. The round needs at most n more of them.
func (f *fetching) begin(in *interest, n int) {
	if len(f.spare) == 0 {
		f.spare = make([]source, n)
	}
	s := &f.spare[0]
	s.interest, s.offset, f.spare = in, in.from, f.spare[1:]
	in.source, f.sources = s, append(f.sources, s)
}

// resetResult gives s a result without batches and bounds.
func (s *source) resetResult() {
	s.result = kmsg.NewFetchResponseTopicPartition()
	s.result.Partition = s.partition
	s.result.HighWatermark = -1
	s.result.RecordBatches = []byte{} // librdkafka refuses an answer in which the batches are null
}

func (f *fetching) fill(ctx context.Context, s *source) error {
	s.settled = false
	// An error must not carry the bounds of an earlier round. If the end is the consumer's offset,
	// librdkafka reports the end of the partition, and drops the error.
	if len(s.result.RecordBatches) == 0 {
		s.resetResult()
	}
	log, p, err := f.resolve(ctx, s)
	if err != nil {
		return err
	}
	s.watch(p)
	leader := p.Leader()
	deposed := s.led && !leader.Here // one error makes the consumer follow the leader
	s.led = leader.Here
	if deposed || !f.mayServe(f.by, p, leader) { // it may have changed just now, and the watch will not tell
		return leader.Err("log " + log.Name)
	} else if _, err := checkEpoch(log, leader, s.epoch); err != nil {
		return err
	}
	bounds, err := f.boundsFor(ctx, p, leader, s.offset)
	if err == nil {
		err = f.checkFetch(s, log)
	}
	if err == nil && s.lastEpoch != noEpoch {
		err = f.checkLastEpoch(ctx, s, log)
	}
	if err != nil {
		return err
	}
	switch at := uint64(s.offset); {
	case at == bounds.HighWatermark || f.starved || s.result.DivergingEpoch.EndOffset >= 0:
	case f.size > 0 && f.left(s) <= 0 && at >= bounds.Start && at < bounds.HighWatermark: // otherwise read reports the error
		f.ready = true
	default:
		err = f.read(ctx, s, log, p)
	}
	if !leader.Here && reason.Of(err) == reason.Corrupt { // the leader may have the batch
		return as(kerr.NotLeaderForPartition, err)
	}
	end := int64(bounds.HighWatermark)
	if err == nil && !f.starved && s.result.DivergingEpoch.EndOffset < 0 {
		s.result.AbortedTransactions = f.aborted
		f.reached.raise(topicPartition{log.Name, s.partition}, mark{log.ID, s.offset})
		end = max(end, s.offset)                 // the cursor may have seen later appends
		s.settled = s.from == end && leader.Here // nothing tells a session that a follower has fallen behind
	}
	s.result.HighWatermark, s.result.LastStableOffset, s.result.LogStartOffset = end, end, int64(bounds.Start)
	return err
}

// resolve returns the partition of s, if this server may serve it.
func (f *fetching) resolve(ctx context.Context, s *source) (*engine.Log, engine.Partition, error) {
	if !f.byID {
		return f.servable(ctx, f.by, s.topic, s.partition)
	}
	if s.name == "" {
		var err error
		if s.name, err = f.nameOf(s.id); err != nil {
			return nil, nil, err
		}
	}
	log, p, err := f.servable(ctx, f.by, s.name, s.partition)
	if err == nil && log.UUID != s.id { // another log has taken the name
		err = as(kerr.InconsistentTopicID, reason.New(reason.NoSuchLog, "log %s has been deleted and created again", s.name))
	}
	return log, p, err
}

// checkLastEpoch tells a client if records before its offset have been replaced.
func (f *fetching) checkLastEpoch(ctx context.Context, s *source, log *engine.Log) error {
	end, err := f.endOfEpoch(ctx, log, s.partition, s.lastEpoch)
	if err == nil && end < 0 {
		return invalid(kerr.OffsetOutOfRange, "log %s, partition %d has not had the leader epoch %d", log.Name, s.partition, s.lastEpoch)
	} else if err == nil && end < s.from {
		s.result.DivergingEpoch.Epoch, s.result.DivergingEpoch.EndOffset, f.ready = s.lastEpoch, end, true
	}
	return err
}

// read adds batches of p to the result. The first batch of an answer may exceed any limit, so that a
// consumer never gets stuck (KIP-74).
func (f *fetching) read(ctx context.Context, s *source, log *engine.Log, p engine.Partition) error {
	var err error
	refusal := f.out.Fill(ctx, func(room *budget.Room) { err = f.add(s, log, p, room) })
	if f.batches != nil { // a reused buffer may be larger than its batches
		f.out.Add(max(int64(cap(f.batches.bytes))-f.out.Size(), 0))
	}
	if refusal != nil { // the client gets no error: Java's consumer would throw
		if f.ready, f.starved = true, true; f.size == 0 {
			f.code(refusal)
		}
	}
	return err
}

// left returns the bytes that the answer may still take from s.
func (f *fetching) left(s *source) int {
	return min(s.maxBytes-len(s.result.RecordBatches), f.maxBytes-f.size)
}

func (f *fetching) add(s *source, log *engine.Log, p engine.Partition, room *budget.Room) error {
	if log.Config.MaxRecordBytes > entry.MaxPayload { // a batch may exceed the buffers that a read books
		f.searching.Acquire(context.Background(), 1)
		defer f.searching.Release(1)
	}
	cursor, err := p.Cursor(uint64(s.offset))
	if err != nil {
		return err
	}
	defer cursor.Close()
	if f.batches == nil {
		f.batches = newBuffer(min(f.lastFetch, max(f.maxBytes, 0)))
	}
	from := f.size
	if err = f.collect(log, cursor, f.left(s), room); f.size == 0 { // a fetch that waits must hold no memory
		f.batches.recycle()
		f.batches, s.offset = nil, int64(cursor.Offset())
		return err
	}
	f.ReadRate.Charge(f.out.Caller, f.size-from)

	s.offset = int64(cursor.Offset())
	if added := f.batches.bytes[from:]; len(s.result.RecordBatches) > 0 {
		s.result.RecordBatches = append(s.result.RecordBatches, added...)
	} else if len(added) > 0 {
		s.result.RecordBatches = slices.Clip(added)
	}
	return err
}

// collect appends up to left bytes of batches to f.batches.
func (f *fetching) collect(log *engine.Log, cursor engine.Cursor, left int, room *budget.Room) error {
	for e, err := range cursor.Entries() {
		if err != nil {
			return err
		}
		if e.Compacted && !f.hasRecord(e, cursor.Offset()) {
			cursor.Advance(e.Next())
			continue
		}
		batches, err := f.withBatch(e)
		if err != nil {
			return reason.New(reason.Corrupt, "the batch at offset %d: %w", e.Base, err)
		}
		size := len(batches) - len(f.batches.bytes)
		if size > left && f.size > 0 {
			// The batch counts although it is not sent. Otherwise each further partition would read one.
			f.ready, f.maxBytes = true, f.maxBytes-size
			return nil
		} else if !room.Take(copies * int64(size)) {
			f.ready = f.ready || f.size > 0
			return nil
		}
		binary.BigEndian.PutUint32(batches[len(f.batches.bytes)+atLeaderEpoch:], uint32(log.LeaderEpoch(e.Term)))
		f.Metrics.Read(entry.KafkaRecords(batches[len(f.batches.bytes):]))
		f.batches.bytes, f.size, left = batches, f.size+size, left-size
		cursor.Advance(e.Next())
		if size > left { // the next batch is probably as large, so do not read it
			f.ready = true
			return nil
		}
	}
	return nil
}

// withBatch returns the batches so far, and e after them.
func (f *fetching) withBatch(e entry.Entry) ([]byte, error) {
	if e.Compression == entry.None { // a Kafka batch leaves as it is stored
		return entry.AppendKafka(f.batches.bytes, e)
	}
	var batches []byte
	var err error
	cost := 2 * entry.ExpansionCost(e) // the copy is not booked yet
	f.out.Borrow(context.Background(), cost, func() { batches, err = entry.AppendKafka(f.batches.bytes, e) })
	return batches, err
}

// hasRecord reports whether e has a record at offset from or later. Several clients mishandle a
// batch without one: kafka-go rewinds, and sarama crosses the gap very slowly. Compaction keeps the
// last record of a partition, so a consumer reaches the end without such a batch.
func (f *fetching) hasRecord(e entry.Entry, from uint64) bool {
	if from <= e.Base {
		return e.Codec != entry.NoCodec
	}
	for range expand.Records(&f.out, e, from) {
		return true
	}
	return false
}
