package server

import (
	"cmp"
	"context"
	"math"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	rpc "github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/expand"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	defaultMaxBytes = 1 << 20 // of keys, values and headers in one answer
	largestAnswer   = 2 << 20 // bytes of memory, unless the first record is larger

	itemCost = 128 // about the memory of a decoded record or header, without its bytes

	// encodingCost is the temporary memory of an encoder, for each byte of records. JSON is larger, and
	// its buffers grow in steps.
	encodingCost = 4

	maxWait          = time.Minute
	defaultHeartbeat = 5 * time.Second
	minHeartbeat     = 10 * time.Millisecond
)

// reading fills answers from a partition.
type reading struct {
	call      *call
	log       *engine.Log
	partition engine.Partition
	cursor    engine.Cursor
	stopAt    uint64

	isolation
	committed engine.CommittedCursor // the same cursor, unless the reader wants all records

	largeBatches bool // a stored batch may exceed the buffers that a read books

	// The limits of an answer.
	maxBytes   int
	maxRecords uint32 // 0: none

	// The present answer.
	records []*pb.Record
	size    int  // of keys, values and headers
	cost    int  // in memory
	full    bool // it takes no further record
}

// fill adds the records that are there now. If it finds an error after a record, it leaves the error
// for the next answer.
func (r *reading) fill() error {
	bounds, err := r.partition.Bounds()
	r.full = r.cursor.Offset() >= r.stopAt
	if err != nil || r.full || r.cursor.Offset() >= r.end(bounds) {
		return err
	}
	c := r.call
	refusal := c.out.Fill(c.ctx, func(room *budget.Room) {
		if r.largeBatches {
			c.server.searching <- struct{}{}
			defer func() { <-c.server.searching }()
		}
		size, cost := r.size, r.cost
		err = r.collect(room)
		c.encoding.Add(int64(encodingCost * (r.cost - cost)))
		c.server.readRate.Charge(c.out.Caller, r.size-size)
	})
	err = cmp.Or(refusal, err)
	if err != nil && len(r.records) > 0 {
		r.full, err = true, nil
	}
	return err
}

// collect adds records until the answer is full. It moves the cursor over offsets without a record
// for this reader, but not beyond stopAt.
func (r *reading) collect(room *budget.Room) error {
	r.full = false
	maxBytes := r.call.server.readRate.Trim(r.maxBytes)
	skipped := 0
	for e, err := range r.cursor.Entries() {
		if err != nil {
			return err
		}
		if r.isAborted() {
			skipped += e.Size()
		} else {
			r.call.out.Borrow(context.Background(), entry.ExpansionCost(e), func() { err = r.add(e, maxBytes, room) })
		}
		if err != nil || r.full {
			return err
		}
		r.cursor.Advance(min(e.Next(), r.stopAt))
		r.full = r.cursor.Offset() >= r.stopAt || skipped >= maxSkipped
		if r.full {
			return nil
		}
	}
	return nil
}

// add adds records of e until the answer is full.
func (r *reading) add(e entry.Entry, maxBytes int, room *budget.Room) error {
	for record, err := range entry.RecordsFrom(e, r.cursor.Offset()) {
		if err != nil {
			return reason.New(reason.Corrupt, "the batch at offset %d: %w", e.Base, err)
		} else if record.Offset >= r.stopAt {
			break
		}
		size := entry.RecordSize(record)
		cost := size + itemCost*(1+len(record.Headers))
		r.full = len(r.records) > 0 && (r.size+size > maxBytes || r.cost+cost > largestAnswer) || !room.Take(int64(cost)*(1+encodingCost))
		if r.full {
			return nil
		}
		r.records, r.size, r.cost = append(r.records, record), r.size+size, r.cost+cost
		r.cursor.Advance(record.Offset + 1)
		if r.full = uint32(len(r.records)) == r.maxRecords; r.full {
			return nil
		}
	}
	return nil
}

// take returns the present answer, and begins another.
func (r *reading) take() *pb.ReadResponse {
	b, _ := r.partition.Bounds() // the next fill returns an error
	answer := &pb.ReadResponse{
		Records: r.records, NextOffset: r.cursor.Offset(), LogId: r.log.ID, Partitions: r.partitions(),
		StartOffset: b.Start, HighWatermark: r.end(b), DurableEnd: r.durableEnd(b), Epoch: b.Epoch,
	}
	if !r.call.server.inTouch(r.partition.Leader()) {
		answer.Leaderless = new(true)
	}
	r.records, r.size, r.cost, r.full = nil, 0, 0, false
	r.call.server.metrics.Read(len(answer.Records))
	return answer
}

