package cluster

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/auth/devcert"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

// station is a transport with a member that passes its packets to the test.
type station struct {
	*Transport
	peer    *pb.Peer
	hello   *peerpb.Hello
	packets chan engine.Packet
	answer  func(context.Context) // if set, Answer calls it

	logMu sync.Mutex
	lines bytes.Buffer
}

func startStation(t testing.TB, name string, config Config) *station {
	if config.Listener == nil {
		var err error
		config.Listener, err = net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
	}
	s := &station{hello: helloFrom(name), packets: make(chan engine.Packet)}
	config.Logger = slog.New(slog.NewTextHandler(s, nil))
	s.Transport, s.peer = New(config), &pb.Peer{Name: name, PeerAddress: config.Listener.Addr().String()}
	s.Start(s)
	t.Cleanup(s.Close)
	return s
}

func (s *station) Receive(p engine.Packet) {
	select {
	case s.packets <- p:
	case <-s.ctx.Done():
	}
}

func (s *station) Answer(ctx context.Context, _ *peerpb.PeerRequest) *peerpb.PeerResponse {
	if s.answer != nil {
		s.answer(ctx)
	}
	return &peerpb.PeerResponse{Identify: &peerpb.Identify{Peer: s.peer}}
}

func (s *station) Write(line []byte) (int, error) {
	s.logMu.Lock()
	defer s.logMu.Unlock()
	return s.lines.Write(line)
}

func (s *station) logged(text string) int {
	s.logMu.Lock()
	defer s.logMu.Unlock()
	return strings.Count(s.lines.String(), text)
}

func (s *station) identify(to *pb.Peer) error {
	_, err := s.Call(s.ctx, to, &peerpb.PeerRequest{Request: &peerpb.PeerRequest_Identify{Identify: new(peerpb.Identify)}})
	return err
}

func (s *station) send(to *station, kind raftpb.MessageType, index uint64, data []byte) {
	m := &raftpb.Message{Type: &kind, Index: &index, Entries: []*raftpb.Entry{{Data: data}}}
	s.Send(to.peer, packetOf(s.hello, engine.Message{Message: m}))
}

// pingUntil sends a sign of life every 100 ms, until one arrives or the time is over.
func (s *station) pingUntil(to *station, limit time.Duration) bool {
	for began := time.Now(); time.Since(began) < limit; {
		s.Send(to.peer, packetOf(s.hello))
		select {
		case <-to.packets:
			return true
		case <-time.After(100 * time.Millisecond):
		}
	}
	return false
}

// arrived returns the indexes of the messages that arrive while the clock of the bubble stands still.
func (s *station) arrived() (indexes []uint64) {
	for {
		synctest.Wait()
		select {
		case p := <-s.packets:
			for _, m := range p.Messages {
				indexes = append(indexes, m.GetIndex())
			}
		default:
			return indexes
		}
	}
}

// pipes is a listener for a synctest bubble. While it is dark, dials hang and bytes get lost. A
// connection that has lost bytes stays dark, like one that waits for a late retransmission.
type pipes struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
	dark   atomic.Bool
}

type darkeningConn struct {
	net.Conn
	of   *pipes
	lost atomic.Bool
}

// Read fails after Close as a socket does. The bare error of a pipe would count as a refusal.
func (c *darkeningConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if errors.Is(err, io.ErrClosedPipe) {
		err = &net.OpError{Op: "read", Err: net.ErrClosed}
	}
	return n, err
}

func (c *darkeningConn) Write(b []byte) (int, error) {
	if c.of.dark.Load() || c.lost.Load() {
		c.lost.Store(true)
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (p *pipes) Addr() net.Addr { return &net.TCPAddr{} }
func (p *pipes) Close() error   { p.once.Do(func() { close(p.closed) }); return nil }

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case conn := <-p.conns:
		return conn, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipes) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	conns := p.conns
	if p.dark.Load() {
		conns = nil
	}
	near, far := net.Pipe()
	select {
	case conns <- &darkeningConn{Conn: far, of: p}:
		return &darkeningConn{Conn: near, of: p}, nil
	case <-ctx.Done():
		return nil, &net.OpError{Op: "dial", Err: ctx.Err()}
	}
}

// withStations runs test in a bubble in which a can reach b.
func withStations(t *testing.T, test func(t *testing.T, a, b *station, between *pipes)) {
	synctest.Test(t, func(t *testing.T) {
		open := func() *pipes { return &pipes{conns: make(chan net.Conn), closed: make(chan struct{})} }
		between := open()
		a := startStation(t, "a", Config{Listener: open(), Dial: between.dial})
		test(t, a, startStation(t, "b", Config{Listener: between}), between)
	})
}

