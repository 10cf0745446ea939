package client

import (
	"cmp"
	"context"
	"sync"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
)

// Log is one partition of a log.
type Log struct {
	client *Client
	partition
	writer      func() *writer // starts it at the first call
	consistency pb.Consistency
	uncommitted bool
}

type partition struct {
	name  string
	index uint32
}

// Log returns partition 0 of a log. The empty name means "default". Log does not ask the server: if
// there is no such log, later calls fail with the reason NoSuchLog.
func (c *Client) Log(name string) *Log { return c.log(partition{cmp.Or(name, "default"), 0}) }

// Partition returns another partition of the same log.
func (l *Log) Partition(index uint32) *Log {
	other := l.client.log(partition{l.name, index})
	other.consistency = l.consistency
	other.uncommitted = l.uncommitted
	return other
}

// Linearizable returns the same partition with stricter reads. Its Read, Offsets and OffsetAt see
// every append that had succeeded before the call. In a cluster, they need an answer from a
// majority. Other reads return only durable records too, but a member may lag.
func (l *Log) Linearizable() *Log {
	strict := *l
	strict.consistency = pb.Consistency_CONSISTENCY_LINEARIZABLE
	return &strict
}

// Uncommitted returns the same partition for a reader of all durable records. Its Read and Tail also return
// the records of open and aborted Kafka transactions, and its Offsets end after them.
//
// Other readers get only committed records. They wait at the first record of an open transaction, and their high watermark
// is that offset. If the server is too old for transactions, it refuses the calls of this Log.
func (l *Log) Uncommitted() *Log {
	all := *l
	all.uncommitted = true
	return &all
}

func (c *Client) log(p partition) *Log {
	return &Log{client: c, partition: p, writer: sync.OnceValue(func() *writer { return c.writer(p) })}
}

// ReadOptions bound a read. The zero value reads up to 1 MiB, and does not wait.
type ReadOptions struct {
	MaxRecords uint32        // 0: no bound
	MaxBytes   uint32        // of keys, values and headers; the first record may exceed it
	MinBytes   uint32        // Read waits for so many bytes; 0: for one record
	MaxWait    time.Duration // at most a minute
}

// Read returns records from offset on, and the offset to go on with. At the end of the log the page
// has no records. The options may be nil. An offset outside the log has the reason Trimmed or
// BeyondEnd.
//
// Compaction and transactions leave offsets without a record. So the first record may be after offset, and the next
// read starts at NextOffset. Even a page without records may advance it.
func (l *Log) Read(ctx context.Context, offset uint64, options *ReadOptions) (*Page, error) {
	o := cmp.Or(options, &ReadOptions{})
	return query(ctx, l.client, l.partition, l.read, &pb.ReadRequest{
		Log: l.name, Partition: l.index, Offset: offset, Consistency: l.consistency, ReadUncommitted: l.uncommitted,
		MaxRecords: o.MaxRecords, MaxBytes: o.MaxBytes, MinBytes: o.MinBytes, MaxWaitMs: milliseconds(o.MaxWait),
	})
}

// read makes the next call go to another member if this one may get no more records.
func (l *Log) read(s *server, ctx context.Context, request *pb.ReadRequest) (*Page, error) {
	page, err := s.Read(ctx, request)
	if page.GetLeaderless() && len(page.Records) == 0 {
		l.client.routes.note(l.partition, s, errLeaderless)
	}
	return page, err
}

// Offsets returns where the partition starts and ends.
func (l *Log) Offsets(ctx context.Context) (*Offsets, error) {
	return query(ctx, l.client, l.partition, (*server).GetOffsets,
		&pb.GetOffsetsRequest{Log: l.name, Partition: l.index, Consistency: l.consistency, ReadUncommitted: l.uncommitted})
}

// OffsetAt returns the offset of the first record with the time t or a later one. If there is no
// such record, it returns the offset after the last durable one. The result may be inside an open transaction.
func (l *Log) OffsetAt(ctx context.Context, t time.Time) (uint64, error) {
	offsets, err := query(ctx, l.client, l.partition, (*server).GetOffsets, &pb.GetOffsetsRequest{
		Log: l.name, Partition: l.index, Consistency: l.consistency, ReadUncommitted: l.uncommitted, TimestampMs: new(t.UnixMilli()),
	})
	if err != nil {
		return 0, err
	}
	return *cmp.Or(offsets.OffsetAtTimestamp, &offsets.HighWatermark), nil
}

// Trim durably drops all records below an offset, and returns the new start offset. After
// UnknownOutcome, the caller can safely repeat it.
func (l *Log) Trim(ctx context.Context, before uint64) (start uint64, err error) {
	trimmed, err := change(ctx, l.client, l.partition, (*server).Trim,
		&pb.TrimRequest{Log: l.name, Partition: l.index, Before: before})
	return trimmed.GetStartOffset(), err
}

func milliseconds(d time.Duration) uint32 { return uint32(min(max(d.Milliseconds(), 0), 1<<32-1)) }
