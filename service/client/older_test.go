package client_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	rpclib "connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/client"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	rpc "github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/reason"
)

// olderMember knows no fresh reads. It lacks the only record until a linearizable call, and a transaction stays open.
type olderMember struct {
	rpc.LogServiceHandler
	end atomic.Uint64
}

var errUnknownField = reason.New(reason.Invalid, "unknown").RPC()

func (m *olderMember) GetOffsets(_ context.Context, req *pb.GetOffsetsRequest) (*client.Offsets, error) {
	switch {
	case req.Consistency == pb.Consistency_CONSISTENCY_FRESH:
		return nil, errUnknownField
	case req.Consistency != pb.Consistency_CONSISTENCY_LINEARIZABLE:
	case req.ReadUncommitted:
		m.end.Store(1)
	default:
		return nil, reason.New(reason.Failed, "the read waits for a transaction").RPC()
	}
	return &client.Offsets{HighWatermark: m.end.Load()}, nil
}

func (m *olderMember) Read(ctx context.Context, req *pb.ReadRequest) (*client.Page, error) {
	offsets, err := m.GetOffsets(ctx, &pb.GetOffsetsRequest{Consistency: req.Consistency})
	return &client.Page{HighWatermark: offsets.GetHighWatermark()}, err
}

func (m *olderMember) Tail(_ context.Context, req *pb.TailRequest, stream rpc.LogServiceTailServerStream) error {
	if req.Consistency != pb.Consistency_CONSISTENCY_UNSPECIFIED {
		return errUnknownField
	}
	return stream.Send(&client.Page{Records: []*client.Record{{Offset: m.end.Load()}}})
}

func TestReadersMakeAnOlderMemberCatchUp(t *testing.T) {
	member, methods, mux := new(olderMember), rpclib.NewServer(), http.NewServeMux()
	rpc.RegisterLogServiceHandler(methods, member)
	connecthttp.Mount(mux, methods)
	s := httptest.NewUnstartedServer(mux)
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(s.Close)
	log := connect(t, s.URL, nil).Log("l")
	for name, end := range map[string]func(*client.Log) uint64{
		"Offsets": func(l *client.Log) uint64 { return must(l.Offsets(t.Context())).HighWatermark },
		"Read":    func(l *client.Log) uint64 { return must(l.Read(t.Context(), 0, nil)).HighWatermark },
		"Tail":    func(l *client.Log) uint64 { return must(firstOfTail(t, l, client.Last(0))).Offset },
	} {
		member.end.Store(0)
		require.Zero(t, end(log.Stale()), name)
		require.EqualValues(t, 1, end(log), name)
	}
}
