package server_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/grpcreflect/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/tidemark/tidemark/internal/testkit/child"
	"github.com/tidemark/tidemark/internal/testkit/scale"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	rpc "github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
	"github.com/tidemark/tidemark/service/reason"
)

func (r *rig) stream(requests ...*pb.AppendRequest) rpc.LogServiceAppendStreamClientStream {
	stream, err := r.logs.AppendStream(ctx)
	require.NoError(r.t, err)
	r.t.Cleanup(func() { stream.Close() })
	for _, req := range requests {
		require.NoError(r.t, stream.Send(req))
	}
	return stream
}

// answers returns the offset or the reason of each answer, and the error that ends the stream.
func answers(stream rpc.LogServiceAppendStreamClientStream) (all []string, messages int, err error) {
	for ; ; messages++ {
		message, err := stream.Receive()
		if err != nil {
			return all, messages, err
		}
		for _, answer := range message.Answers {
			if appended := answer.GetAppended(); appended != nil {
				all = append(all, fmt.Sprint(appended.BaseOffset))
			} else {
				all = append(all, answer.GetError().Reason.String())
			}
		}
	}
}

func (r *rig) tail(req *pb.TailRequest) rpc.LogServiceTailClientStream {
	stream, err := r.logs.Tail(ctx, req)
	require.NoError(r.t, err)
	r.t.Cleanup(func() { stream.Close() })
	return stream
}

func TestStreamGoesOnAfterACertainError(t *testing.T) {
	r := start(t, server.Config{AutoCreate: true})
	x := records("x")
	stream := r.stream(
		&pb.AppendRequest{Log: "a", Records: x},
		&pb.AppendRequest{Records: x, ExpectNextOffset: new(uint64(0))},
		&pb.AppendRequest{},
		&pb.AppendRequest{Log: "b", Records: x},
		&pb.AppendRequest{Records: x, Ack: pb.Ack_ACK_NONE},
		&pb.AppendRequest{Records: x})
	stream.CloseSend()
	got, _, err := answers(stream)
	require.ErrorIs(t, err, io.EOF)
	require.Equal(t, []string{"0", "CONFLICT", "INVALID", "INVALID", "1", "2"}, got)
}

func TestUnknownOutcomeEndsTheStream(t *testing.T) {
	r := start(t, server.Config{})
	r.put("a")
	require.NoError(t, r.stats().WAL.Sync())
	failSyncs(r)
	got, _, err := answers(r.stream(&pb.AppendRequest{Records: records("b")}))
	requireReason(t, reason.UnknownOutcome, err)
	require.Empty(t, got)
}

func TestP11StreamSharesSyncsAndAnswers(t *testing.T) {
	r := start(t, server.Config{})
	r.put("a")
	before := r.stats().WAL.Stats().Syncs
	_, release := r.holdSyncs()
	stream := r.stream()
	for range 100 {
		require.NoError(t, stream.Send(&pb.AppendRequest{Records: records("x")}))
	}
	until(func() bool { return r.stats().Next == 101 })
	release()
	stream.CloseSend()
	got, messages, _ := answers(stream)
	require.Len(t, got, 100)
	require.LessOrEqual(t, messages, 10)
	require.LessOrEqual(t, r.stats().WAL.Stats().Syncs-before, uint64(10))
}

func TestP10IdleTailReadsNothing(t *testing.T) {
	r := start(t, server.Config{})
	r.put("a")
	stream := r.tail(&pb.TailRequest{HeartbeatMs: 20})
	before := r.stats().Reads
	for range 4 {
		heartbeat, err := stream.Receive()
		require.NoError(t, err)
		require.Empty(t, heartbeat.Records)
		require.EqualValues(t, 1, heartbeat.NextOffset)
	}
	require.Equal(t, before, r.stats().Reads)

	// Without a heartbeat due, the next message is the next record.
	stream = r.tail(&pb.TailRequest{HeartbeatMs: 3_600_000})
	stream.Receive()
	r.put("b")
	message, err := stream.Receive()
	require.NoError(t, err)
	require.Equal(t, []string{"b"}, values(message.Records))
}

func TestReadWaitsForMinBytes(t *testing.T) {
	t.Parallel()
	r := start(t, server.Config{})
	r.put("ab")
	got := make(chan []string)
	go func() {
		answer, _ := r.logs.Read(ctx, &pb.ReadRequest{MinBytes: 5, MaxWaitMs: 60_000})
		got <- values(answer.GetRecords())
	}()
	until(func() bool { return r.stats().Reads > 0 })
	r.put("cd")
	r.put("e")
	require.Equal(t, []string{"ab", "cd", "e"}, <-got)

	answer, err := r.logs.Read(ctx, &pb.ReadRequest{Offset: 3, MaxWaitMs: 1})
	require.NoError(t, err)
	require.Empty(t, answer.Records)
	impatient, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
	defer cancel()
	_, err = r.logs.Read(impatient, &pb.ReadRequest{Offset: 3, MaxWaitMs: 60_000})
	require.Equal(t, connect.CodeDeadlineExceeded, connect.CodeOf(err))
}

