package server_test

import (
	"bufio"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2/connecthttp"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/tidemark/tidemark/service/client"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	rpc "github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/auth"
	"github.com/tidemark/tidemark/service/internal/auth/devcert"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
	"github.com/tidemark/tidemark/service/reason"
)

// startBare serves without an engine. attach gives the server one.
func startBare(t *testing.T, config server.Config) (r *rig, attach func()) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	logs, err := engine.Open(engine.Options{Memory: 1 << 20})
	require.NoError(t, err)
	s, served := server.New(config), make(chan error)
	go func() { served <- s.Serve(t.Context(), listener) }()
	t.Cleanup(func() {
		require.NoError(t, <-served)
		require.NoError(t, logs.Close())
	})
	address := listener.Addr().String()
	return rigOf(t, &servertest.Server{Addr: address, URL: "http://" + address}), func() { s.Attach(logs) }
}

func (r *rig) dialRaw(address, send string) net.Conn {
	conn, err := net.Dial("tcp", address)
	require.NoError(r.t, err)
	r.t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(time.Minute))
	_, err = io.WriteString(conn, send)
	require.NoError(r.t, err)
	return conn
}

func (r *rig) statusOn(conn net.Conn) int {
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(r.t, err)
	return response.StatusCode
}

func rawGet(path string) string { return "GET " + path + " HTTP/1.1\r\nHost: localhost\r\n\r\n" }

// logFile returns a logger, and a function that counts the lines with a text.
func logFile(t *testing.T) (*slog.Logger, func(text string) int) {
	file, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	t.Cleanup(func() { file.Close() })
	return slog.New(slog.NewTextHandler(file, nil)), func(text string) int {
		lines, err := os.ReadFile(file.Name())
		require.NoError(t, err)
		return strings.Count(string(lines), text)
	}
}

func TestStartingServerAnswersProbesAndHoldsRequestsForAWhile(t *testing.T) {
	t.Parallel()
	r, attach := startBare(t, server.Config{})
	require.Equal(t, "200 ok", r.curl("GET /livez", ""))
	require.Equal(t, "503 the server is starting", r.curl("GET /readyz", ""))
	var health pb.HealthResponse
	require.NoError(t, r.grpcGo().Invoke(ctx, "/grpc.health.v1.Health/Check", new(pb.HealthRequest), &health))
	require.Equal(t, pb.HealthResponse_NOT_SERVING, health.Status)

	refused := make(chan error)
	go func() {
		_, err := r.logs.Read(ctx, new(pb.ReadRequest))
		refused <- err
	}()
	require.Regexp(t, "^503 .*NOT_LEADER.*the server is starting", r.curl("GET /", ""))
	requireReason(t, reason.NotLeader, <-refused)

	waiting := r.dialRaw(r.Addr, rawGet("/v1/logs"))
	require.Equal(t, "200 ok", r.curl("GET /livez", ""))
	attach()
	require.Equal(t, http.StatusOK, r.statusOn(waiting))
	require.Equal(t, "200 ok", r.curl("GET /readyz", ""))
}

func TestStartingServerHasTLSAndStopsWithoutAnEngine(t *testing.T) {
	ca, files := issue(t, devcert.Localhost())
	guard, err := auth.Load(auth.Config{CertFile: files.CertFile, KeyFile: files.KeyFile})
	require.NoError(t, err)
	r, _ := startBare(t, server.Config{Guard: guard})
	conn := tls.Client(r.dialRaw(r.Addr, ""), &tls.Config{RootCAs: ca.Pool(), ServerName: "localhost"})
	io.WriteString(conn, rawGet("/livez"))
	require.Equal(t, http.StatusOK, r.statusOn(conn))
}

// requireMonitoring makes the requests of supervisors, of Prometheus and of "tidemark status".
func (r *rig) requireMonitoring() {
	for _, path := range []string{"/livez", "/readyz", "/metrics", "/v1/status"} {
		require.Regexp(r.t, "^200 ", r.curl("GET "+path, ""), path)
	}
	admin := rpc.NewAdminServiceClient(r.connect(connecthttp.WithGRPC()))
	_, err := admin.GetStatus(ctx, new(pb.GetStatusRequest))
	require.NoError(r.t, err)
	_, err = admin.ListLogs(ctx, new(pb.ListLogsRequest))
	require.NoError(r.t, err)
}

