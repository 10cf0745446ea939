package cluster

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

func (t *Transport) accept(m Member) {
	slots := make(chan struct{}, maxConnections)
	for {
		slots <- struct{}{} // Close ends the connections, and so frees the slots
		conn, err := t.config.Listener.Accept()
		if err != nil {
			if <-slots; errors.Is(err, net.ErrClosed) || !sleep(t.ctx, redialEvery) {
				return
			}
			t.warn("cannot accept a connection of a member", "error", err)
			continue
		}
		t.working.Go(func() {
			defer func() { <-slots }()
			if err := t.serve(conn, m); err != nil && !isHangUp(err) {
				t.warn("refused a connection at the peer address", "from", conn.RemoteAddr(), "error", err)
			}
		})
	}
}

// isHangUp reports whether a connection has only ended. The dialer logs that.
func isHangUp(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op != "remote error" || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

func (t *Transport) warn(text string, args ...any) {
	t.mu.Lock()
	due := time.Since(t.mu.refused) >= quietFor
	if due {
		t.mu.refused = time.Now()
	}
	t.mu.Unlock()
	if due {
		t.config.Logger.Warn(text, args...)
	}
}

func (t *Transport) serve(raw net.Conn, m Member) error {
	ctx, cancel := context.WithCancel(t.ctx)
	defer cancel()
	defer closeWith(ctx, raw)()
	raw.SetDeadline(time.Now().Add(2 * patience))
	conn, err := t.welcome(raw)
	if err != nil {
		return err
	}
	kind, body, err := (&frameReader{from: conn}).next(kindRequest, kindHello)
	if err != nil {
		return err
	}
	raw.SetDeadline(time.Time{})
	if kind == kindRequest {
		req, err := t.parseRequest(conn, body)
		if err != nil {
			return err
		}
		if req.Call != 0 {
			return t.answerLine(ctx, conn, req, m)
		}
		t.working.Go(func() { // the caller sends nothing more, so Read returns when it has gone
			conn.Read(make([]byte, 1))
			cancel()
		})
		return t.answer(ctx, conn, req, m)
	}
	hello, err := t.parseHello(conn, body)
	if err != nil {
		return err
	}
	if _, err := conn.Write([]byte{receiptByte}); err != nil {
		return err
	}
	t.working.Go(func() {
		t.pulse(ctx, conn, hello.GetFrom().GetName())
		cancel()
	})
	return t.receive(conn, hello, m)
}

func (t *Transport) parseHello(conn net.Conn, body []byte) (*peerpb.Hello, error) {
	hello := new(peerpb.Hello)
	if err := proto.Unmarshal(body, hello); err != nil {
		return nil, fmt.Errorf("%w: %w", errMalformed, err)
	} else if hello.From == nil {
		return nil, fmt.Errorf("%w: a hello without a sender", errMalformed)
	}
	return hello, t.verify(conn, hello.From.Name)
}

// pulse returns when the connection has ended, or when its certificate is no longer valid.
func (t *Transport) pulse(ctx context.Context, conn net.Conn, name string) {
	for sleep(ctx, pulseEvery) && t.verify(conn, name) == nil {
		if _, err := conn.Write([]byte{pulseByte}); err != nil {
			return
		}
	}
}

func (t *Transport) receive(conn net.Conn, hello *peerpb.Hello, m Member) error {
	frames := frameReader{from: bufio.NewReaderSize(conn, 64<<10)}
	arriving := unfinished{pieces: map[uint64][][]byte{}}
	for {
		conn.SetReadDeadline(time.Now().Add(2 * idleAfter))
		kind, body, err := frames.next(kindPacket, kindHello, kindMark, kindPiece, kindLastPiece)
		if err != nil {
			return err
		}
		var messages []engine.Message
		switch kind {
		case kindHello:
			hello, err = t.parseHello(conn, body)
		case kindMark:
			_, err = conn.Write([]byte{receiptByte})
		case kindPacket:
			messages, err = parsePacket(body)
		default:
			messages, err = arriving.add(kind, body)
		}
		if err != nil {
			return err
		}
		if kind == kindPacket || kind == kindLastPiece {
			m.Receive(engine.Packet{Hello: hello, Messages: messages})
		}
	}
}

func (t *Transport) parseRequest(conn net.Conn, body []byte) (*peerpb.PeerRequest, error) {
	req := new(peerpb.PeerRequest)
	if err := proto.Unmarshal(body, req); err != nil {
		return nil, fmt.Errorf("%w: %w", errMalformed, err)
	}
	if req.Hello == nil && req.GetIdentify() != nil {
		return req, nil
	}
	return req, t.verify(conn, req.Hello.GetFrom().GetName())
}

func (t *Transport) answer(ctx context.Context, conn net.Conn, req *peerpb.PeerRequest, m Member) error {
	select {
	case t.calls <- struct{}{}:
		defer func() { <-t.calls }()
	case <-ctx.Done():
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	defer closeWith(ctx, conn)()
	frame, err := appendFrame(nil, kindResponse, cmp.Or(m.Answer(ctx, req), new(peerpb.PeerResponse)))
	if err == nil {
		_, err = conn.Write(frame)
	}
	return err
}
