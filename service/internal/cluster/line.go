package cluster

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

// maxCallsOnLine is the number of calls that an acceptor answers at one time on one line. Further ones wait.
const maxCallsOnLine = 4096

var errSilentLine = errors.New("the connection has not answered")

// A line is a connection that carries many calls at a time. Each transaction makes some, and a
// connection for each would cost more than its syncs. After an error the line ends, and the next call dials another.
type line struct {
	life  context.Context // its cause is the error of all calls
	end   context.CancelCauseFunc
	ready chan struct{} // closed once conn is set
	conn  net.Conn

	mu struct {
		sync.Mutex
		lastCall uint64
		answers  uint64 // so far
		waiting  map[uint64]chan *peerpb.PeerResponse
	}
}

// lineTo returns the line to a member, which may still be dialing.
func (t *Transport) lineTo(to *pb.Peer) *line {
	r := route{name: to.GetName(), address: to.GetPeerAddress()}
	t.mu.Lock()
	defer t.mu.Unlock()
	if l := t.mu.lines[r]; l != nil && l.life.Err() == nil {
		return l
	}
	l := &line{ready: make(chan struct{})}
	l.life, l.end = context.WithCancelCause(t.ctx)
	l.mu.waiting = map[uint64]chan *peerpb.PeerResponse{}
	if t.ctx.Err() != nil {
		return l
	}
	t.mu.lines[r] = l
	t.working.Go(func() {
		l.end(t.runLine(l, r))
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.mu.lines[r] == l {
			delete(t.mu.lines, r)
		}
	})
	return l
}

// runLine dials, and then passes each response to its call.
func (t *Transport) runLine(l *line, r route) error {
	raw, err := t.dial(l.life, r.address)
	if err != nil {
		return err
	}
	defer closeWith(l.life, raw)()
	l.conn, err = t.greet(raw, r.name)
	if err != nil {
		return err
	}
	close(l.ready)
	frames := frameReader{from: bufio.NewReader(l.conn)}
	for {
		_, body, err := frames.next(kindResponse)
		if err != nil {
			return fmt.Errorf("no answer, see the log of that server: %w", err)
		}
		res := new(peerpb.PeerResponse)
		if err := proto.Unmarshal(body, res); err != nil {
			return err
		}
		l.deliver(res)
	}
}

func (l *line) deliver(res *peerpb.PeerResponse) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.answers++
	if waiting := l.mu.waiting[res.Call]; waiting != nil {
		delete(l.mu.waiting, res.Call)
		waiting <- res
	}
}

func (l *line) call(ctx context.Context, req *peerpb.PeerRequest) (*peerpb.PeerResponse, error) {
	select {
	case <-l.ready:
	case <-l.life.Done():
		return nil, context.Cause(l.life)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	response := make(chan *peerpb.PeerResponse, 1)
	l.mu.Lock()
	l.mu.lastCall++
	number, answersBefore := l.mu.lastCall, l.mu.answers
	l.mu.waiting[number] = response
	l.mu.Unlock()

	numbered := &peerpb.PeerRequest{Hello: req.Hello, Request: req.Request, Call: number}
	if err := writeFrame(l.conn, kindRequest, numbered); err != nil {
		l.end(err)
	}
	select {
	case res := <-response:
		return res, nil
	case <-l.life.Done():
		return nil, context.Cause(l.life)
	case <-ctx.Done():
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.mu.waiting, number)
	if l.mu.answers == answersBefore && ctx.Err() == context.DeadlineExceeded { // the other machine may be gone
		l.end(errSilentLine)
	}
	return nil, ctx.Err()
}

// writeFrame may run concurrently, since a connection does not interleave the bytes of two writes.
func writeFrame(conn net.Conn, kind byte, m proto.Message) error {
	frame, err := appendFrame(nil, kind, m)
	if err != nil {
		return err
	}
	conn.SetWriteDeadline(time.Now().Add(patience))
	_, err = conn.Write(frame)
	return err
}

// answerLine is the acceptor's half of a line. It answers the calls concurrently, from req on.
func (t *Transport) answerLine(ctx context.Context, conn net.Conn, req *peerpb.PeerRequest, m Member) error {
	frames := frameReader{from: bufio.NewReader(conn)}
	running := make(chan struct{}, maxCallsOnLine)
	for {
		call := req
		running <- struct{}{}
		t.working.Go(func() {
			defer func() { <-running }()
			res := cmp.Or(m.Answer(ctx, call), new(peerpb.PeerResponse))
			res.Call = call.Call
			if err := writeFrame(conn, kindResponse, res); err != nil {
				conn.Close()
			}
		})
		conn.SetReadDeadline(time.Now().Add(2 * idleAfter))
		_, body, err := frames.next(kindRequest)
		if err != nil {
			return err
		}
		req, err = t.parseRequest(conn, body)
		if err != nil {
			return err
		}
	}
}
