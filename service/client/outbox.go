package client

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/entry"
	"github.com/tidemark/tidemark/service/reason"
)

// window is the number of batches that the server remembers of a producer.
const window = 5

// outbox decides what to send to one partition, and what each answer means. It does no I/O.
//
// A copy of a batch on a broken stream may reach the server at any later time. Three rules make
// that harmless:
//
//  1. No copy of an append in the queue can be stored. So it can be withdrawn, merged or failed.
//  2. A batch in doubt keeps its number and its records. It succeeds, or its outcome is unknown.
//  3. A number is used for other records only after the server has refused all its copies.
type outbox struct {
	options *Options
	finish  func(p *Pending, offset uint64, err error)

	queue  []*Pending // in no batch, oldest first
	flight []*batch   // without an answer, oldest first
	sent   int        // flight[:sent] is on the current stream
	doubt  bool       // all of flight was on an earlier stream too
	void   int        // answers still due for the batches after a refused one

	producer entry.Producer // of the next batch; zero without idempotence
	final    error          // if set, all further appends fail with it
}

// batch is one request: one or more appends under one number.
type batch struct {
	appends  []*Pending
	count    int // of records
	producer entry.Producer
	sentAt   time.Time // set by the writer
}

func randomProducer() entry.Producer { return entry.Producer{ID: 1 + rand.Uint64N(1<<63-1)} }

func (o *outbox) idle() bool  { return len(o.queue) == 0 && len(o.flight) == 0 }
func (o *outbox) named() bool { return o.options.Producer != "" }

// next returns the batch to send now, or nil.
func (o *outbox) next() *batch {
	if o.sent == len(o.flight) {
		if len(o.queue) == 0 || !o.hasRoom() {
			return nil
		}
		o.flight, o.doubt = append(o.flight, o.merge()), false
	}
	o.sent++
	return o.flight[o.sent-1]
}

func (o *outbox) hasRoom() bool {
	if len(o.flight) == 0 {
		return o.void == 0
	}
	// Only its sequence keeps a batch from overtaking a refused one. Sequence 0 cannot do that,
	// because a server that has forgotten the producer accepts it.
	return len(o.flight) < window && !o.doubt && o.producer.Sequence != 0
}

// merge makes a batch of the oldest appends in the queue.
func (o *outbox) merge() *batch {
	first := o.queue[0]
	n, size, items, count := 1, len(first.data), first.items, first.count
	for ; n < len(o.queue) && n != first.maxMerge && !first.isAlone(); n++ {
		p := o.queue[n]
		size, items = size+len(p.data), items+p.items
		if p.isAlone() || size > o.options.BatchBytes || items > entry.MaxItems {
			break
		}
		count += p.count
	}
	b := &batch{appends: slices.Clone(o.queue[:n]), count: count, producer: o.producer}
	clear(o.queue[:n])
	o.queue = o.queue[n:]
	if !o.options.NoIdempotence {
		o.producer.Sequence = (o.producer.Sequence + uint32(count)) & entry.MaxSequence
	}
	return b
}

// answer applies the answer to the oldest batch on the stream. After an error, the caller must end
// the stream and call broken.
func (o *outbox) answer(a *pb.AppendStreamResponse_Answer) error {
	stored, info := a.GetAppended(), a.GetError()
	switch {
	case o.void > 0 && info != nil && info.Reason != reason.UnknownOutcome:
		o.void--
		return nil
	case o.void > 0:
		o.final = unknown(errors.New("the server has not refused a batch that was out of sequence"))
		return o.final
	case o.sent == 0:
		return reason.New(reason.Failed, "the server has answered an append that was not sent")
	case info.GetReason() != reason.None:
		return o.refused(&reason.Error{Info: info})
	}
	b := o.flight[0]
	if int(stored.GetCount()) != b.count || stored.Duplicate && !o.doubt {
		return reason.New(reason.Failed, "the answer {%v} is not for the batch of %d records", a, b.count)
	}
	o.flight, o.sent = slices.Delete(o.flight, 0, 1), o.sent-1
	offset := stored.BaseOffset
	for _, p := range b.appends {
		o.finish(p, offset, nil)
		offset += uint64(p.count)
	}
	return nil
}