func TestPacketsArriveSoonAfterABlackHole(t *testing.T) {
	for _, length := range []time.Duration{2500 * time.Millisecond, 7300 * time.Millisecond, time.Minute} {
		withStations(t, func(t *testing.T, a, b *station, between *pipes) {
			require.True(t, a.pingUntil(b, time.Second))
			between.dark.Store(true)
			require.False(t, a.pingUntil(b, length))
			between.dark.Store(false)

			// Until the next dial, a packet may be dropped with those of a dial that times out.
			// From then on, the first packet arrives without any delay.
			time.Sleep(100 * time.Millisecond)
			synctest.Wait()
			a.send(b, raftpb.MsgHeartbeat, 7, nil)
			require.Contains(t, b.arrived(), uint64(7), "after %v", length)
			require.Equal(t, 1+int(length/(quietFor+2*patience)), a.logged("cannot reach a member"))
		})
	}
}

func TestRefusalAfterAHangUpIsLoggedAtOnce(t *testing.T) {
	a := startStation(t, "a", Config{})
	s := &sender{transport: a.Transport}
	for range 2 {
		s.report(io.EOF)
		s.report(errors.New("bad certificate"))
	}
	require.Equal(t, 2, a.logged("cannot reach a member"))
	require.Equal(t, 1, a.logged("bad certificate"))
}

func TestStalePacketsAreDropped(t *testing.T) {
	withStations(t, func(t *testing.T, a, b *station, between *pipes) {
		between.dark.Store(true)
		a.send(b, raftpb.MsgApp, 1, nil)
		time.Sleep(2 * patience)
		between.dark.Store(false)
		a.send(b, raftpb.MsgApp, 2, nil)
		require.EqualValues(t, 2, (<-b.packets).Messages[0].GetIndex())
	})
}

func TestHeartbeatOvertakesAFullQueue(t *testing.T) {
	withStations(t, func(t *testing.T, a, b *station, _ *pipes) {
		const sent = 4 * maxQueuedBytes / writeSize
		data := make([]byte, writeSize)
		for i := range uint64(sent) {
			a.send(b, raftpb.MsgApp, i, data)
		}
		a.send(b, raftpb.MsgHeartbeat, 0, nil)
		var kinds []raftpb.MessageType
		for synctest.Wait(); ; synctest.Wait() {
			select {
			case p := <-b.packets:
				kinds = append(kinds, p.Messages[0].GetType())
				continue
			default:
			}
			break
		}
		require.Contains(t, kinds[:2], raftpb.MsgHeartbeat)
		require.GreaterOrEqual(t, len(kinds), sent/4)
		require.LessOrEqual(t, len(kinds), sent/2+1, "one queue on its way, and one that waits")
	})
}

func TestIdleSenderEndsAndStartsAgain(t *testing.T) {
	withStations(t, func(t *testing.T, a, b *station, _ *pipes) {
		for range 2 {
			require.True(t, a.pingUntil(b, time.Millisecond))
			time.Sleep(idleAfter + time.Second)
			a.mu.Lock()
			left := len(a.mu.senders)
			a.mu.Unlock()
			require.Zero(t, left)
		}
		require.Zero(t, a.logged("WARN")+b.logged("WARN"), "%s%s", &a.lines, &b.lines)
	})
}

func TestCallsAreLimitedAndEndWithTheirCaller(t *testing.T) {
	withStations(t, func(t *testing.T, a, b *station, _ *pipes) {
		var running atomic.Int32
		b.answer = func(ctx context.Context) {
			running.Add(1)
			<-ctx.Done()
			running.Add(-1)
		}
		for range 2 * maxCalls {
			go a.identify(b.peer)
		}
		synctest.Wait()
		require.EqualValues(t, maxCalls, running.Load())
		a.Close()
		synctest.Wait()
		require.Zero(t, running.Load())
	})
}

func TestLargeSnapshotArrives(t *testing.T) {
	size := scale.Pick(t, 4<<20, 4<<20, 64<<20, 64<<20)
	withStations(t, func(t *testing.T, a, b *station, _ *pipes) {
		m := &raftpb.Message{Type: raftpb.MsgSnap.Enum(), Snapshot: &raftpb.Snapshot{Data: make([]byte, size)}}
		a.Send(b.peer, packetOf(a.hello, engine.Message{Message: m}))
		p := <-b.packets
		require.Equal(t, size, len(p.Messages[0].Snapshot.Data))
		require.Equal(t, "a", p.Hello.From.Name)
	})
}

func TestWrongPortAndVersionAreExplained(t *testing.T) {
	a := startStation(t, "a", Config{})
	conn, err := net.Dial("tcp", a.peer.PeerAddress)
	require.NoError(t, err)
	defer conn.Close()
	io.WriteString(conn, magic+"2 tcp\n")
	reply, _ := io.ReadAll(conn)
	require.Equal(t, preambleTCP, string(reply))
	require.ErrorContains(t, a.checkPreamble(magic+"2 tcp\n"), "upgrade the older server")

	res, err := http.Get("http://" + a.peer.PeerAddress)
	require.NoError(t, err)
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	require.Contains(t, string(text), "Clients use the address of --listen")

	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	require.ErrorContains(t, a.identify(&pb.Peer{PeerAddress: web.Listener.Addr().String()}), "members use the address of --peer-listen")
	a.Close()
	require.Equal(t, 1, a.logged("refused a connection"))
}