// partitions returns the field of that name. The log may have grown since the call began.
func (r *reading) partitions() *uint32 {
	if now, err := r.call.server.config.Engine.Log(r.log.Name); err == nil && now.ID == r.log.ID {
		return severalPartitions(now)
	}
	return severalPartitions(r.log)
}

// await fills the answer until it is full, has a record and minBytes, or until timeout. If memory is
// short, one record is enough.
func (r *reading) await(minBytes int, timeout <-chan time.Time) error {
	for {
		var paid <-chan time.Time
		changed := r.partition.Changed()
		if debt := r.debt(); debt > 0 {
			changed, paid = nil, time.After(debt)
		} else if err := r.fill(); err != nil || r.full || len(r.records) > 0 && (r.size >= minBytes || r.call.out.Short()) {
			return err
		}
		select {
		case <-paid:
		case <-changed:
		case <-timeout:
			return nil
		case <-r.call.ctx.Done():
			return context.Cause(r.call.ctx)
		}
	}
}

// debt returns how long the caller's limit in bytes a second makes it pause.
func (r *reading) debt() time.Duration { return r.call.server.readRate.Debt(r.call.out.Caller) }

// search runs find within the caller's share. To find an offset or a time, the engine reads whole
// batches, so many searches at once would take much memory.
func search[T any](c *call, log *engine.Log, find func() (T, error)) (found T, err error) {
	refusal := c.out.Fill(c.ctx, func(*budget.Room) {
		if log.Config.MaxRecordBytes > entry.MaxPayload {
			c.server.searching <- struct{}{}
			defer func() { <-c.server.searching }()
		}
		found, err = find()
	})
	return found, cmp.Or(refusal, err)
}

// readable returns a partition once it is as fresh as the caller wants.
func (a api) readable(ctx context.Context, name string, n uint32, level pb.Consistency, i isolation) (*engine.Log, engine.Partition, error) {
	log, p, err := a.partition(callOf(ctx), auth.Read, name, n)
	switch {
	case err != nil:
	case pb.Consistency_name[int32(level)] == "":
		err = reason.New(reason.Invalid, "unknown consistency %d", level)
	case level != pb.Consistency_CONSISTENCY_STALE:
		err = p.ReadBarrier(ctx)
		if err == nil && level == pb.Consistency_CONSISTENCY_LINEARIZABLE && !i.uncommitted {
			err = awaitStable(ctx, log.Name, p)
		}
	}
	return log, p, err
}

// severalPartitions returns the number of a log's partitions, or nil if it has only one.
func severalPartitions(log *engine.Log) *uint32 {
	if n := log.Config.GetPartitions(); n > 1 {
		return new(n)
	}
	return nil
}

func (a api) Read(ctx context.Context, req *pb.ReadRequest) (*pb.ReadResponse, error) {
	return a.read(ctx, req, math.MaxUint64)
}

// read is like Read, but only for the offsets before stopAt.
func (a api) read(ctx context.Context, req *pb.ReadRequest, stopAt uint64) (*pb.ReadResponse, error) {
	c := callOf(ctx)
	i := isolation{req.ReadUncommitted}
	log, p, err := a.readable(ctx, req.Log, req.Partition, req.Consistency, i)
	if err != nil {
		return nil, err
	}
	wait := time.Duration(req.MaxWaitMs) * time.Millisecond
	if wait > maxWait {
		return nil, reason.New(reason.Invalid, "the read would wait %v, and the limit is %v", wait, maxWait)
	}
	r := &reading{call: c, log: log, largeBatches: log.Config.MaxRecordBytes > entry.MaxPayload, partition: p, stopAt: stopAt, maxBytes: maxBytes(req.MaxBytes), maxRecords: req.MaxRecords, isolation: i}
	cursor, err := search(c, log, func() (engine.Cursor, error) { return p.Cursor(req.Offset) })
	if err != nil {
		return nil, err
	}
	defer cursor.Close()
	r.setCursor(cursor)

	if wait == 0 {
		if err = a.readRate.Take(ctx, c.out.Caller, 0, a.answers.Patience); err == nil {
			err = r.fill()
		}
	} else {
		// The client's deadline is only in ctx.
		defer context.AfterFunc(ctx, func() { c.cancel(ctx.Err()) })()
		c.markLongRunning()
		err = r.await(int(min(req.MinBytes, largestAnswer)), time.After(wait))
	}
	if err != nil {
		return nil, err
	}
	return r.take(), nil
}

