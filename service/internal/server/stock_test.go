package server_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	rpc "github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/server"
	"github.com/tidemark/tidemark/service/internal/servertest"
	"github.com/tidemark/tidemark/service/reason"
)

// These tests use clients as their makers ship them.

// inTurn returns a dialer that acts as a TCP balancer before the rigs.
func inTurn(rigs ...*rig) func(context.Context, string) (net.Conn, error) {
	var turn atomic.Int32
	return func(ctx context.Context, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", rigs[int(turn.Add(1)-1)%len(rigs)].Addr)
	}
}

// appendWithPolicy appends with grpc-go in up to four attempts, and returns the reason of the last.
func appendWithPolicy(t *testing.T, rigs ...*rig) reason.Reason {
	conn, err := grpc.NewClient("passthrough:///localhost", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(inTurn(rigs...)), grpc.WithDefaultServiceConfig(`{"methodConfig": [{
			"name": [{"service": "commitlog.v1.LogService"}],
			"retryPolicy": {"maxAttempts": 4, "initialBackoff": "0.01s", "maxBackoff": "0.01s",
				"backoffMultiplier": 1, "retryableStatusCodes": ["UNAVAILABLE"]}}]}`))
	require.NoError(t, err)
	defer conn.Close()
	return grpcReason(t, conn.Invoke(ctx, rpc.LogServiceAppendProcedure, &pb.AppendRequest{Records: records("x")}, new(pb.AppendResponse)))
}

func grpcReason(t *testing.T, err error) reason.Reason {
	if err == nil {
		return reason.None
	}
	details := status.Convert(err).Details()
	require.Len(t, details, 1, "%v", err)
	return details[0].(*pb.ErrorInfo).Reason
}

func TestRetryPolicyRepeatsARefusal(t *testing.T) {
	t.Parallel()
	spare := rigOf(t, servertest.StartCluster(t, 1, servertest.Options{}).StartSpare())
	require.Equal(t, reason.NotLeader, appendWithPolicy(t, spare))
	require.EqualValues(t, 4, spare.metric(`tidemark_rejected_total{reason="NOT_LEADER"}`))
}

func TestRetryPolicyNeverRepeatsAnUnknownOutcome(t *testing.T) {
	r := start(t, server.Config{})
	require.NoError(t, r.stats().WAL.Sync())
	failSyncs(r)
	require.Equal(t, reason.UnknownOutcome, appendWithPolicy(t, r), "a second attempt gets FAILED")
}

func TestStockClientsFindTheLeaderBehindABalancer(t *testing.T) {
	t.Parallel()
	const front = "http://localhost:1" // the dialers ignore it
	members := servertest.StartCluster(t, 2, servertest.Options{Engine: engine.Options{Cluster: &engine.Cluster{ClientAddress: front, Manual: true}}})
	leader := rigOf(t, members.Leader("default", 0))
	follower := rigOf(t, members.Others(leader.Server)[0])
	require.Equal(t, reason.None, appendWithPolicy(t, follower, leader))

	dial := inTurn(follower, follower, leader)
	web := http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) }}}
	defer web.CloseIdleConnections()
	response, err := web.Post(front+"/v1/logs/default/records", "text/plain", strings.NewReader("y"))
	require.NoError(t, err)
	response.Body.Close()
	require.Equal(t, http.StatusCreated, response.StatusCode)
	require.EqualValues(t, 2, leader.stats().Next)
}

func TestDefaultGRPCClientReadsEachRecordThatTheServerTakes(t *testing.T) {
	r := start(t, server.Config{})
	_, err := r.Engine.UpdateLog("default", &pb.LogConfig{MaxRecordBytes: 4 << 20})
	require.NoError(t, err)
	conn := r.grpcGo()
	put := func(record *pb.Record) reason.Reason {
		return grpcReason(t, conn.Invoke(ctx, rpc.LogServiceAppendProcedure, &pb.AppendRequest{Records: []*pb.Record{record}}, new(pb.AppendResponse)))
	}
	const largest = 4<<20 - 128 - 5 // the value has a tag and a length
	require.Equal(t, reason.TooLarge, put(&pb.Record{Value: make([]byte, largest+1)}))
	require.Equal(t, reason.TooLarge, put(&pb.Record{Value: make([]byte, largest-100), Headers: make([]*pb.Header, 51)}))
	sizes := []int{1, largest, 1}
	for _, size := range sizes {
		require.Equal(t, reason.None, put(&pb.Record{Value: make([]byte, size)}))
	}
	for offset, size := range sizes {
		var page pb.ReadResponse
		require.NoError(t, conn.Invoke(ctx, rpc.LogServiceReadProcedure, &pb.ReadRequest{Offset: uint64(offset), MaxBytes: 1 << 30}, &page))
		require.Len(t, page.Records, 1)
		require.Equal(t, size, len(page.Records[0].Value))
	}
}

const asWebText = "Content-Type: application/grpc-web-text"

// inPieces encodes a request as pieces of base64, each with size bytes and a line end.
func inPieces(t *testing.T, m proto.Message, size int) (text string) {
	data, err := proto.Marshal(m)
	require.NoError(t, err)
	for frame := bytes.NewBuffer(envelope(data)); frame.Len() > 0; {
		text += base64.StdEncoding.EncodeToString(frame.Next(size)) + "\r\n"
	}
	return text
}

// textFrame reads the next frame in groups of four characters, as the grpc-web package does.
func textFrame(t *testing.T, text io.Reader) (frame []byte) {
	for len(frame) < 5 || len(frame) < 5+int(binary.BigEndian.Uint32(frame[1:])) {
		var group [4]byte
		_, err := io.ReadFull(text, group[:])
		require.NoError(t, err)
		frame, err = base64.StdEncoding.AppendDecode(frame, group[:])
		require.NoError(t, err)
	}
	return frame[5:]
}

func TestGRPCWebInTextForm(t *testing.T) {
	r, sizes := start(t, server.Config{}), []int{1, 2, 3, 1000}
	tail := r.request("POST "+rpc.LogServiceTailProcedure, inPieces(t, &pb.TailRequest{StopAt: new(uint64(len(sizes)))}, 99), asWebText+"+proto")
	require.Equal(t, "application/grpc-web-text+proto", tail.Header.Get("Content-Type"))
	events := bufio.NewReader(tail.Body)
	for _, size := range sizes {
		value := strings.Repeat("v", 10*size)
		answer := r.request("POST "+rpc.LogServiceAppendProcedure, inPieces(t, &pb.AppendRequest{Records: records(value)}, size), asWebText)
		var appended pb.AppendResponse
		require.NoError(t, proto.Unmarshal(textFrame(t, answer.Body), &appended))
		require.EqualValues(t, 1, appended.Count)
		require.Contains(t, string(textFrame(t, answer.Body)), "grpc-status: 0")

		var page pb.ReadResponse
		for len(page.Records) == 0 { // each message comes in full before the next exists
			require.NoError(t, proto.Unmarshal(textFrame(t, events), &page))
		}
		require.Equal(t, []string{value}, values(page.Records))
	}
	require.Contains(t, string(textFrame(t, events)), "grpc-status: 0")

	for _, body := range []string{"AAAAAAA", "AAAA!AA=", "\x00\x00\x00\x00\x00"} {
		header := r.request("POST "+rpc.LogServiceGetOffsetsProcedure, body, asWebText).Header
		require.Equal(t, "application/grpc-web-text", header.Get("Content-Type"))
		require.Contains(t, header.Get("Grpc-Message"), "must be base64", "%q", body)
	}
}
