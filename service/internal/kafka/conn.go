package kafka

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tidemark/tidemark/service/auth"
	"github.com/tidemark/tidemark/service/internal/budget"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	window        = 64       // requests that may wait for their answers; beyond it the reader pauses
	progressBytes = 64 << 10 // a client must send or read this many bytes within Config.Stall
	smallAnswer   = 16 << 10 // bytes of an answer that leaves even if the budget is used up
	moment        = 10 * time.Millisecond
	linger        = 100 * time.Millisecond
)

var longAgo = time.Unix(1, 0)

// conn is one connection.
type conn struct {
	// Set by serve.
	*broker
	socket net.Conn
	slot   slot // nil if the listener has no limit
	in     *bufio.Reader
	host   string  // of the client
	self   Address // as the client reaches it

	// ctx ends when the client has gone, the server stops, or hangUp is called. The reader then takes
	// no further request. The writer still sends the answers that are due.
	ctx    context.Context
	hangUp context.CancelCauseFunc

	// Only a request that runs alone changes these.
	credentials auth.Credentials
	principal   auth.Principal // empty until the client has proved one
	login       login
	scram       *auth.SCRAM // nil with any other mechanism

	clientID string // of the last request; the answer to a Produce must not read it

	waits    waits // of the last request; the answer to a Produce must not use them
	pipeline pipeline
	inFlight inFlight // only the reader uses it

	// Owned by the writer.
	out       budget.Booking // of the present answer; its Caller changes with principal
	batches   *buffer        // of the present answer, if it is to a Fetch
	session   *session       // of its fetches, or nil
	lastFetch int            // bytes of the batches in the last answer that had some
	served    bool           // it has had a request other than ApiVersions

	fetchedLogs, groupLogs marks // the logs that it has fetched from, and those of its group's offsets

	due atomic.Int32 // answers
}

// slot is a connection that counts against a limit. Claim reports whether a principal may use it.
type slot interface{ Claim(tenant string) bool }

// turn is a request that waits for its answer.
type turn struct {
	correlation int32
	answer      func() kmsg.Response // may block; nil: the client expects no answer
	bare        bool                 // the answer is challenge, in a frame without a header
	challenge   []byte
	memory      budget.Booking
	done        chan struct{} // of a request that runs alone; closed after its answer
}

func (b *broker) serve(ctx context.Context, socket net.Conn) {
	b.Metrics.KafkaConnections(1)
	defer b.Metrics.KafkaConnections(-1)
	c := &conn{broker: b, socket: socket, self: b.Advertise}
	c.slot, _ = socket.(slot)
	c.out.Budget = b.Answers
	c.host, _, _ = net.SplitHostPort(socket.RemoteAddr().String())
	c.ctx, c.hangUp = context.WithCancelCause(ctx)
	defer c.close(socket)
	defer func() {
		if ctx.Err() != nil && !c.served {
			reset(socket)
		}
	}()

	cutOff := time.AfterFunc(time.Hour, func() { socket.Close() })
	cutOff.Stop()
	defer cutOff.Stop()
	defer context.AfterFunc(ctx, func() { cutOff.Reset(b.Shutdown) })()

	if err := c.greet(); err != nil {
		c.hangUp(err)
		return
	}
	queue, written := make(chan *turn, window), make(chan struct{})
	go func() {
		defer close(written)
		c.write(queue)
	}()
	interrupted := make(chan struct{})
	context.AfterFunc(c.ctx, func() {
		defer close(interrupted)
		socket.SetReadDeadline(longAgo)
	})
	c.hangUp(c.read(queue))
	close(queue)
	<-written
	<-interrupted
}

// greet makes the TLS handshake, and notes the client's principal and the address that it has
// connected to.
func (c *conn) greet() error {
	local, _ := ParseAddress(c.socket.LocalAddr().String())
	if c.tls != nil {
		secure := tls.Server(c.socket, c.tls)
		c.socket.SetDeadline(time.Now().Add(c.Stall))
		if err := secure.HandshakeContext(c.ctx); errors.Is(err, io.EOF) {
			return err // a probe of the port
		} else if _, plain := errors.AsType[tls.RecordHeaderError](err); plain {
			return reason.New(reason.Unauthenticated, "this listener speaks TLS, and the client does not: set security.protocol=SSL or SASL_SSL")
		} else if err != nil {
			return reason.New(reason.Unauthenticated, "TLS handshake: %w", err)
		}
		c.socket, c.credentials.TLS = secure, new(secure.ConnectionState())
		if name := c.credentials.TLS.ServerName; name != "" && len(name) <= maxHost {
			local.Host = name // the client checks the certificate for that name
		}
	}
	c.self = cmp.Or(c.self, local)
	c.in = bufio.NewReaderSize(c.socket, 8<<10)
	c.principal, _ = c.Guard.Identify(c.credentials) // SASL may follow
	c.out.Caller = budget.CallerOf(c.principal, c.socket.RemoteAddr().String())
	return nil
}

// close closes the connection gently. With unread requests, the kernel would reset it at once, and
// the client might lose the last answers.
func (c *conn) close(socket net.Conn) {
	c.hangUp(nil)
	if cause := context.Cause(c.ctx); reason.Of(cause) != reason.None {
		c.Metrics.Rejected(cause)
		const closing = "closing a Kafka connection"
		if reason.Of(cause) == reason.Unauthenticated { // an audit needs each failed login
			c.logger().Info(closing, "error", cause)
		} else {
			c.logRefusal(slog.LevelInfo, closing, cause)
		}
	}
	socket.SetDeadline(time.Now().Add(linger))
	if half, ok := c.socket.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		io.Copy(io.Discard, socket)
	}
	socket.Close()
}

