package kafka

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"runtime/debug"
	"time"

	"github.com/tidemark/tidemark/service/internal/kafka/caller"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
	"github.com/tidemark/tidemark/service/reason"
)

const (
	progressBytes = 64 << 10               // a client must send or read this many bytes within Config.Stall
	linger        = 100 * time.Millisecond // how long a closing connection discards requests
)

var longAgo = time.Unix(1, 0)

// conn is one connection. It goes through these states, and never back:
//
//	greeting  It makes the TLS handshake, if the listener has TLS. A failure leads to closing.
//	serving   A reader puts requests into a queue, and a writer answers them in that order.
//	draining  ctx has ended. The reader takes no further request, and a Fetch stops waiting. A Produce still waits
//	          for its syncs. Unless it has failed, the writer sends the answers that are due. So a producer learns
//	          which batches were appended.
//	closing   Both have returned, and hold no memory. The connection reports why it ends, and closes its socket.
//
// ctx ends when the server stops, when the reader or the writer fails, and when an answer asks to hang up. The first
// cause counts. Config.Shutdown after the server has stopped, the socket closes in any state. So a client that takes no
// answers cannot hold up the server.
type conn struct {
	broker *broker
	raw    net.Conn // as the listener has accepted it
	socket net.Conn // raw, or TLS on it after the greeting
	caller *caller.Caller

	ctx    context.Context
	hangUp context.CancelCauseFunc
}

// serve takes a connection through all its states. ctx ends when the server stops.
func (b *broker) serve(ctx context.Context, socket net.Conn) {
	b.Metrics.KafkaConnections(1)
	defer b.Metrics.KafkaConnections(-1)
	c := b.newConn(ctx, socket)
	defer c.close()

	cutOff := time.AfterFunc(time.Hour, func() { socket.Close() })
	cutOff.Stop()
	defer cutOff.Stop()
	stopWatching := context.AfterFunc(ctx, func() { cutOff.Reset(b.Shutdown) })
	defer stopWatching()

	served := false
	subjects, err := c.greet()
	if err != nil {
		c.hangUp(err)
	} else {
		served = c.exchange(subjects)
	}
	if ctx.Err() != nil && !served {
		c.reset()
	}
}

func (b *broker) newConn(ctx context.Context, socket net.Conn) *conn {
	ctx, hangUp := context.WithCancelCause(ctx)
	client := caller.New(ctx, b.callers, socket.RemoteAddr().String())
	return &conn{broker: b, raw: socket, socket: socket, caller: client, ctx: ctx, hangUp: hangUp}
}

// greet learns the client's principal and the address that it has connected to, and returns its subjects.
func (c *conn) greet() (*subjects, error) {
	local, _ := wire.ParseAddress(c.raw.LocalAddr().String())
	var state *tls.ConnectionState
	if c.broker.tls != nil {
		secure, err := c.handshake()
		if err != nil {
			return nil, err
		}
		c.socket = secure
		state = new(secure.ConnectionState())
		if name := state.ServerName; name != "" && len(name) <= wire.MaxHost {
			local.Host = name // the client checks the certificate for that name
		}
	}
	c.caller.Identify(state)
	return c.broker.newSubjects(c.caller, cmp.Or(c.broker.Advertise, local), state), nil
}

func (c *conn) handshake() (*tls.Conn, error) {
	secure := tls.Server(c.raw, c.broker.tls)
	c.raw.SetDeadline(time.Now().Add(c.broker.Stall))
	err := secure.HandshakeContext(c.ctx)
	_, plainText := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case err == nil:
		return secure, nil
	case errors.Is(err, io.EOF): // a probe of the port
		return nil, err
	case plainText:
		return nil, reason.New(reason.Unauthenticated,
			"this listener speaks TLS, and the client does not: set security.protocol=SSL or SASL_SSL")
	}
	return nil, reason.New(reason.Unauthenticated, "TLS handshake: %w", err)
}

// exchange serves and drains the connection. It reports whether it has answered a request other than ApiVersions.
func (c *conn) exchange(subjects *subjects) (served bool) {
	defer subjects.fetch.EndSession()
	q := &queue{turns: make(chan *turn, maxTurns)}
	r := c.newReader(subjects)
	w := c.newWriter()

	written := make(chan struct{})
	go func() {
		defer close(written)
		w.run(q)
	}()
	interrupted := make(chan struct{})
	context.AfterFunc(c.ctx, func() {
		defer close(interrupted)
		c.raw.SetReadDeadline(longAgo)
	})

	err := r.run(c.ctx, q)
	c.hangUp(err)
	close(q.turns)
	<-written
	<-interrupted // otherwise it could replace the deadline that close sets
	return w.served
}

func (c *conn) newReader(subjects *subjects) *reader {
	slot, _ := c.raw.(slot)
	return &reader{
		Config:      &c.broker.Config,
		maxElements: c.broker.maxElements,
		in:          input{socket: c.socket, buffered: bufio.NewReaderSize(c.socket, 8<<10), stall: c.broker.Stall},
		slot:        slot,
		caller:      c.caller,
		subjects:    subjects,
	}
}

func (c *conn) newWriter() *writer {
	return &writer{socket: c.socket, stall: c.broker.Stall, memory: &c.caller.Answer, hangUp: c.hangUp}
}

// close closes the connection gently. With unread requests, the kernel would reset it at once, and
// the client might lose the last answers.
func (c *conn) close() {
	c.hangUp(nil)
	c.caller.ReportHangUp(context.Cause(c.ctx))
	c.raw.SetDeadline(time.Now().Add(linger))
	if half, ok := c.socket.(interface{ CloseWrite() error }); ok {
		if err := half.CloseWrite(); err == nil {
			io.Copy(io.Discard, c.raw)
		}
	}
	c.raw.Close()
}

// reset ends a new connection when the server stops. After a gentle close, franz-go would conclude
// that it needs TLS or SASL, and fail its records. After a reset it tries again.
func (c *conn) reset() {
	if tcp, ok := c.raw.(interface{ SetLinger(int) error }); ok {
		if err := tcp.SetLinger(0); err == nil {
			c.raw.Close()
		}
	}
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
