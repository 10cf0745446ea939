package client

import (
	"context"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// Append appends all records or none, and returns the offset of the first. With the default
// [Options.Ack], it returns when they are durable.
//
// If ctx ends before the records are sent, Append withdraws them and returns the error of ctx. If
// it ends later, the append goes on. The error then also has the reason UnknownOutcome.
func (l *Log) Append(ctx context.Context, records ...*Record) (offset uint64, err error) {
	return l.append(ctx, nil, records)
}

// AppendAt is like [Log.Append], but appends only if the first record gets the given offset.
// Otherwise the reason is Conflict, and the error's Actual is the next offset.
func (l *Log) AppendAt(ctx context.Context, offset uint64, records ...*Record) error {
	_, err := l.append(ctx, &offset, records)
	return err
}

func (l *Log) append(ctx context.Context, expect *uint64, records []*Record) (uint64, error) {
	p, err := l.prepare(ctx, records)
	if err != nil {
		return 0, err
	}
	p.expect = expect
	return l.complete(ctx, p)
}

// AppendCopy appends one record that was read from a log. If expect is not nil, it is like [Log.AppendAt].
//
// A Kafka producer can store a record that is too large for Append, since its limits count compressed bytes.
// AppendCopy has those limits. To read such a record, a stock gRPC client must raise its own limit.
func (l *Log) AppendCopy(ctx context.Context, expect *uint64, r *Record) (offset uint64, err error) {
	if !wellFormed(r) {
		return 0, errMalformed(0)
	}
	if err := l.checkAppend(ctx, []*Record{r}); err != nil {
		return 0, err
	}
	// No compression comes first, since a log may have a limit for expanded records.
	for _, c := range []entry.Compression{entry.None, entry.Zstd, entry.Gzip} {
		batch := entry.PackKafka(r, c)
		if size := len(batch); size > entry.MaxKafkaBatch {
			err = tooManyBytes(size, entry.MaxKafkaBatch)
			continue
		}
		data, _ := proto.Marshal(&pb.AppendRequest{KafkaBatch: batch}) // bytes always encode
		offset, err = l.complete(ctx, &Pending{count: 1, items: 1, expect: expect, kafka: true, data: data, done: make(chan struct{})})
		if reason.Of(err) != reason.TooLarge {
			break
		}
	}
	return offset, err
}

func (l *Log) prepare(ctx context.Context, records []*Record) (*Pending, error) {
	p, err := encode(records)
	if err != nil {
		return nil, err
	}
	return p, l.checkAppend(ctx, records)
}

// complete queues p, and waits for its result.
func (l *Log) complete(ctx context.Context, p *Pending) (uint64, error) {
	w := l.writer()
	if err := w.add(ctx, p); err != nil {
		return 0, err
	}
	select {
	case <-p.done:
	case <-ctx.Done():
		w.withdraw(p, ctx.Err())
	}
	return p.Wait(ctx)
}

// AppendAsync is like [Log.Append], but returns once the append has its place in the client's
// order. It blocks only while the buffer is full, and ctx bounds only that wait. If it returns an
// error, nothing was appended.
//
// Without [Log.Partition], the first append with a key also waits for the number of the log's partitions.
func (l *Log) AppendAsync(ctx context.Context, records ...*Record) (*Pending, error) {
	p, err := l.prepare(ctx, records)
	if err != nil {
		return nil, err
	}
	p.async = true
	if err := l.writer().add(ctx, p); err != nil {
		return nil, err
	}
	return p, nil
}

// Flush waits until all earlier calls of AppendAsync on this partition have their results. It
// returns the first of their errors since the last Flush. So a caller need not keep each Pending.
// If ctx ends first, the appends go on, and the error has the reason UnknownOutcome.
func (l *Log) Flush(ctx context.Context) error { return l.writer().flush(ctx) }

// Pending is an append that may not have its result yet.
type Pending struct {
	// Set before the append is queued, then read-only.
	count  int     // of records
	items  int     // records and headers
	expect *uint64 // the offset that AppendAt asks for
	kafka  bool    // data is the field "kafka_batch"
	async  bool
	done   chan struct{}

	// Under the mutex of the writer.
	data     []byte // the field "records" of an AppendRequest
	maxMerge int    // bounds the appends in a batch that starts with this one; 0: no bound

	// Set before done is closed.
	offset uint64
	err    error
}

// isAlone reports whether p needs a batch of its own.
func (p *Pending) isAlone() bool { return p.expect != nil || p.kafka }

// Wait returns the result of the append, as [Log.Append] does. If ctx ends first, the append goes
// on, and the error has the reason UnknownOutcome. The caller may then wait again.
func (p *Pending) Wait(ctx context.Context) (offset uint64, err error) {
	if !p.await(ctx) {
		return 0, unknown(ctx.Err())
	}
	return p.offset, p.err
}

// Done is closed when the append has its result.
func (p *Pending) Done() <-chan struct{} { return p.done }

// await reports whether p has its result. A result wins over a context that has ended.
func (p *Pending) await(ctx context.Context) bool {
	select {
	case <-p.done:
		return true
	default:
	}
	select {
	case <-p.done:
		return true
	case <-ctx.Done():
		return false
	}
}

// encode refuses all records that could make the server end the stream, which other callers share.
func encode(records []*Record) (*Pending, error) {
	if len(records) == 0 {
		return nil, reason.New(reason.Invalid, "the append has no records")
	}
	items := len(records)
	for i, r := range records {
		if !wellFormed(r) {
			return nil, errMalformed(i)
		}
		items += len(r.Headers)
	}
	if items > entry.MaxItems {
		return nil, entry.TooManyItems(items)
	}
	data, err := proto.Marshal(&pb.AppendRequest{Records: records})
	if err != nil {
		return nil, reason.New(reason.Invalid, "encode the records: %w", err)
	}
	if size := len(data); size > entry.MaxPayload {
		return nil, tooManyBytes(size, entry.MaxPayload)
	}
	return &Pending{count: len(records), items: items, data: data, done: make(chan struct{})}, nil
}

func tooManyBytes(size, limit int) error {
	return reason.New(reason.TooLarge, "the append has %d bytes, and the limit is %d", size, limit).WithExpected(uint64(limit), uint64(size))
}

func errMalformed(i int) error {
	return reason.New(reason.Invalid, "record %d or a header of it is nil, or has unknown fields", i)
}

func wellFormed(r *Record) bool {
	for _, h := range r.GetHeaders() {
		if h == nil || len(h.ProtoReflect().GetUnknown()) > 0 {
			return false
		}
	}
	return r != nil && len(r.ProtoReflect().GetUnknown()) == 0
}
