package client

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/internal/gather"
	"github.com/tidemark/tidemark/service/reason"
)

// pendingBytes is about the memory of a Pending and its channel. It counts against the buffer.
const pendingBytes = 256

// gatherMost is the longest wait of a batch for the callers that have just got their answers. It is
// also at most a quarter of the time that their batch took.
const gatherMost = 2 * time.Millisecond

type appendStream = commitlogv1connect.LogServiceAppendStreamClientStream

// writer connects the outbox of one partition to the server. One goroutine opens streams and sends.
// For each stream, a second one receives.
type writer struct {
	client *Client
	partition
	buffer *semaphore.Weighted // bytes of unfinished appends
	wake   chan struct{}       // the outbox may have something to send
	alarm  *time.Timer         // ends a wait of gather
	sole   atomic.Bool         // the log is known to have one partition

	mu struct {
		sync.Mutex
		outbox
		backoff   backoff
		gather    gather.Wait
		answered  bool     // the current stream has had an answer
		ending    bool     // an answer has ended the stream, so no batch may go out on it
		lastAsync *Pending // async appends finish in order, so Flush waits only for this one
		asyncErr  error    // the first since the last Flush
	}
}

// writer returns the writer of p, and starts it if there is none.
func (c *Client) writer(p partition) *writer {
	c.mu.Lock()
	defer c.mu.Unlock()
	if w := c.mu.writers[p]; w != nil {
		return w
	}
	w := c.newWriter(p)
	if c.ctx.Err() != nil {
		w.mu.final = ErrClosed
		return w
	}
	c.mu.writers[p] = w
	c.running.Go(w.run)
	return w
}

func (c *Client) newWriter(p partition) *writer {
	w := &writer{client: c, partition: p, wake: make(chan struct{}, 1)}
	w.alarm = time.AfterFunc(time.Hour, w.signal)
	w.alarm.Stop()
	w.buffer = semaphore.NewWeighted(int64(c.options.BufferBytes))
	w.mu.outbox = outbox{options: &c.options, finish: w.finish}
	if !c.options.NoIdempotence && !w.mu.named() {
		w.mu.producer = randomProducer()
	}
	return w
}

func (w *writer) cost(p *Pending) int64 {
	return int64(min(len(p.data)+pendingBytes, w.client.options.BufferBytes))
}

func (w *writer) signal() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// add waits for room in the buffer, and queues p.
func (w *writer) add(ctx context.Context, p *Pending) error {
	if err := w.buffer.Acquire(ctx, w.cost(p)); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.final != nil {
		w.buffer.Release(w.cost(p))
		return w.mu.final
	}
	w.mu.queue = append(w.mu.queue, p)
	if p.async {
		w.mu.lastAsync = p
	}
	if w.mu.hasRoom() {
		w.signal()
	}
	return nil
}

// finish sets the result of p. The caller holds w.mu.
func (w *writer) finish(p *Pending, offset uint64, err error) {
	if p.async && w.mu.asyncErr == nil {
		w.mu.asyncErr = err
	}
	w.buffer.Release(w.cost(p))
	p.data, p.offset, p.err = nil, offset, err
	close(p.done)
}

func (w *writer) withdraw(p *Pending, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.withdraw(p, err)
}