func TestSlowTailHoldsOneAnswerAndLosesNothing(t *testing.T) {
	r := start(t, server.Config{})
	stream := r.tail(&pb.TailRequest{Start: &pb.TailRequest_Earliest{Earliest: true}, StopAt: new(uint64(80))})
	for range 80 {
		r.put(strings.Repeat("x", 100<<10))
	}
	require.Less(t, r.metric("tidemark_read_records_total"), 20.0)
	require.Less(t, r.metric("tidemark_answer_memory_bytes"), float64(4<<20))
	for next := uint64(0); next < 80; {
		message, err := stream.Receive()
		require.NoError(t, err)
		for _, record := range message.Records {
			require.Equal(t, next, record.Offset)
			next++
		}
	}
	_, err := stream.Receive()
	require.ErrorIs(t, err, io.EOF)
}

func TestClientsThatNeverReadShareABudgetAndAreEnded(t *testing.T) {
	t.Parallel()
	r := start(t, server.Config{Limits: server.Limits{AnswerBytes: 4 << 20}})
	for range 30 {
		r.put(strings.Split(strings.Repeat(strings.Repeat("x", 4000)+" ", 100), " ")...)
	}
	r.stallAfter(2 * time.Second)
	const tails = 20
	for range tails - 1 {
		r.tail(&pb.TailRequest{Start: &pb.TailRequest_Earliest{Earliest: true}})
	}
	conn, err := net.Dial("tcp", r.Addr) // and one over HTTP/1.1
	require.NoError(t, err)
	defer conn.Close()
	conn.(*net.TCPConn).SetReadBuffer(4096)
	fmt.Fprint(conn, "GET /v1/logs/default/tail?from=0 HTTP/1.1\r\nHost: localhost\r\n\r\n")

	until(func() bool {
		require.Less(t, r.metric("tidemark_answer_memory_bytes"), float64(10<<20))
		r.put("others go on")
		return r.metric(`tidemark_rejected_total{reason="STALLED"}`)+r.metric(`tidemark_rejected_total{reason="OVERLOADED"}`) == tails
	})
	until(func() bool { return r.metric("tidemark_tails")+r.metric("tidemark_answer_memory_bytes") == 0 })
}

func TestRequestsShareABudget(t *testing.T) {
	t.Parallel()
	r := start(t, server.Config{Limits: server.Limits{RequestBytes: 300 << 10}})
	conn, err := net.Dial("tcp", r.Addr)
	require.NoError(t, err)
	defer conn.Close()
	fmt.Fprintf(conn, "POST /v1/logs/default/records HTTP/1.1\r\nHost: localhost\r\nContent-Length: 300000\r\n\r\n%200000s", "")
	until(func() bool { return r.metric("tidemark_request_memory_bytes") == 200_000 })
	require.Contains(t, r.curl("POST /v1/logs/default/records", strings.Repeat("x", 70_000)), `429 {"error":{"reason":"OVERLOADED"`)

	require.Contains(t, r.post("/grpc.health.v1.Health/Check", "application/json", strings.NewReader("{}")), "SERVING")

	conn.Close() // half a request adds nothing
	until(func() bool { return r.metric("tidemark_request_memory_bytes") == 0 })
	require.Contains(t, r.curl("POST /v1/logs/default/records", "x"), `201 {"base_offset":0`)
}

func TestWaitingCallsAndProbesHoldNoBudget(t *testing.T) {
	r := start(t, server.Config{Limits: server.Limits{Calls: 2}})
	r.tail(&pb.TailRequest{Log: server.DefaultLog}).Receive()
	watch, err := health.NewHealthClient(r.grpcGo()).Watch(ctx, new(health.HealthCheckRequest))
	require.NoError(t, err)
	watch.Recv()
	require.Zero(t, r.metric("tidemark_request_memory_bytes"))
	require.Contains(t, r.post("/grpc.health.v1.Health/Check", "application/proto", strings.NewReader(strings.Repeat("x", 2000))), "TOO_LARGE")
}

// Under HTTP/1.1, net/http waits for the rest of a body in several places.
func TestBodyThatNeverComesHoldsNoConnection(t *testing.T) {
	t.Parallel()
	r := start(t, server.Config{})
	r.put(strings.Repeat("x", 1<<20))
	r.stallAfter(time.Second)
	var conns []net.Conn
	for _, request := range []string{
		"GET /v1/logs/default/records/0 HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n",
		"GET /livez HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n",
		"POST " + rpc.LogServiceAppendProcedure + " HTTP/1.1\r\nHost: stranger\r\nContent-Type: application/grpc-web\r\nContent-Length: 1\r\n\r\n",
		"POST /v1/logs/default/records HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n800001\r\n" + strings.Repeat("x", 8<<20+1),
	} {
		conn, err := net.Dial("tcp", r.Addr)
		require.NoError(t, err)
		defer conn.Close()
		io.WriteString(conn, request)
		conns = append(conns, conn)
	}
	for _, conn := range conns {
		io.Copy(io.Discard, conn) // until the server closes it
	}
}

