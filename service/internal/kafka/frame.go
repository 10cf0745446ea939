package kafka

import (
	"context"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

// The limits of a request, in bytes.
const (
	maxRequest  = 4 << 20  // of any API but Produce
	maxStranger = 16 << 10 // before the client has proved a principal

	// smallRequest is the memory that a request gets even if the budget is used up. So heartbeats go on.
	smallRequest = 16 << 10
)

// A frame follows its length. The header of a request begins with the key of its API.
const (
	lengthSize = 4

	atVersion     = 2
	atCorrelation = 4
	atClientID    = 8
	minHeader     = 10 // with an empty client id
)

func produceLimit(requests *budget.Budget) int64 { return min(wire.MaxProduce, requests.Limit/2) }

// readLength reads the length of a request, and checks it against the limit of its API.
func (r *reader) readLength(ctx context.Context) (size int, key kmsg.Key, err error) {
	head, err := r.in.peek(ctx, lengthSize+atVersion)
	if err != nil {
		return 0, 0, err
	}
	length := int64(binary.BigEndian.Uint32(head))
	key = kmsg.Key(binary.BigEndian.Uint16(head[lengthSize:]))
	limit := int64(maxRequest)
	if r.caller.IsStranger() || r.subjects.login.AwaitsBareToken() {
		limit = maxStranger
	} else if key == kmsg.Produce {
		limit = produceLimit(r.Requests)
	}
	switch {
	case head[0] == 0x16 && head[1] == 3:
		err = reason.New(reason.Invalid,
			"the client speaks TLS, and this listener does not: set security.protocol=PLAINTEXT or SASL_PLAINTEXT")
	case head[0] >= 'A' && head[0] <= 'Z':
		err = reason.New(reason.Invalid,
			"the client has sent %q, which is not Kafka's protocol; HTTP and gRPC have another port", head)
	case length > limit:
		err = reason.New(reason.TooLarge, "a request has %d bytes, and the limit is %d", length, limit)
	case length < minHeader && !r.subjects.login.AwaitsBareToken():
		err = reason.New(reason.Invalid, "a request has %d bytes, want at least %d", length, minHeader)
	}
	r.in.buffered.Discard(lengthSize)
	return int(length), key, err
}

// readFrame reads size bytes. The frame grows as they arrive, so a length alone costs little memory.
func (r *reader) readFrame(ctx context.Context, t *turn, frame *wire.Buffer, size int) error {
	for len(frame.Bytes) < size {
		have := len(frame.Bytes)
		next := min(size, have+progressBytes)
		if next > cap(frame.Bytes) {
			frame.Bytes = append(make([]byte, 0, min(size, max(next, 4*have))), frame.Bytes...)
		}
		if !r.caller.IsStranger() { // a small frame is not booked yet, and a reused one may be larger than size
			t.memory.Add(max(int64(cap(frame.Bytes))-t.memory.Size(), 0))
		}
		frame.Bytes = frame.Bytes[:next]
		if err := r.in.read(ctx, frame.Bytes[have:]); err != nil {
			return err
		}
	}
	return nil
}

// decode decodes the frame into request, after it has checked the number of elements.
func (r *reader) decode(t *turn, request kmsg.Request, body shape, frame []byte) error {
	w := walker{rest: frame[atClientID:], version: request.GetVersion(), limit: r.maxElements}
	if r.caller.IsStranger() {
		w.limit = fewElements
	}
	id := w.take(w.textLength())         // never in the compact form
	if string(id) != r.caller.ClientID { // only a new id takes an allocation
		r.caller.ClientID = string(id)
	}
	w.flexible = request.IsFlexible()
	w.tags()
	encoded := w.rest
	body(&w)

	name := kmsg.NameForKey(request.Key())
	if w.elements > w.limit {
		return reason.New(reason.TooLarge, "a %s request has more than %d elements", name, w.limit)
	} else if w.cut {
		return reason.New(reason.Invalid, "a %s request of version %d ends within a field", name, w.version)
	}
	if err := r.book(t, w.elements*elementCost+w.textBytes); err != nil {
		return err
	}
	if err := request.ReadFrom(encoded); err != nil {
		return reason.New(reason.Invalid, "a %s request of version %d is malformed: %w", name, w.version, err)
	}
	return nil
}

// book counts size bytes against the budget. It skips clients without a principal, so that they
// cannot use up the budget. Their requests are small.
func (r *reader) book(t *turn, size int) error {
	if r.caller.IsStranger() {
		return nil
	} else if t.memory.Size()+int64(size) > smallRequest {
		return t.memory.Grow(int64(size), budget.NearlyAll)
	}
	t.memory.Add(int64(size))
	return nil
}
