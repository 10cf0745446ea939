package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"os"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/login"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// reader takes the requests of one connection, and gives each a turn.
type reader struct {
	*Config
	maxElements int // of a request
	in          input
	slot        slot // nil if the listener has no limit
	caller      *caller.Caller
	subjects    *subjects
}

// slot is a connection that counts against a limit. Claim reports whether a principal may use it.
type slot interface{ Claim(tenant string) bool }

// run takes requests until there is an error.
func (r *reader) run(ctx context.Context, q *queue) error {
	var lastAnswered chan struct{}
	for {
		// Waiting for bytes comes first, so that a long request ends when its client goes.
		if err := r.awaitRequest(ctx, q); err != nil {
			return err
		}
		if lastAnswered != nil {
			<-lastAnswered
		}
		if r.slot != nil && !r.caller.IsStranger() {
			claimed := r.slot.Claim(r.caller.Principal().Tenant())
			if !claimed {
				return budget.Overloaded("the server is at its limit of connections")
			}
		}
		t := &turn{memory: budget.Booking{Budget: r.Requests, Caller: r.caller.Account()}}
		err := survive(func() error { return r.receive(ctx, t) })
		lastAnswered = t.answered
		q.put(t) // also after an error, which the answer may explain
		if err != nil {
			return err
		}
	}
}

// awaitRequest gives a stranger Config.Stall, and any other client Config.Idle. A client that waits for an answer
// has no limit.
func (r *reader) awaitRequest(ctx context.Context, q *queue) error {
	for {
		busy := q.unanswered.Load() > 0
		patience := r.Stall
		if !busy && !r.caller.IsStranger() { // in this order: a busy writer may be changing the principal
			patience = r.Idle
		}
		err := r.in.await(ctx, patience)
		if !busy || !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
	}
}

// receive reads one request, and sets the answer of t if the request gets one. An error ends the connection.
func (r *reader) receive(ctx context.Context, t *turn) error {
	size, key, err := r.readLength(ctx)
	if err != nil {
		return err
	}
	if key == kmsg.Produce && !r.caller.IsStranger() { // this stops a client that ignores its throttle time
		if err := r.AppendRate.Take(ctx, t.memory.Caller, size, budget.Forever); err != nil {
			return err
		}
	}
	if key == kmsg.Produce && !r.subjects.login.AwaitsBareToken() { // the only request that does not outlive this call
		frame := r.in.lend(size)
		if frame != nil {
			return r.dispatch(ctx, t, key, frame)
		}
	}
	if size > smallRequest { // all at once, so that a request that has begun can also end
		if err := t.memory.Reserve(ctx, int64(size), budget.Half); err != nil {
			return err
		}
	}
	frame := new(wire.Buffer)
	if key == kmsg.Produce && size > smallRequest {
		frame = wire.NewBuffer(min(size, int(r.Requests.Limit/16)))
		defer frame.Recycle()
	}
	if err := r.readFrame(ctx, t, frame, size); err != nil {
		return err
	}
	if r.subjects.login.AwaitsBareToken() {
		t.runAlone(func() wire.Answer { return r.subjects.login.BareToken(frame.Bytes) })
		return nil
	}
	return r.dispatch(ctx, t, key, frame.Bytes)
}

// dispatch gives the request in a frame to its subject, or refuses it.
func (r *reader) dispatch(ctx context.Context, t *turn, key kmsg.Key, frame []byte) error {
	frameCost := t.memory.Size()
	version := int16(binary.BigEndian.Uint16(frame[atVersion:]))
	t.correlation = int32(binary.BigEndian.Uint32(frame[atCorrelation:]))
	a, known := apis[key]
	if !known || version < a.oldest || version > a.newest {
		return refuseVersion(t, r.caller, key, version)
	}
	r.Metrics.KafkaRequest(key.Name())
	if err := r.admit(t, key, version); err != nil {
		return err
	}
	r.subjects.logs.BeginRequest()
	request := key.Request()
	request.SetVersion(version)
	if err := r.decode(t, request, a.shape, frame); err != nil {
		return err
	}
	if req, ok := request.(*kmsg.ProduceRequest); ok {
		answer, hangUp := r.subjects.produce.Produce(ctx, req)
		t.answer = answer
		t.memory.Add(-frameCost)
		return hangUp
	}
	serve := a.serve
	t.runAlone(func() wire.Answer { return serve(ctx, r.subjects, request) })
	return nil
}

// admit checks that the client may send a request now.
func (r *reader) admit(t *turn, key kmsg.Key, version int16) error {
	if login.IsOpen(key) {
		return nil
	}
	if err := r.subjects.login.Admit(key); err != nil {
		if resp := wire.ErrorResponse(key, version, kerr.SaslAuthenticationFailed, err); resp != nil {
			t.refuse(resp)
		}
		return err
	}
	// Such a server knows no broker, so the client must try another address.
	if r.Engine.Clustered() && r.Engine.Self().Id == 0 {
		return reason.New(reason.NotLeader, "this server waits to be added to a cluster")
	}
	return engine.CheckFounded(r.Engine)
}
