package cluster

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/internal/sockets"
)

const (
	pulseEvery  = 500 * time.Millisecond // the acceptor sends a byte
	patience    = 2 * time.Second        // for that byte, for a dial, and for a handshake
	redialEvery = 100 * time.Millisecond
	idleAfter   = 30 * time.Second // a sender without packets ends
	callTimeout = time.Minute
	quietFor    = 30 * time.Second // between two warnings of one kind

	maxConnections = 384 // accepted; further ones wait
	maxCalls       = 32  // that are answered at one time; further ones wait
)

// Config configures a [Transport]. Only Listener is required.
type Config struct {
	Listener net.Listener // Close closes it

	// TLS has the certificates. The transport reloads them each second. If TLS is nil, anyone who
	// reaches Listener can read and change all logs.
	TLS *auth.PeerTLS

	Logger *slog.Logger                                                         // nil: no lines
	Dial   func(ctx context.Context, network, address string) (net.Conn, error) // nil: a net.Dialer
}

// Member is the receiving side of an [engine.Engine].
type Member interface {
	Receive(engine.Packet)
	Answer(context.Context, *peerpb.PeerRequest) *peerpb.PeerResponse
}

// Transport connects one member with the others. It is safe for concurrent use.
type Transport struct {
	// Set by New.
	config  Config
	ctx     context.Context // ends with Close, and closes all connections
	stop    context.CancelFunc
	working sync.WaitGroup
	calls   chan struct{}

	mu struct {
		sync.Mutex
		senders map[route]*sender
		lines   map[route]*line
		refused time.Time // of the last warning about an accepted connection
	}
}

// New returns a transport that can send. Open the engine with it, and then call [Transport.Start].
func New(config Config) *Transport {
	config.Logger = cmp.Or(config.Logger, slog.New(slog.DiscardHandler))
	if config.Dial == nil {
		config.Dial = sockets.Dial
	}
	t := &Transport{config: config, calls: make(chan struct{}, maxCalls)}
	t.ctx, t.stop = context.WithCancel(context.Background())
	t.mu.senders = map[route]*sender{}
	t.mu.lines = map[route]*line{}
	return t
}

// Start begins to pass the packets and calls of other members to m. Call it once.
func (t *Transport) Start(m Member) {
	t.working.Go(func() { t.accept(m) })
	if t.config.TLS != nil {
		t.working.Go(func() {
			for sleep(t.ctx, time.Second) {
				t.config.TLS.Reload() // logs its errors
			}
		})
	}
}

// Close closes the listener and all connections, and drops the queued packets. It waits for the
// running calls of the [Member], so close the engine first.
func (t *Transport) Close() {
	t.mu.Lock()
	t.stop() // under mu, so that no sender starts during Wait
	t.mu.Unlock()
	t.config.Listener.Close()
	t.working.Wait()
}

// Send queues a packet, or drops it if the queue is full. It never blocks.
func (t *Transport) Send(to *pb.Peer, p engine.Packet) {
	var filled [lanes]bool
	filled[urgent] = len(p.Messages) == 0
	for _, m := range p.Messages {
		filled[laneOf(m)] = true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ctx.Err() != nil {
		return
	}
	for l := range lanes {
		if !filled[l] {
			continue
		}
		r := route{to.GetName(), to.GetPeerAddress(), l}
		s := t.mu.senders[r]
		if s == nil {
			s = &sender{transport: t, route: r, wake: make(chan struct{}, 1)}
			t.mu.senders[r] = s
			t.working.Go(s.run)
		}
		s.push(p)
	}
}

// Queued returns about the bytes of the entries and snapshots that wait for the link to a member. An
// engine sends less while there are many.
func (t *Transport) Queued(to *pb.Peer) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.mu.senders[route{to.GetName(), to.GetPeerAddress(), bulk}]
	if s == nil {
		return 0
	}
	return s.queued + int(s.held.Load())
}

// Call returns the answer of the server with that name and peer address. It dials once, and waits
// for a minute at most.
func (t *Transport) Call(ctx context.Context, to *pb.Peer, req *peerpb.PeerRequest) (*peerpb.PeerResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	defer context.AfterFunc(t.ctx, cancel)()
	res, err := t.call(ctx, to, req)
	if err != nil {
		return nil, fmt.Errorf("call %s at %s: %w", to.GetName(), to.GetPeerAddress(), cmp.Or(ctx.Err(), err))
	}
	return res, nil
}

func (t *Transport) call(ctx context.Context, to *pb.Peer, req *peerpb.PeerRequest) (*peerpb.PeerResponse, error) {
	if req.GetTransaction() != nil {
		return t.lineTo(to).call(ctx, req)
	}
	frame, err := appendFrame(nil, kindRequest, req)
	if err != nil {
		return nil, err
	}
	raw, err := t.dial(ctx, to.GetPeerAddress())
	if err != nil {
		return nil, err
	}
	defer closeWith(ctx, raw)()
	conn, err := t.greet(raw, to.GetName())
	if err != nil {
		return nil, err
	}
	if _, err := conn.Write(frame); err != nil {
		return nil, err
	}
	_, body, err := (&frameReader{from: conn}).next(kindResponse)
	if err != nil {
		return nil, fmt.Errorf("no answer, see the log of that server: %w", err)
	}
	res := new(peerpb.PeerResponse)
	return res, proto.Unmarshal(body, res)
}

// closeWith closes conn when ctx ends, or when the caller calls the result.
func closeWith(ctx context.Context, conn net.Conn) func() {
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	return func() {
		stop()
		conn.Close()
	}
}

// sleep returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