// issuePeerFiles writes a CA and a certificate into dir.
func issuePeerFiles(t *testing.T, dir string, ca *devcert.CA, name string) auth.PeerConfig {
	c := auth.PeerConfig{Name: name, CertFile: filepath.Join(dir, "cert"), KeyFile: filepath.Join(dir, "key"), CAFile: filepath.Join(dir, "ca")}
	cert, err := ca.Issue(devcert.Member(name))
	require.NoError(t, err)
	require.NoError(t, cert.WriteFiles(c.CertFile, c.KeyFile))
	require.NoError(t, ca.WriteFile(c.CAFile))
	return c
}

func startTLSStation(t *testing.T, dir string, ca *devcert.CA, name string) *station {
	files, err := auth.LoadPeerTLS(issuePeerFiles(t, dir, ca, name))
	require.NoError(t, err)
	return startStation(t, name, Config{TLS: files})
}

func newPeerCA(t *testing.T) *devcert.CA {
	ca, err := devcert.NewCA()
	require.NoError(t, err)
	return ca
}

func TestTLSBindsEachSideToItsName(t *testing.T) {
	ca := newPeerCA(t)
	a, b := startTLSStation(t, t.TempDir(), ca, "a"), startTLSStation(t, t.TempDir(), ca, "b")
	require.NoError(t, a.identify(b.peer))
	require.True(t, a.pingUntil(b, time.Minute))

	require.ErrorContains(t, a.identify(&pb.Peer{Name: "c", PeerAddress: b.peer.PeerAddress}), "valid for b, not c")
	for _, hello := range []*peerpb.Hello{nil, helloFrom("c")} {
		_, err := a.Call(t.Context(), b.peer, &peerpb.PeerRequest{Hello: hello, Request: &peerpb.PeerRequest_Report{}})
		require.ErrorContains(t, err, "no answer")
	}

	// An impostor is refused in its first hello, and in a later one.
	for _, hellos := range [][]*peerpb.Hello{{helloFrom("c")}, {a.hello, helloFrom("c")}} {
		victim := startTLSStation(t, t.TempDir(), ca, "v")
		for i, hello := range hellos {
			if a.Send(victim.peer, packetOf(hello)); i < len(hellos)-1 {
				<-victim.packets
			}
		}
		require.Eventually(t, func() bool { return victim.logged(`want the member's name \"c\"`) > 0 }, time.Minute, time.Millisecond)
	}

	plain, stranger := startStation(t, "a", Config{}), startTLSStation(t, t.TempDir(), newPeerCA(t), "a")
	require.ErrorContains(t, plain.identify(b.peer), "the other side uses peer TLS")
	require.ErrorContains(t, b.identify(plain.peer), "this server uses peer TLS")
	require.ErrorContains(t, b.identify(stranger.peer), "unknown authority")
}

func TestNewCAEndsOldConnectionsAndAdmitsNewOnes(t *testing.T) {
	old, next, dirA, dirB := newPeerCA(t), newPeerCA(t), t.TempDir(), t.TempDir()
	a, b := startTLSStation(t, dirA, old, "a"), startTLSStation(t, dirB, old, "b")
	require.True(t, a.pingUntil(b, time.Minute))

	issuePeerFiles(t, dirB, next, "b")
	require.Eventually(t, func() bool { return a.logged("the connection is lost") > 0 }, time.Minute, 10*time.Millisecond)
	issuePeerFiles(t, dirA, next, "a")
	require.NoError(t, a.config.TLS.Reload())
	require.NoError(t, a.identify(b.peer))
}

func TestCertificateThatOthersWouldRefuseIsNotLoaded(t *testing.T) {
	c := issuePeerFiles(t, t.TempDir(), newPeerCA(t), "*")
	c.Name = "a"
	_, err := auth.LoadPeerTLS(c)
	require.ErrorContains(t, err, `want the member's name "a"`)

	c = issuePeerFiles(t, t.TempDir(), newPeerCA(t), "a")
	require.NoError(t, newPeerCA(t).WriteFile(c.CAFile))
	_, err = auth.LoadPeerTLS(c)
	require.ErrorContains(t, err, "want a certificate from a CA in")
}

// BenchmarkRoundTrip sends an entry of 1 KiB over loopback, and an answer back.
func BenchmarkRoundTrip(b *testing.B) {
	x, y := startStation(b, "x", Config{}), startStation(b, "y", Config{})
	data := make([]byte, 1<<10)
	b.ReportAllocs()
	for b.Loop() {
		x.send(y, raftpb.MsgApp, 1, data)
		<-y.packets
		y.send(x, raftpb.MsgAppResp, 1, nil)
		<-x.packets
	}
}
