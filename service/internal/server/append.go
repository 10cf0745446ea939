package server

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	rpc "github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// streamWindow is the number of appends of one stream that may wait for their answers. Beyond it,
// the server reads no more of the stream.
const streamWindow = 256

// api has the methods of both services. Each protocol calls them with a context that has the call.
type api struct{ *Server }

// authorize checks the name of a log, and the caller's right to it. It comes before any look at the
// engine, so that a caller without the right does not learn whether the log exists.
func (a api) authorize(c *call, action auth.Action, name string) (string, error) {
	name = cmp.Or(name, DefaultLog)
	if had := c.right.Load(); had == nil || had.log != name {
		if err := engine.CheckName(name); err != nil {
			return "", err
		}
	}
	return name, c.allow(action, name)
}

func (a api) partition(c *call, action auth.Action, name string, n uint32) (log *engine.Log, p engine.Partition, err error) {
	if name, err = a.authorize(c, action, name); err != nil {
		return nil, nil, err
	}
	return a.find(c, name, n)
}

// find returns a partition. A member may lag, so it asks the leader before it reports NoSuchLog.
func (a api) find(c *call, name string, n uint32) (log *engine.Log, p engine.Partition, err error) {
	for asked := false; ; asked = true {
		if log, err = a.config.Engine.Log(name); err == nil {
			p, err = log.Partition(n)
		}
		if asked || reason.Of(err) != reason.NoSuchLog {
			return log, p, err
		} else if err := engine.CheckFounded(a.config.Engine); err != nil {
			return nil, nil, err
		} else if err := a.config.Engine.Barrier(c.ctx); err != nil {
			return nil, nil, c.explain(err)
		}
	}
}

// ordered is an append that has its place, or was refused.
type ordered struct {
	ticket engine.Ticket
	err    error
	count  uint32
	size   int
	ack    pb.Ack
	began  time.Time
	log    *engine.Log

	warning    string      // for the client, or empty
	repetition *repetition // nil for a new batch
}

// order gives an append its place.
func (a api) order(c *call, req *pb.AppendRequest) ordered {
	defer c.consumed()
	if err := a.pace(c); err != nil {
		return ordered{err: err}
	}
	o := ordered{ack: req.Ack, began: time.Now()}
	log, p, batch, err := a.prepare(c, req)
	if err == nil && a.config.Engine.Clustered() {
		err = a.lead(c, p, req)
	}
	if err != nil {
		return ordered{err: err}
	}
	conditions := engine.Conditions{Expect: req.ExpectNextOffset}
	if ref := req.Producer; ref != nil {
		conditions.Producer = entry.Producer{ID: c.principal.ScopeProducer(ref.Id), Epoch: ref.Epoch, Sequence: ref.Sequence}
		conditions.Owner = c.principal.Owner()
	}
	o.log = log
	o.count, o.size = batch.Count, len(batch.Payload)
	o.warning = a.warnOfSeconds(c, cmp.Or(req.Log, DefaultLog), req.Records)
	o.ticket, o.err = p.Append(batch, conditions)
	if o.err == nil && o.ticket.Result().Duplicate {
		o.repetition = newRepetition(c, log, p, conditions.Producer.Sequence, batch, o.ticket.Result())
		o.ack = pb.Ack_ACK_QUORUM // only a durable original can be read
	}
	return o
}

// pace holds an append back while its caller is beyond its limit in bytes a second. A stream waits
// as long as it takes, so that no later append overtakes a refused one.
func (a api) pace(c *call) error {
	patience := a.answers.Patience
	if c.longRunning.Load() {
		patience = budget.Forever
	}
	return a.appendRate.Take(c.ctx, c.in.Caller, int(c.received), patience)
}

func (a api) prepare(c *call, req *pb.AppendRequest) (log *engine.Log, p engine.Partition, b entry.Batch, err error) {
	name, err := a.authorize(c, auth.Append, req.Log)
	switch {
	case err != nil:
		return nil, nil, b, err
	case pb.Ack_name[int32(req.Ack)] == "":
		return nil, nil, b, reason.New(reason.Invalid, "unknown ack %d", req.Ack)
	case req.Producer != nil && req.Producer.Id == 0:
		return nil, nil, b, reason.New(reason.Invalid, "the id of the producer is 0, want any other number")
	}
	log, p, err = a.find(c, name, req.Partition)
	if reason.Of(err) == reason.NoSuchLog && a.config.AutoCreate && req.Partition == 0 && len(req.Records)+len(req.KafkaBatch) > 0 {
		if _, err = a.create(c, name, nil); err == nil || reason.Of(err) == reason.LogExists {
			log, p, err = a.find(c, name, req.Partition)
		}
	}
	if err == nil && len(req.KafkaBatch) > 0 {
		b, err = c.admitKafka(log, req)
	} else if err == nil {
		b, err = c.pack(log, req.Records)
		err = cmp.Or(err, checkReadable(req.Records, b))
	}
	return log, p, b, err
}

// pack borrows the memory for the compression of the log, if it has one.
func (c *call) pack(log *engine.Log, records []*pb.Record) (b entry.Batch, err error) {
	if compression, _ := entry.ParseCompression(log.Config.Compression); compression == entry.None {
		return log.Pack(records)
	}
	size := 0
	for _, r := range records {
		size += entry.RecordSize(r)
	}
	if c.in.Borrow(c.ctx, size+entry.CompressionCost(size), func() { b, err = log.Pack(records) }) != nil {
		return b, context.Cause(c.ctx)
	}
	return b, err
}

