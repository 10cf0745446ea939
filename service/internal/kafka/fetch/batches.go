package fetch

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/expand"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// memoryPerByte is the bytes of memory for each byte of a batch: a buffer that grows, and the frame.
const memoryPerByte = 3

// read adds batches of p to the result. The first batch of an answer may exceed any limit, so that a
// consumer never gets stuck (KIP-74).
func (r *request) read(ctx context.Context, s *source, log *engine.Log, p engine.Partition) error {
	var err error
	refusal := r.caller.Answer.Fill(ctx, func(room *budget.Room) {
		err = r.readWithin(s, log, p, room)
	})
	if r.batches != nil { // a reused buffer may be larger than its batches
		r.caller.Answer.Add(max(int64(cap(r.batches.Bytes))-r.caller.Answer.Size(), 0))
	}
	if refusal != nil { // the client gets no error: Java's consumer would throw
		r.answerNow = true
		r.starved = true
		if r.size == 0 {
			r.caller.Code(refusal) // for the metrics and the log
		}
	}
	return err
}

// left returns the bytes that the answer may still take from s.
func (r *request) left(s *source) int {
	return min(s.maxBytes-len(s.result.RecordBatches), r.maxBytes-r.size)
}

// readWithin is read, with the memory that the budget has granted.
func (r *request) readWithin(s *source, log *engine.Log, p engine.Partition, room *budget.Room) error {
	if log.Config.MaxRecordBytes > entry.MaxPayload { // a batch may exceed the buffers that a read books
		r.Searches.Acquire(context.Background(), 1)
		defer r.Searches.Release(1)
	}
	cursor, err := p.Cursor(uint64(s.nextOffset))
	if err != nil {
		return err
	}
	defer cursor.Close()
	if r.batches == nil {
		r.batches = wire.NewBuffer(min(r.likelySize, max(r.maxBytes, 0)))
	}
	sizeBefore := r.size
	err = r.collect(s, log, cursor, room)
	s.nextOffset = int64(cursor.Offset())
	if r.size == 0 { // a fetch that waits must hold no memory
		r.batches.Recycle()
		r.batches = nil
		return err
	}
	r.Rate.Charge(r.caller.Account(), r.size-sizeBefore)

	if added := r.batches.Bytes[sizeBefore:]; len(s.result.RecordBatches) > 0 {
		s.result.RecordBatches = append(s.result.RecordBatches, added...)
	} else if len(added) > 0 {
		s.result.RecordBatches = slices.Clip(added)
	}
	return err
}

// collect appends to r.batches as many batches as the answer may take from s.
func (r *request) collect(s *source, log *engine.Log, cursor engine.Cursor, room *budget.Room) error {
	left := r.left(s)
	var committed engine.CommittedCursor
	if r.onlyCommitted {
		committed = engine.Committed(cursor)
	}
	for e, err := range cursor.Entries() {
		if err != nil {
			return err
		}
		if s.mayLackMarker(e) {
			r.answerNow = true
			return nil
		}
		if e.Compacted && !r.hasRecord(e, cursor.Offset()) {
			cursor.Advance(e.Next())
			continue
		}
		batches, err := r.withBatch(e)
		if err != nil {
			return reason.New(reason.Corrupt, "the batch at offset %d: %w", e.Base, err)
		}
		batch := batches[len(r.batches.Bytes):]
		size := len(batch)
		if size > left && r.size > 0 {
			// The batch counts although it is not sent. Otherwise each further partition would read one.
			r.maxBytes -= size
			r.answerNow = true
			return nil
		}
		booked := room.Take(memoryPerByte * int64(size))
		if !booked {
			if r.size > 0 {
				r.answerNow = true
			}
			return nil
		}
		binary.BigEndian.PutUint32(batch[wire.AtLeaderEpoch:], uint32(log.LeaderEpoch(e.Term)))
		r.Metrics.Read(entry.KafkaRecords(batch))
		r.batches.Bytes = batches
		r.size += size
		left -= size
		if committed != nil {
			s.noteAborted(committed, e)
		}
		cursor.Advance(e.Next())
		if size > left { // the next batch is probably as large, so do not read it
			r.answerNow = true
			return nil
		}
	}
	return nil
}

// withBatch returns the batches so far, and e after them.
func (r *request) withBatch(e entry.Entry) ([]byte, error) {
	if e.Compression == entry.None { // a Kafka batch leaves as it is stored
		return entry.AppendKafka(r.batches.Bytes, e)
	}
	var batches []byte
	var err error
	cost := 2 * entry.ExpansionCost(e) // the copy is not booked yet
	r.caller.Answer.Borrow(context.Background(), cost, func() {
		batches, err = entry.AppendKafka(r.batches.Bytes, e)
	})
	return batches, err
}

// hasRecord reports whether e has a record at offset from or later. Several clients mishandle a
// batch without one: kafka-go rewinds, and sarama crosses the gap very slowly. Compaction keeps the
// last record of a partition, so a consumer reaches the end without such a batch.
func (r *request) hasRecord(e entry.Entry, from uint64) bool {
	if from <= e.Base {
		return !e.IsGap()
	}
	for range expand.Records(&r.caller.Answer, e, from) {
		return true
	}
	return false
}
