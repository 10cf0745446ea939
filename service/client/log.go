package client

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/reason"
)

// Log is one partition of a log.
type Log struct {
	client *Client
	partition
	named       bool           // the caller has chosen the partition
	writer      func() *writer // starts it at the first call
	seen        *seenID
	consistency pb.Consistency
	uncommitted bool
}

type partition struct {
	name  string
	index uint32
}

// Log returns a log that has one partition. If the log has several, choose one with [Log.Partition].
// Otherwise reads, trims and appends with a key fail with [ErrSeveralPartitions], and other appends go to partition 0.
//
// Log does not ask the server. If there is no such log, later calls fail with the reason NoSuchLog.
// With an empty name, their reason is Invalid.
func (c *Client) Log(name string) *Log { return c.log(partition{name, 0}) }

// Partition returns one partition of the same log.
func (l *Log) Partition(index uint32) *Log {
	other := l.client.log(partition{l.name, index})
	other.named = true
	other.consistency = l.consistency
	other.uncommitted = l.uncommitted
	return other
}

// Stale returns the same partition for a reader that accepts an old state. Any member with the
// partition answers, even without a majority. It may lack acknowledged records.
//
// Other readers see every append that had succeeded before their call, up to the first open transaction.
func (l *Log) Stale() *Log {
	stale := *l
	stale.consistency = pb.Consistency_CONSISTENCY_STALE
	return &stale
}

// Linearizable returns the same partition for a reader that first waits for the open Kafka
// transactions. So no open transaction hides an append that had succeeded before the call.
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
	return &Log{
		client: c, partition: p, seen: new(seenID), consistency: pb.Consistency_CONSISTENCY_FRESH,
		writer: sync.OnceValue(func() *writer { return c.writer(p) }),
	}
}

// Info describes the whole log: its settings, and all its partitions. It needs any right to the log.
func (l *Log) Info(ctx context.Context) (*LogInfo, error) {
	if l.name == "" {
		return nil, errNoName
	}
	fresh := l.consistency != pb.Consistency_CONSISTENCY_STALE
	list, err := query(ctx, l.client, anyMember, l.list, &pb.ListLogsRequest{Prefix: l.name, Fresh: fresh})
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(list.Logs, func(log *LogInfo) bool { return log.Log == l.name })
	if i < 0 {
		return nil, reason.New(reason.NoSuchLog, "there is no log %s, or you have no right to it", l.name)
	}
	return list.Logs[i], nil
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
//
// If another log has taken the name since the last read, the reason is NoSuchLog, or BeyondEnd if it is
// shorter. To go on with the new log, read at offset 0.
func (l *Log) Read(ctx context.Context, offset uint64, options *ReadOptions) (*Page, error) {
	if l.name == "" {
		return nil, errNoName
	}
	o := cmp.Or(options, &ReadOptions{})
	id := l.idAt(offset)
	page, err := query(ctx, l.client, l.partition, l.read, &pb.ReadRequest{
		Log: l.name, Partition: l.index, Offset: offset, Consistency: l.consistency, ReadUncommitted: l.uncommitted,
		MaxRecords: o.MaxRecords, MaxBytes: o.MaxBytes, MinBytes: o.MinBytes, MaxWaitMs: milliseconds(o.MaxWait),
	})
	if err != nil {
		return nil, err
	}
	if err := l.accept(page, id); err != nil {
		return nil, err
	}
	return page, nil
}

// read makes the next call go to another member if this one may get no more records.
func (l *Log) read(s *server, ctx context.Context, request *pb.ReadRequest) (*Page, error) {
	page, err := s.Read(ctx, request)
	if mayBeOlder(err) && request.Consistency == pb.Consistency_CONSISTENCY_FRESH {
		if err := l.catchUp(ctx, s); err != nil {
			return nil, err
		}
		request = proto.CloneOf(request)
		request.Consistency = pb.Consistency_CONSISTENCY_STALE
		page, err = s.Read(ctx, request)
	}
	if page.GetLeaderless() && len(page.Records) == 0 {
		l.client.routes.note(l.partition, s, errLeaderless)
	}
	return page, err
}

// Offsets returns where the partition starts and ends.
func (l *Log) Offsets(ctx context.Context) (*Offsets, error) { return l.offsets(ctx, nil) }

// OffsetAt returns the offset of the first record with the time t or a later one. If there is no
// such record, it returns the offset after the last durable one. The result may be inside an open transaction.
func (l *Log) OffsetAt(ctx context.Context, t time.Time) (uint64, error) {
	offsets, err := l.offsets(ctx, new(t.UnixMilli()))
	if err != nil {
		return 0, err
	}
	return *cmp.Or(offsets.OffsetAtTimestamp, &offsets.HighWatermark), nil
}

func (l *Log) offsets(ctx context.Context, ms *int64) (*Offsets, error) {
	if l.name == "" {
		return nil, errNoName
	}
	offsets, err := query(ctx, l.client, l.partition, l.getOffsets, &pb.GetOffsetsRequest{
		Log: l.name, Partition: l.index, Consistency: l.consistency, ReadUncommitted: l.uncommitted, TimestampMs: ms,
	})
	if err := cmp.Or(err, l.checkCount(offsets.GetPartitions())); err != nil {
		return nil, err
	}
	return offsets, nil
}

// Trim durably drops all records below an offset, and returns the new start offset. After
// UnknownOutcome, the caller can safely repeat it.
func (l *Log) Trim(ctx context.Context, before uint64) (start uint64, err error) {
	if err := l.checkSole(ctx); err != nil {
		return 0, err
	}
	trimmed, err := change(ctx, l.client, l.partition, (*server).Trim,
		&pb.TrimRequest{Log: l.name, Partition: l.index, Before: before})
	return trimmed.GetStartOffset(), err
}

func milliseconds(d time.Duration) uint32 { return uint32(min(max(d.Milliseconds(), 0), 1<<32-1)) }