// refused handles an error as the answer to the oldest batch.
func (o *outbox) refused(err *reason.Error) error {
	b, why := o.flight[0], err.Info.Reason
	switch {
	case why == reason.Fenced:
		o.final = err
		if !o.doubt {
			o.requeue(0)
		}
		return err
	case why == reason.UnknownOutcome, temporary(err) && (o.doubt || o.named() && o.sent > 1):
		return err // The flight keeps its numbers.
	case o.doubt:
		o.abandon(err) // Rule 2: the answer says nothing about the first copy.
		return errRestart
	}

	// The only copy of b has not used up its sequence. So the server refuses the later batches too.
	o.void = o.sent - 1
	o.requeue(0)
	if why == reason.SequenceGap {
		o.producer.Sequence = uint32(err.Info.Expected) & entry.MaxSequence
	}
	o.raiseEpoch()
	switch {
	case temporary(err):
		return err
	case why == reason.SequenceGap && b.producer.Sequence != o.producer.Sequence:
		// The server has forgotten the producer, or has lost appends that were not durable.
	case len(b.appends) > 1 && (why == reason.TooLarge || why == reason.Invalid):
		for _, p := range b.appends { // Halve the batch until the bad append is alone.
			p.maxMerge = len(b.appends) / 2
		}
	default:
		o.fail(len(b.appends), err)
	}
	return nil
}

// errRestart ends a stream whose further answers are of no use. The queue goes on at once.
var errRestart = errors.New("start a new stream")

// unsend takes back the last call of next: the batch has not left the client in full.
func (o *outbox) unsend() {
	if o.void > 0 {
		o.void--
	} else if o.sent > 0 && !o.doubt {
		o.requeue(o.sent - 1)
	}
}

// turnedAway takes back the batches in flight after the server has ended a stream. The server has
// certainly stored none of the batches that it has not answered.
func (o *outbox) turnedAway() {
	o.void = 0
	if len(o.flight) > 0 && !o.doubt {
		o.requeue(0)
	}
}

// broken prepares for a new stream, after err has ended the current one.
func (o *outbox) broken(err error) {
	if o.void > 0 {
		o.retire(err) // Rule 3: copies of the void batches may still arrive.
	}
	o.sent, o.void, o.doubt = 0, 0, true
	if o.final != nil {
		o.giveUp(o.final)
	} else if o.options.NoIdempotence {
		o.abandon(err)
	}
}

// giveUp fails all appends.
func (o *outbox) giveUp(err error) {
	o.abandon(err)
	if reason.Of(err) == reason.UnknownOutcome && err != o.final {
		err = reason.New(reason.Failed, "the append was not sent, after an earlier one failed: %v", err)
	}
	o.fail(len(o.queue), err)
}

// abandon fails the flight, which the server may have stored or may still store.
func (o *outbox) abandon(cause error) {
	if len(o.flight) == 0 {
		return
	}
	err := unknown(cause)
	for _, b := range o.flight {
		for _, p := range b.appends {
			o.finish(p, 0, err)
		}
	}
	o.flight, o.sent = nil, 0
	o.retire(cause)
}

// retire makes sure that the numbers of this epoch are not used again.
func (o *outbox) retire(cause error) {
	if o.named() && o.final == nil {
		o.final = reason.New(reason.Fenced, "producer %q has lost track of its batches and needs a new client: %v",
			o.options.Producer, cause)
	}
	o.raiseEpoch()
}

// raiseEpoch gives a producer without a name fresh numbers. Once the server has stored one of them,
// it refuses all copies with older ones.
func (o *outbox) raiseEpoch() {
	if o.named() || o.options.NoIdempotence {
		return
	}
	o.producer.Sequence = 0
	if o.producer.Epoch++; o.producer.Epoch == 0 {
		o.producer = randomProducer()
	}
}

// requeue moves flight[from:] back to the queue, and takes back its numbers.
func (o *outbox) requeue(from int) {
	var appends []*Pending
	for _, b := range o.flight[from:] {
		appends = append(appends, b.appends...)
	}
	o.producer = o.flight[from].producer
	o.queue = append(appends, o.queue...)
	o.flight, o.sent = slices.Delete(o.flight, from, len(o.flight)), from
}

// fail fails the n oldest appends in the queue.
func (o *outbox) fail(n int, err error) {
	for _, p := range o.queue[:n] {
		o.finish(p, 0, err)
	}
	clear(o.queue[:n])
	o.queue = o.queue[n:]
}

// withdraw fails p, unless it is in a batch or has its result.
func (o *outbox) withdraw(p *Pending, err error) {
	if i := slices.Index(o.queue, p); i >= 0 {
		o.queue = slices.Delete(o.queue, i, i+1)
		o.finish(p, 0, err)
	}
}