// ready reports whether answer would return at once.
func (o ordered) ready() bool { return o.err != nil || o.ack == pb.Ack_ACK_NONE || o.ticket.Done() }

// mayBeStored waits for the outcome, and reports false if the append is certainly not in the log.
func (o ordered) mayBeStored(ctx context.Context) bool {
	if o.err == nil {
		o.err = o.ticket.Wait(ctx)
	}
	return o.err == nil || reason.Of(o.err) == reason.UnknownOutcome
}

// answer waits until the append is as durable as its caller wants.
func (a api) answer(ctx context.Context, o ordered) (*pb.AppendResponse, error) {
	if o.err == nil && o.ack != pb.Ack_ACK_NONE {
		o.err = o.ticket.Wait(ctx)
	}
	if o.err == nil && o.repetition != nil {
		o.err = o.repetition.check()
	}
	if o.err != nil {
		return nil, o.err
	}
	r := o.ticket.Result()
	a.metrics.Appended(o.count, o.size, r, o.began)
	return &pb.AppendResponse{BaseOffset: r.Base, Count: o.count, Duplicate: r.Duplicate, AppendTimeMs: r.Time}, nil
}

func (a api) Append(ctx context.Context, req *pb.AppendRequest) (*pb.AppendResponse, error) {
	c := callOf(ctx)
	o := a.order(c, req)
	c.warn(o.warning)
	return a.answer(ctx, o)
}

// AppendStream orders appends on one goroutine, and answers them on another. So the appends of one
// stream share syncs.
func (a api) AppendStream(ctx context.Context, stream rpc.LogServiceAppendStreamServerStream) error {
	c := callOf(ctx)
	if err := a.config.Guard.AllowSome(c.principal, auth.Append); err != nil {
		return err
	}
	c.right.Store(&right{action: auth.Append}) // a revocation must also end a stream without an append
	c.markLongRunning()
	queue := make(chan ordered, streamWindow)
	var received error
	go func() {
		defer close(queue)
		received = a.receiveAppends(c, stream, queue)
	}()

	err := a.sendAnswers(ctx, stream, queue)
	if err != nil {
		c.end(err)
	}
	for o := range queue { // the stream must not be read after the handler has returned
		// These two reasons promise that no append without an answer is in the log.
		if r := reason.Of(err); (r == reason.NotLeader || r == reason.Stopping) && o.mayBeStored(ctx) {
			err = reason.New(reason.UnknownOutcome, "an append has failed, and a later one may be in the log: %v", err)
		}
	}
	return cmp.Or(err, received)
}

func (a api) receiveAppends(c *call, stream rpc.LogServiceAppendStreamServerStream, queue chan<- ordered) error {
	var first *pb.AppendRequest
	for {
		req, err := stream.Receive()
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if first == nil {
			first = &pb.AppendRequest{Log: cmp.Or(req.Log, DefaultLog), Partition: req.Partition, Ack: req.Ack}
		}
		req.Log, req.Partition, req.Ack = cmp.Or(req.Log, first.Log), cmp.Or(req.Partition, first.Partition), cmp.Or(req.Ack, first.Ack)
		if req.Log != first.Log || req.Partition != first.Partition {
			queue <- ordered{err: reason.New(reason.Invalid, "the stream belongs to log %.249s, partition %d: open another one", first.Log, first.Partition)}
			continue
		}
		o := a.order(c, req)
		if queue <- o; endsStream(o.err) {
			return nil
		}
	}
}

func endsStream(err error) bool {
	switch reason.Of(err) {
	case reason.UnknownOutcome, reason.NotLeader, reason.Denied, reason.Stopping:
		return true
	case reason.None:
		return err != nil
	}
	return false
}

// sendAnswers sends the answers in order. One message has all that are ready.
func (a api) sendAnswers(ctx context.Context, stream rpc.LogServiceAppendStreamServerStream, queue <-chan ordered) error {
	var message pb.AppendStreamResponse
	flush := func() error {
		if len(message.Answers) == 0 {
			return nil
		}
		err := stream.Send(&message)
		message.Answers = message.Answers[:0]
		return err
	}
	for o := range queue {
		if !o.ready() {
			if err := flush(); err != nil {
				return err
			}
		}
		answer := new(pb.AppendStreamResponse_Answer)
		if appended, err := a.answer(ctx, o); err == nil {
			answer.Result = &pb.AppendStreamResponse_Answer_Appended{Appended: appended}
			message.Partitions = severalPartitions(o.log)
		} else if endsStream(err) {
			return cmp.Or(flush(), err)
		} else {
			a.metrics.Rejected(err)
			answer.Result = &pb.AppendStreamResponse_Answer_Error{Error: reason.InfoOf(err)}
		}
		if message.Answers = append(message.Answers, answer); len(queue) == 0 || len(message.Answers) == streamWindow {
			if err := flush(); err != nil {
				return err
			}
		}
	}
	return flush()
}

func (a api) InitProducer(ctx context.Context, req *pb.InitProducerRequest) (*pb.InitProducerResponse, error) {
	c, name := callOf(ctx), req.Name
	if err := a.config.Guard.AllowSome(c.principal, auth.Append); err != nil {
		return nil, err
	}
	if len(name) > 249 {
		return nil, reason.New(reason.Invalid, "the name of the producer has %d bytes, and the limit is 249", len(name))
	} else if name != "" {
		name = string(c.principal) + "\n" + name
	}
	p, err := a.config.Engine.InitProducer(name)
	if err != nil {
		return nil, err
	}
	return &pb.InitProducerResponse{Id: c.principal.ScopeProducer(p.ID), Epoch: p.Epoch}, nil
}