func TestAtTheConnectionLimitOnlyMonitoringIsServed(t *testing.T) {
	t.Parallel()
	logger, logged := logFile(t)
	r := start(t, server.Config{Logger: logger, Limits: server.Limits{Connections: 1, Stall: time.Hour}})
	holder := r.dialRaw(r.Addr, rawGet("/v1/logs"))
	require.Equal(t, http.StatusOK, r.statusOn(holder))

	require.Regexp(t, "^503 .*OVERLOADED.*1 connections, which is its limit", r.curl("POST /v1/logs/default/records", "x"))
	err := r.grpcGo().Invoke(ctx, rpc.LogServiceReadProcedure, new(pb.ReadRequest), new(pb.ReadResponse))
	require.Equal(t, codes.ResourceExhausted, status.Code(err), err)
	response, err := r.h2c().Post(r.URL+rpc.LogServiceReadProcedure, "application/grpc", nil)
	require.NoError(t, err)
	response.Body.Close()
	require.Equal(t, "8", response.Header.Get("Grpc-Status"), "a retry policy ignores trailers")
	require.Regexp(t, "^429 .*its limit", r.curl("POST "+rpc.LogServiceReadProcedure, "{}", "Content-Type: application/json"))
	_, err = r.dialRaw(r.KafkaAddr, "").Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)
	require.EqualValues(t, 5, r.metric("tidemark_refused_connections_total"))

	writer, err := client.New(r.Addr, &client.Options{RetryFor: -1})
	require.NoError(t, err)
	defer writer.Close()
	_, err = writer.Log("default").Append(ctx, new(client.Record))
	requireReason(t, reason.Overloaded, err) // not an unknown outcome

	// Neither silent nor idle connections keep the probes out, and the server closes the surplus.
	silent := r.dialRaw(r.Addr, "")
	for range 100 {
		r.dialRaw(r.Addr, "")
	}
	_, err = silent.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)
	for range 70 {
		require.Equal(t, http.StatusOK, r.statusOn(r.dialRaw(r.Addr, rawGet("/livez"))))
	}
	r.requireMonitoring()
	require.Equal(t, 1, logged("at the limit of connections"))

	// A connection that was refused gets the next free slot.
	read := func() error { _, err := r.logs.Read(ctx, new(pb.ReadRequest)); return err }
	requireReason(t, reason.Overloaded, read())
	holder.Close()
	until(func() bool { return read() == nil })
}

func TestIdleHTTP2ConnectionGetsGoAwayAndStillAnswersACrossingRequest(t *testing.T) {
	t.Parallel()
	const data, headers, settings, goAway, wholeRequest = 0, 1, 4, 7, 5
	frame := func(kind, flags, stream byte, body string) string {
		return string([]byte{0, 0, byte(len(body)), kind, flags, 0, 0, 0, stream}) + body
	}
	r := start(t, server.Config{Limits: server.Limits{Idle: time.Millisecond, Stall: time.Hour}})
	conn := r.dialRaw(r.Addr, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"+frame(settings, 0, 0, ""))
	next := func(kind byte) string {
		for {
			header := make([]byte, 9)
			_, err := io.ReadFull(conn, header)
			require.NoError(t, err)
			body := make([]byte, int(header[1])<<8|int(header[2]))
			_, err = io.ReadFull(conn, body)
			require.NoError(t, err)
			if header[3] == kind {
				return string(body)
			}
		}
	}
	require.Equal(t, "\x7f\xff\xff\xff\x00\x00\x00\x00", next(goAway))
	io.WriteString(conn, frame(headers, wholeRequest, 1, "\x82\x86\x04\x06/livez\x01\x09localhost"))
	require.Equal(t, "ok\n", next(data))
}

func TestInfoSeriesJoinTheMetricsOfAPartition(t *testing.T) {
	r := start(t, server.Config{})
	for _, series := range []string{
		`tidemark_wal_info{log="default/0",wal="default/0"}`,
		`tidemark_partition_info{log="default",partition="0",wal="default/0"}`,
		`tidemark_partition_ok{log="default",partition="0"}`,
	} {
		require.EqualValues(t, 1, r.metric(series))
	}
	require.Zero(t, r.metric(`tidemark_wal_queued_bytes{log="default/0"}`))
}

func TestMonitoringIsServedAtTheLimitOfCallsAndWithoutBudgets(t *testing.T) {
	r := start(t, server.Config{Limits: server.Limits{Calls: 1, RequestBytes: 1, AnswerBytes: 1}})
	require.Equal(t, http.StatusOK, r.request("GET /v1/logs/default/tail", "").StatusCode)
	require.Regexp(t, "^429 .*1 calls", r.curl("GET /v1/logs/default/offsets", ""))
	r.requireMonitoring()
}