// TestMain lets a child hold connections, so that they do not count against the server's descriptors.
func TestMain(m *testing.M) {
	servertest.Tune()
	child.Main(m, func(args []string) error {
		var conns []net.Conn
		for n, _ := strconv.Atoi(args[1]); len(conns) < n; {
			conn, err := net.Dial("tcp", args[0])
			if err != nil {
				return err
			}
			if conns = append(conns, conn); len(conns)%2 == 0 { // the others send nothing at all
				fmt.Fprint(conn, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00")
			}
		}
		time.Sleep(time.Hour)
		runtime.KeepAlive(conns)
		return nil
	})
}

// TestIdleConnections has 10,000 of them with -scale ci.
func TestIdleConnections(t *testing.T) {
	r := start(t, server.Config{Limits: server.Limits{Stall: time.Hour}})
	inUse := func() float64 {
		runtime.GC()
		return r.metric("go_memstats_heap_alloc_bytes") + r.metric("go_memstats_stack_inuse_bytes")
	}
	n, goroutines, memory := scale.Pick(t, 200, 500, 10_000, 10_000), r.metric("go_goroutines"), inUse()
	clients := child.Start(t, func(string) {}, r.Addr, fmt.Sprint(n))
	until(func() bool { return r.metric("tidemark_connections") > float64(n) })
	require.Contains(t, r.curl("POST /v1/logs/default/records", "x"), "201")
	t.Logf("%d idle connections take %.0f MiB", n, (inUse()-memory)/(1<<20))
	clients.Kill()
	until(func() bool { return r.metric("go_goroutines") < goroutines+20 })
}

func TestShutdownAnswersWhatItHasTaken(t *testing.T) {
	r := start(t, server.Config{Limits: server.Limits{Shutdown: time.Hour}})
	r.put("a")
	tail := r.tail(&pb.TailRequest{HeartbeatMs: 3_600_000})
	tail.Receive()
	watch, err := health.NewHealthClient(r.grpcGo()).Watch(ctx, new(health.HealthCheckRequest))
	require.NoError(t, err)
	state, _ := watch.Recv()
	require.Equal(t, health.HealthCheckResponse_SERVING, state.GetStatus())

	_, release := r.holdSyncs()
	stream := r.stream(&pb.AppendRequest{Records: records("b")}, &pb.AppendRequest{Records: records("c")})
	until(func() bool { return r.stats().Next == 3 })
	stopped := make(chan struct{})
	go func() { r.Stop(); close(stopped) }()

	_, err = tail.Receive()
	requireReason(t, reason.Stopping, err)
	state, _ = watch.Recv()
	require.Equal(t, health.HealthCheckResponse_NOT_SERVING, state.GetStatus())
	release()
	got, _, err := answers(stream)
	requireReason(t, reason.Stopping, err)
	require.Equal(t, []string{"1", "2"}, got)
	stream.Close()
	<-stopped
}

func TestHealthAndReflection(t *testing.T) {
	for _, reflection := range []bool{false, true} {
		r := start(t, server.Config{Reflection: reflection})
		checker := health.NewHealthClient(r.grpcGo())
		state, err := checker.Check(ctx, &health.HealthCheckRequest{Service: rpc.LogServiceName})
		require.NoError(t, err)
		require.Equal(t, health.HealthCheckResponse_SERVING, state.Status)
		_, err = checker.Check(ctx, &health.HealthCheckRequest{Service: "other"})
		require.Equal(t, codes.NotFound, status.Code(err))

		stream := grpcreflect.NewClient(r.connect(connecthttp.WithGRPC())).NewStream(ctx)
		names, err := stream.ListServices()
		stream.Close()
		require.Equal(t, reflection, err == nil, err)
		require.Equal(t, reflection, len(names) == 6)
	}
}

// everywhere is a listener on loopback that claims to be on all interfaces.
type everywhere struct{ net.Listener }

func (everywhere) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4zero, Port: 8080} }

func TestServeRefusesAnOpenListenerBeyondLoopback(t *testing.T) {
	serve := func(config server.Config) error {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		return server.New(config).Serve(ended, everywhere{listener})
	}
	require.ErrorContains(t, serve(server.Config{AllowAnonymous: true}), "without TLS")
	require.ErrorContains(t, serve(server.Config{Insecure: true}), "does not know its callers")
	require.NoError(t, serve(server.Config{Insecure: true, AllowAnonymous: true}))
}