func (w *writer) flush(ctx context.Context) error {
	w.mu.Lock()
	last := w.mu.lastAsync
	w.mu.Unlock()
	if last != nil && !last.await(ctx) {
		return unknown(ctx.Err())
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	err := w.mu.asyncErr
	w.mu.asyncErr = nil
	return err
}

// run opens a stream whenever there is work, until the Client is closed.
func (w *writer) run() {
	ctx := w.client.ctx
	for ctx.Err() == nil {
		w.mu.Lock()
		idle := w.mu.idle()
		if idle {
			w.mu.backoff = backoff{}
		}
		w.mu.Unlock()
		if idle {
			w.sleep(ctx)
		} else if w.identify(ctx) {
			s := w.client.routes.pick(w.partition)
			pause(ctx, w.resume(s, w.stream(ctx, s)))
		}
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	n := len(w.mu.queue)
	for _, b := range w.mu.flight {
		n += len(b.appends)
	}
	w.client.abandoned.Add(int64(n))
	w.mu.final = ErrClosed
	w.mu.giveUp(ErrClosed)
}

func (w *writer) sleep(ctx context.Context) {
	select {
	case <-w.wake:
	case <-ctx.Done():
	}
}

// identify gets the id and the epoch of a named producer, once. It reports whether w has them.
func (w *writer) identify(ctx context.Context) bool {
	if w.client.options.Producer == "" {
		return true
	}
	named, err := w.client.namedProducer(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil && w.mu.producer.ID == 0 {
		w.mu.producer = entry.Producer{ID: named.Id, Epoch: named.Epoch}
	} else if err != nil && ctx.Err() == nil {
		w.mu.giveUp(err)
	}
	return err == nil
}

// resume decides how to go on after err has ended a stream, and returns the pause before the next.
func (w *writer) resume(s *server, err error) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == ErrClosed {
		return 0
	}
	if w.refusedRest(err) {
		w.mu.turnedAway()
	}
	w.mu.broken(err)
	w.mu.answered, w.mu.ending = false, false
	if err == errRestart {
		w.mu.backoff = backoff{}
		return 0
	}
	delay, ok := w.mu.backoff.next(w.partition, s, err)
	if !ok {
		w.mu.giveUp(err)
		w.mu.backoff = backoff{}
	}
	return delay
}

// refusedRest reports whether the server has ended the stream with err, and has stored none of the
// batches without an answer. The caller holds w.mu.
func (w *writer) refusedRest(err error) bool {
	switch reason.Of(err) {
	case reason.Denied, reason.Unauthenticated:
		return !w.mu.answered
	case reason.Overloaded:
		return !w.mu.answered && !w.mu.ending
	case reason.NotLeader, reason.Stopping:
		return !w.mu.ending
	}
	return false
}

func (w *writer) waiting() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.mu.idle()
}

// stream runs one stream, releases s, and returns the error that has ended the stream.
func (w *writer) stream(ctx context.Context, s *server) error {
	defer w.client.routes.release(s)
	defer s.watch(probeAfter, w.waiting)()
	live, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := s.AppendStream(live)
	if err != nil {
		return s.explain(ctx, err)
	}
	defer stream.Close()
	stream.SendHeaders() // Receive returns the error, if there is one.
	// HTTP/2 notices a cancel only between two reads of the request.
	context.AfterFunc(live, func() { stream.CloseSend() })

	received := make(chan error)
	go func() {
		err := w.receive(ctx, s, stream)
		cancel()
		received <- err
	}()
	sendErr := w.send(live, stream)
	err = <-received
	if sendErr != nil {
		w.mu.Lock()
		w.mu.unsend()
		w.mu.Unlock()
	}
	return err
}

// send sends batches until ctx ends. After an error, the last batch has not left in full.
func (w *writer) send(ctx context.Context, stream appendStream) error {
	request := &pb.AppendRequest{Log: w.name, Partition: w.index, Ack: w.client.options.Ack}
	if !w.client.options.NoIdempotence {
		request.Producer = new(pb.ProducerRef)
	}
	for ctx.Err() == nil {
		if !w.fill(request) {
			w.sleep(ctx)
		} else if err := stream.Send(request); err != nil {
			return err
		}
	}
	return nil
}

// fill puts the next batch into request, and reports whether there is one.
func (w *writer) fill(request *pb.AppendRequest) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if w.mu.ending || w.gathers(now) {
		return false
	}
	b := w.mu.next()
	if b == nil {
		return false
	}
	b.sentAt = now
	if w.mu.doubt {
		w.client.resent.Add(1)
	}
	// The records are encoded already. Protobuf copies unknown fields to the wire as they are.
	records := request.ProtoReflect().GetUnknown()[:0]
	for _, p := range b.appends {
		records = append(records, p.data...)
	}
	request.ProtoReflect().SetUnknown(records)
	request.ExpectNextOffset = b.appends[0].expect
	if p := request.Producer; p != nil {
		p.Id, p.Epoch, p.Sequence = b.producer.ID, b.producer.Epoch, b.producer.Sequence
	}
	return true
}

// gathers reports whether the queued appends wait for others. If so, the writer wakes when the wait
// ends. The caller holds w.mu.
func (w *writer) gathers(now time.Time) bool {
	if len(w.mu.queue) == 0 {
		return false
	}
	left := w.mu.gather.Left(len(w.mu.queue), now)
	if left > 0 {
		w.alarm.Reset(left)
	}
	return left > 0
}

// expectCallers notes that the callers of Append in b may append again now. Without a wait for
// them, the first few would fill the window with tiny batches. The caller holds w.mu.
func (w *writer) expectCallers(b *batch) {
	callers, now := 0, time.Now()
	for _, p := range b.appends {
		if !p.async {
			callers++
		}
	}
	if took := now.Sub(b.sentAt); callers > 0 && took >= gather.MinRound {
		w.mu.gather.Expect(callers, len(w.mu.queue), now.Add(min(took/4, gatherMost)))
	}
}

// receive applies answers until the stream ends, or must end.
func (w *writer) receive(ctx context.Context, s *server, stream appendStream) error {
	for {
		response, err := stream.Receive()
		if errors.Is(err, errProxyLimit) {
			return w.hitProxyLimit()
		} else if err != nil {
			return s.explain(ctx, err)
		}
		if response.Partitions != nil {
			w.sole.Store(false)
		}
		if err := w.apply(response.Answers); err != nil {
			return err
		}
	}
}

// hitProxyLimit ends a stream that a proxy has refused as too large. A lone batch has not reached
// the server in full. Of several batches, the first may have, so the writer sends them again.
func (w *writer) hitProxyLimit() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.ending = true; w.mu.sent != 1 {
		return reason.New(reason.Overloaded, "%s", errProxyLimit.Info.Message)
	}
	return cmp.Or(w.mu.refused(errProxyLimit), errRestart)
}

func (w *writer) apply(answers []*pb.AppendStreamResponse_Answer) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.answered = true
	for _, a := range answers {
		if stored := a.GetAppended(); stored != nil {
			w.client.batches.Add(1)
			if stored.Duplicate {
				w.client.duplicates.Add(1)
			}
			if w.mu.sent > 0 {
				w.expectCallers(w.mu.flight[0])
			}
		}
		if err := w.mu.answer(a); err != nil {
			w.mu.ending = true
			return err
		}
		w.mu.backoff = backoff{}
	}
	if len(w.mu.queue) > 0 {
		w.signal()
	}
	return nil
}
