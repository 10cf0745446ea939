package server_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	rpc "github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
	"github.com/tidemark/tidemark/service/reason"
	"github.com/tidemark/tidemark/wal/waltest"
)

var ctx = context.Background()

// rig is a server, with clients for it.
type rig struct {
	*servertest.Server
	t    *testing.T
	disk *waltest.Disk
	logs rpc.LogServiceClient // over gRPC
}

// start starts a server on a simulated disk.
func start(t *testing.T, config server.Config) *rig {
	d := waltest.New(512)
	return startWith(t, d, servertest.Options{Server: config})
}

func startWith(t *testing.T, d *waltest.Disk, options servertest.Options) *rig {
	options.Engine.Dir, options.Engine.Disk = "data", &engine.Disk{Files: d, Logs: d.FS()}
	r := &rig{Server: servertest.Start(t, options), t: t, disk: d}
	r.logs = rpc.NewLogServiceClient(r.connect(connecthttp.WithGRPC()))
	return r
}

// stallAfter restarts the server with a short Limits.Stall. Before that, the test can fill it at any pace.
func (r *rig) stallAfter(d time.Duration) {
	r.Options.Server.Limits.Stall = d
	r.Restart()
	r.logs = rpc.NewLogServiceClient(r.connect(connecthttp.WithGRPC()))
}

// h2c returns a client with a connection of its own, and small windows.
func (r *rig) h2c() *http.Client {
	transport := &http.Transport{Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10}}
	transport.Protocols.SetUnencryptedHTTP2(true)
	r.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

func (r *rig) connect(options ...connecthttp.Option) *connect.Client {
	return connect.NewClient(connecthttp.NewTransport(r.h2c(), r.URL, append(options, connecthttp.WithReadMaxBytes(0))...))
}

// grpcGo returns a connection of grpc-go, which shares no code with the server.
func (r *rig) grpcGo() *grpc.ClientConn {
	conn, err := grpc.NewClient("passthrough:///"+r.Addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(r.t, err)
	r.t.Cleanup(func() { conn.Close() })
	return conn
}

func records(values ...string) (records []*pb.Record) {
	for _, v := range values {
		records = append(records, &pb.Record{Value: []byte(v)})
	}
	return records
}

func values(records []*pb.Record) (values []string) {
	for _, r := range records {
		values = append(values, string(r.Value))
	}
	return values
}

func (r *rig) put(values ...string) {
	r.t.Helper()
	_, err := r.logs.Append(ctx, &pb.AppendRequest{Records: records(values...)})
	require.NoError(r.t, err)
}

func (r *rig) stats() engine.Stats {
	log, err := r.Engine.Log(server.DefaultLog)
	require.NoError(r.t, err)
	return log.Stats()[0]
}

// request sends "METHOD /path" over HTTP/1.1. Each header is "Name: value".
func (r *rig) request(line, body string, headers ...string) *http.Response {
	r.t.Helper()
	method, path, _ := strings.Cut(line, " ")
	req, err := http.NewRequest(method, r.URL+path, strings.NewReader(body))
	require.NoError(r.t, err)
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		req.Header.Set(name, value)
	}
	req.Close = true
	response, err := http.DefaultTransport.RoundTrip(req)
	require.NoError(r.t, err)
	r.t.Cleanup(func() { response.Body.Close() })
	return response
}

var times = regexp.MustCompile(`(_ms":)\d{13}|(log_id":)"[^"]+"`)

var eventTags = regexp.MustCompile(`(?m)^(id: -?\d+)\.\d+$`)

// curl returns the status and the body, with T for each time and id. Events keep only their offsets.
func (r *rig) curl(line, body string, headers ...string) string {
	r.t.Helper()
	response := r.request(line, body, headers...)
	data, err := io.ReadAll(response.Body)
	require.NoError(r.t, err)
	data = eventTags.ReplaceAll(data, []byte("$1"))
	return fmt.Sprint(response.StatusCode, " ", strings.TrimSuffix(times.ReplaceAllString(string(data), `${1}${2}T`), "\n"))
}

// metric returns the value of one series.
func (r *rig) metric(series string) float64 {
	r.t.Helper()
	page, err := io.ReadAll(r.request("GET /metrics", "").Body)
	require.NoError(r.t, err)
	_, rest, found := strings.Cut(string(page), "\n"+series+" ")
	require.True(r.t, found, series)
	text, _, _ := strings.Cut(rest, "\n")
	value, err := strconv.ParseFloat(text, 64)
	require.NoError(r.t, err)
	return value
}

// until waits for a condition. The timeout of the test ends it otherwise.
func until(condition func() bool) {
	for !condition() {
		time.Sleep(10 * time.Millisecond)
	}
}

func requireReason(t testing.TB, want reason.Reason, err error) {
	t.Helper()
	require.Equal(t, want, reason.Of(reason.FromRPC(err)), "error: %v", err)
}

func httpReason(body []byte) (string, error) {
	var answer struct {
		Error struct{ Reason, Message string }
	}
	if err := json.Unmarshal(body, &answer); err != nil || answer.Error.Message == "" {
		return "", errors.Join(err, fmt.Errorf("not an error with a message: %.200s", body))
	}
	return answer.Error.Reason, nil
}

// holdSyncs makes the syncs of the default log wait until release is called. held is closed when the
// first one does.
func (r *rig) holdSyncs() (held <-chan struct{}, release func()) {
	holding, gate := make(chan struct{}), make(chan struct{})
	hold, release := sync.OnceFunc(func() { close(holding) }), sync.OnceFunc(func() { close(gate) })
	active := r.stats().WAL.Segments()
	r.disk.OnChange(func(c waltest.Call) {
		if c.Op == waltest.Sync && c.Name == active[len(active)-1].Path {
			hold()
			<-gate
		}
	})
	r.t.Cleanup(release)
	return holding, release
}

// envelope frames a message as gRPC does.
func envelope(message []byte) []byte {
	n := len(message)
	return bytes.Join([][]byte{{0, byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n)}, message}, nil)
}
