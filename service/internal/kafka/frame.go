package kafka

import (
	"encoding/binary"
	"errors"
	"io"
	"os"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/reason"
)

// The limits of a request, in bytes.
const (
	maxProduce  = 100 << 20 // Kafka's socket.request.max.bytes; franz-go and sarama rely on it
	maxRequest  = 4 << 20   // of any other API
	maxStranger = 16 << 10  // before the client has proved a principal

	// smallRequest is the memory that a request gets even if the budget is used up. So heartbeats go on.
	smallRequest = 16 << 10

	minHeader = 10 // API, version, correlation id, and the length of the client id
)

// receive reads one request, and sets the answer of t if the request gets one.
func (c *conn) receive(t *turn) error {
	size, key, err := c.readLength()
	if err != nil {
		return err
	}
	if key == kmsg.Produce && c.principal != "" { // this stops a client that ignores its throttle time
		if err := c.AppendRate.Take(c.ctx, t.memory.Caller, size, budget.Forever); err != nil {
			return err
		}
	}
	if size > smallRequest { // all at once, so that a request that has begun can also end
		if err := t.memory.Reserve(c.ctx, int64(size), budget.Half); err != nil {
			return err
		}
	}
	frame := new(buffer)
	if key == kmsg.Produce && size > smallRequest { // the only request that does not outlive this call
		frame = newBuffer(min(size, int(c.Requests.Limit/16)))
		defer frame.recycle()
	}
	if err := c.readFrame(t, frame, size); err != nil {
		return err
	}
	if c.login == awaitsBareToken {
		c.alone(t, func() kmsg.Response { return c.bareToken(t, frame.bytes) })
		return nil
	}

	version := int16(binary.BigEndian.Uint16(frame.bytes[2:]))
	t.correlation = int32(binary.BigEndian.Uint32(frame.bytes[4:]))
	a, known := apis[key]
	if !known || version < a.oldest || version > a.newest {
		return c.refuseVersion(t, key, version)
	}
	c.Metrics.KafkaRequest(key.Name())
	if err := c.admit(t, key, version); err != nil {
		return err
	}
	c.waits = waits{}
	request := key.Request()
	request.SetVersion(version)
	if err := c.decode(t, request, a.shape, frame.bytes); err != nil {
		return err
	}
	if produce, ok := request.(*kmsg.ProduceRequest); ok {
		t.answer = c.produce(produce)
		t.memory.Add(-int64(cap(frame.bytes)))
	} else {
		c.alone(t, func() kmsg.Response { return a.serve(c, c.ctx, request) })
	}
	return nil
}

// alone makes the reader wait until t is answered.
func (c *conn) alone(t *turn, answer func() kmsg.Response) {
	t.answer, t.done = answer, make(chan struct{})
}

// readLength reads the length of a request, and checks it against the limit of its API.
func (c *conn) readLength() (size int, key kmsg.Key, err error) {
	if err := c.allowReading(c.Stall); err != nil {
		return 0, 0, err
	}
	head, err := c.in.Peek(6)
	if err != nil {
		return 0, 0, c.stalled(err)
	}
	length, key := int64(binary.BigEndian.Uint32(head)), kmsg.Key(binary.BigEndian.Uint16(head[4:]))
	limit := int64(maxRequest)
	if c.principal == "" || c.login == awaitsBareToken {
		limit = maxStranger
	} else if key == kmsg.Produce {
		limit = min(maxProduce, c.Requests.Limit/2)
	}
	switch {
	case head[0] == 0x16 && head[1] == 3:
		err = reason.New(reason.Invalid, "the client speaks TLS, and this listener does not: set security.protocol=PLAINTEXT or SASL_PLAINTEXT")
	case head[0] >= 'A' && head[0] <= 'Z':
		err = reason.New(reason.Invalid, "the client has sent %q, which is not Kafka's protocol; HTTP and gRPC have another port", head)
	case length > limit:
		err = reason.New(reason.TooLarge, "a request has %d bytes, and the limit is %d", length, limit)
	case length < minHeader && c.login != awaitsBareToken:
		err = reason.New(reason.Invalid, "a request has %d bytes, want at least %d", length, minHeader)
	}
	c.in.Discard(4)
	return int(length), key, err
}

// readFrame reads size bytes. The frame grows as they arrive, so a length alone costs little memory.
func (c *conn) readFrame(t *turn, frame *buffer, size int) error {
	for len(frame.bytes) < size {
		have := len(frame.bytes)
		next := min(size, have+progressBytes)
		if next > cap(frame.bytes) {
			frame.bytes = append(make([]byte, 0, min(size, max(next, 4*have))), frame.bytes...)
		}
		if c.principal != "" { // a small frame is not booked yet, and a reused one may be larger than size
			t.memory.Add(max(int64(cap(frame.bytes))-t.memory.Size(), 0))
		}
		frame.bytes = frame.bytes[:next]
		if err := c.allowReading(c.Stall); err != nil {
			return err
		}
		if _, err := io.ReadFull(c.in, frame.bytes[have:]); err != nil {
			return c.stalled(err)
		}
	}
	return nil
}

// book counts size bytes against the budget. It skips clients without a principal, so that they
// cannot use up the budget. Their requests are small.
func (c *conn) book(t *turn, size int) error {
	if c.principal == "" {
		return nil
	} else if t.memory.Size()+int64(size) > smallRequest {
		return t.memory.Grow(int64(size), budget.NearlyAll)
	}
	t.memory.Add(int64(size))
	return nil
}

func (c *conn) stalled(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return reason.New(reason.Stalled, "the rest of the request has not come within %v", c.Stall)
	}
	return err
}

// decode decodes the frame into request, after it has checked the number of elements.
func (c *conn) decode(t *turn, request kmsg.Request, body shape, frame []byte) error {
	w := walker{rest: frame[8:], version: request.GetVersion(), limit: c.maxElements}
	if c.principal == "" {
		w.limit = fewElements
	}
	if id := w.take(w.textLength()); string(id) != c.clientID { // never in the compact form
		c.clientID = string(id)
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
	if err := c.book(t, w.elements*elementCost+w.textBytes); err != nil {
		return err
	}
	if err := request.ReadFrom(encoded); err != nil {
		return reason.New(reason.Invalid, "a %s request of version %d is malformed: %w", name, w.version, err)
	}
	return nil
}