// reset ends a new connection when the server stops. After a gentle close, franz-go would conclude
// that it needs TLS or SASL, and fail its records. After a reset it tries again.
func reset(socket net.Conn) {
	if tcp, ok := socket.(interface{ SetLinger(int) error }); ok && tcp.SetLinger(0) == nil {
		socket.Close()
	}
}

// read takes requests until there is an error.
func (c *conn) read(queue chan<- *turn) error {
	var previous chan struct{}
	for {
		// Waiting for bytes comes first, so that a long request ends when its client goes.
		if err := c.awaitRequest(); err != nil {
			return err
		}
		if previous != nil {
			<-previous
		}
		if c.slot != nil && c.principal != "" && !c.slot.Claim(c.principal.Tenant()) {
			return budget.Overloaded("the server is at its limit of connections")
		}
		t := new(turn)
		t.memory.Budget, t.memory.Caller = c.Requests, c.out.Caller
		err := survive(func() error { return c.receive(t) })
		if previous = t.done; t.answer == nil {
			t.memory.Release()
		} else {
			c.due.Add(1)
			queue <- t
		}
		if err != nil {
			return err
		}
	}
}

func (c *conn) awaitRequest() error {
	for {
		busy, patience := c.due.Load() > 0, c.Stall
		if !busy && c.principal != "" {
			patience = c.Idle
		}
		if err := c.allowReading(patience); err != nil {
			return err
		}
		if _, err := c.in.Peek(1); !busy || !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
	}
}

// allowReading sets the deadline before it looks at ctx. So a read either sees that ctx has ended,
// or is interrupted.
func (c *conn) allowReading(patience time.Duration) error {
	c.socket.SetReadDeadline(time.Now().Add(patience))
	return c.ctx.Err()
}

// write sends the answers in order. After an error it only releases the remaining turns.
func (c *conn) write(queue <-chan *turn) {
	defer c.endSession()
	var err error
	for t := range queue {
		if err == nil {
			if err = survive(func() error { return c.send(t) }); err != nil {
				c.hangUp(err)
			}
		}
		if c.batches != nil {
			c.lastFetch = len(c.batches.bytes)
			c.batches.recycle()
			c.batches = nil
		}
		c.out.Release()
		t.memory.Release()
		if c.due.Add(-1); t.done != nil {
			close(t.done)
		}
	}
}

func (c *conn) send(t *turn) error {
	response := t.answer()
	c.served = c.served || response == nil || response.Key() != kmsg.ApiVersions.Int16()
	if response == nil && !t.bare {
		return nil
	}
	size := 128
	if c.batches != nil {
		size += len(c.batches.bytes)
	}
	frame := newBuffer(size)
	frame.bytes = append(frame.bytes, 0, 0, 0, 0)
	if t.bare {
		frame.bytes = append(frame.bytes, t.challenge...)
	} else {
		frame.bytes = binary.BigEndian.AppendUint32(frame.bytes, uint32(t.correlation))
		// A client must be able to read the header of ApiVersions before it knows any versions.
		if response.IsFlexible() && response.Key() != kmsg.ApiVersions.Int16() {
			frame.bytes = append(frame.bytes, 0) // no tagged fields
		}
		frame.bytes = response.AppendTo(frame.bytes)
	}
	binary.BigEndian.PutUint32(frame.bytes, uint32(len(frame.bytes)-4))
	// Two answers may exceed the budget. A Fetch has already waited for its memory, and the answer to
	// a Produce must not get lost.
	if c.batches != nil {
		c.out.Add(int64(cap(c.batches.bytes)+cap(frame.bytes)) - c.out.Size())
	} else if t.done == nil || len(frame.bytes) <= smallAnswer {
		c.out.Add(int64(cap(frame.bytes)))
	} else if err := c.out.Grow(int64(cap(frame.bytes)), budget.NearlyAll); err != nil {
		return err
	}
	defer frame.recycle() // not before: refused frames would pile up in the pool
	return c.transmit(frame.bytes)
}

// transmit writes an answer in pieces, and gives the client Config.Stall for each. A single write
// costs less, so transmit first tries one with a short timeout. It skips that with TLS, where a
// timeout breaks the connection.
func (c *conn) transmit(rest []byte) error {
	if c.tls == nil && len(rest) > progressBytes {
		c.socket.SetWriteDeadline(time.Now().Add(moment))
		n, _ := c.socket.Write(rest) // the next write finds any other error again
		rest = rest[n:]
	}
	for len(rest) > 0 {
		c.socket.SetWriteDeadline(time.Now().Add(c.Stall))
		n, err := c.socket.Write(rest[:min(len(rest), progressBytes)])
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return reason.New(reason.Stalled, "the client has taken nothing of the answer for %v", c.Stall)
		} else if err != nil {
			return err
		}
		rest = rest[n:]
	}
	return nil
}

// survive turns a panic into an error. As in net/http, a bug then ends one connection, not all.
func survive(work func() error) (err error) {
	defer func() {
		if bug := recover(); bug != nil {
			err = reason.New(reason.Failed, "panic: %v\n%s", bug, debug.Stack())
		}
	}()
	return work()
}