func maxBytes(asked uint32) int { return int(min(cmp.Or(asked, defaultMaxBytes), largestAnswer)) }

func (a api) Tail(ctx context.Context, req *pb.TailRequest, stream rpc.LogServiceTailServerStream) error {
	return a.tail(ctx, req, stream.Send)
}

// tail calls send with each answer. The first comes at once. While send waits for a slow client,
// the tail holds that one answer, and reads nothing.
func (a api) tail(ctx context.Context, req *pb.TailRequest, send func(*pb.ReadResponse) error) error {
	c := callOf(ctx)
	log, p, err := a.readable(ctx, req.Log, req.Partition, req.Consistency, isolation{req.ReadUncommitted})
	if err != nil {
		return err
	}
	r := &reading{call: c, log: log, largeBatches: log.Config.MaxRecordBytes > entry.MaxPayload, partition: p, stopAt: math.MaxUint64, maxBytes: maxBytes(req.MaxBytes)}
	r.uncommitted = req.ReadUncommitted
	cursor, err := search(c, log, func() (engine.Cursor, error) { return startOfTail(expand.With(ctx, &c.out), p, req) })
	if err != nil {
		return err
	}
	defer cursor.Close()
	r.setCursor(cursor)
	if req.StopAt != nil {
		r.stopAt = *req.StopAt
	}
	defer context.AfterFunc(ctx, func() { c.cancel(ctx.Err()) })()
	c.markLongRunning()
	a.metrics.tails.Inc()
	defer a.metrics.tails.Dec()

	pause := max(cmp.Or(time.Duration(req.HeartbeatMs)*time.Millisecond, defaultHeartbeat), minHeartbeat)
	heartbeat := time.NewTimer(pause)
	defer heartbeat.Stop()
	if r.debt() == 0 {
		err = r.fill()
	}
	for ; err == nil; err = cmp.Or(context.Cause(c.ctx), r.await(0, heartbeat.C)) {
		if err := send(r.take()); err != nil {
			return c.explain(err)
		}
		if c.out.Release(); r.cursor.Offset() >= r.stopAt {
			return nil
		}
		heartbeat.Reset(untilHeartbeat(time.Now(), pause))
	}
	return err
}

// untilHeartbeat shortens pause by up to a fifth, so that many tails send their heartbeats at the
// same moment. Waking the process costs more than a heartbeat does.
func untilHeartbeat(now time.Time, pause time.Duration) time.Duration {
	return pause - now.Sub(now.Truncate(pause/5))
}

func startOfTail(ctx context.Context, p engine.Partition, req *pb.TailRequest) (engine.Cursor, error) {
	for {
		b, err := p.Bounds()
		offset := isolation{req.ReadUncommitted}.end(b)
		switch start := req.Start.(type) {
		case *pb.TailRequest_Offset:
			return p.Cursor(start.Offset)
		case *pb.TailRequest_TimestampMs:
			offset, err = p.FindTime(ctx, start.TimestampMs)
		case *pb.TailRequest_Last:
			offset -= min(start.Last, offset-b.Start)
		case *pb.TailRequest_Earliest:
			if start.Earliest {
				offset = b.Start
			}
		}
		if err != nil {
			return nil, err
		}
		if cursor, err := p.Cursor(offset); reason.Of(err) != reason.Trimmed { // a trim may come between
			return cursor, err
		}
	}
}

func (a api) GetOffsets(ctx context.Context, req *pb.GetOffsetsRequest) (*pb.GetOffsetsResponse, error) {
	i := isolation{req.ReadUncommitted}
	log, p, err := a.readable(ctx, req.Log, req.Partition, req.Consistency, i)
	if err != nil {
		return nil, err
	}
	answer := &pb.GetOffsetsResponse{Partitions: severalPartitions(log)}
	if req.TimestampMs != nil {
		c := callOf(ctx)
		offset, err := search(c, log, func() (uint64, error) { return p.FindTime(expand.With(ctx, &c.out), *req.TimestampMs) })
		if err != nil {
			return nil, err
		}
		answer.OffsetAtTimestamp = &offset
	}
	b, err := p.Bounds()
	if err != nil {
		return nil, err
	}
	answer.StartOffset, answer.HighWatermark, answer.NextOffset, answer.Epoch = b.Start, i.end(b), b.Next, b.Epoch
	answer.DurableEnd = i.durableEnd(b)
	return answer, nil
}
