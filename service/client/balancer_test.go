package client_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	rpc "connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/service/client"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/ports"
	"github.com/tidemark/tidemark/service/reason"
)

// balancer gives TCP connections to its targets in turn. net/http may dial a spare one, and close it
// at once. So a test knows the target of the first connection only.
type balancer struct {
	net.Listener
	url  string
	open atomic.Int32
}

func newBalancer(t *testing.T) *balancer {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { listener.Close() })
	return &balancer{Listener: listener, url: "http://" + listener.Addr().String()}
}

func (b *balancer) serve(targets ...string) {
	for turn := 0; ; turn++ {
		in, err := b.Accept()
		if err != nil {
			return
		}
		out, err := net.Dial("tcp", targets[turn%len(targets)])
		if err != nil {
			in.Close()
			continue
		}
		b.open.Add(1)
		go func() { io.Copy(in, out); in.Close() }()
		go func() { io.Copy(out, in); out.Close(); b.open.Add(-1) }()
	}
}

func inClearHTTP2(t *testing.T, handler http.Handler) *httptest.Server {
	s := httptest.NewUnstartedServer(handler)
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(s.Close)
	return s
}

// trimmer is a stand-in for a member behind a balancer. It takes only trims.
type trimmer struct {
	commitlogv1connect.UnimplementedLogServiceHandler
	trim func(partition uint32) *reason.Error
}

func (m trimmer) Trim(_ context.Context, req *pb.TrimRequest) (*pb.TrimResponse, error) {
	if err := m.trim(req.Partition); err != nil {
		return nil, err.RPC()
	}
	return new(pb.TrimResponse), nil
}

// balanceTrimmers puts three stand-ins behind b. trim gets the number of the one that has the call.
func balanceTrimmers(t *testing.T, b *balancer, trim func(member, partition uint32) *reason.Error) {
	var targets []string
	for member := range uint32(3) {
		methods, mux := rpc.NewServer(), http.NewServeMux()
		commitlogv1connect.RegisterLogServiceHandler(methods, trimmer{trim: func(p uint32) *reason.Error { return trim(member, p) }})
		connecthttp.Mount(mux, methods)
		targets = append(targets, inClearHTTP2(t, mux).Listener.Addr().String())
	}
	go b.serve(targets...)
}

func (b *balancer) refuseUnless(member, leader uint32) *reason.Error {
	if member == leader {
		return nil
	}
	return &reason.Error{Info: &pb.ErrorInfo{Reason: reason.NotLeader, LeaderId: fmt.Sprint(leader), LeaderAddress: b.url}}
}

func TestBehindABalancerEachLeaderGetsOneConnection(t *testing.T) {
	b := newBalancer(t)
	var calls atomic.Int32
	balanceTrimmers(t, b, func(member, partition uint32) *reason.Error {
		calls.Add(1)
		return b.refuseUnless(member, partition%3)
	})
	log := connect(t, b.url, nil).Log("l")
	trimAll := func() {
		var all sync.WaitGroup
		for p := range uint32(30) {
			all.Go(func() { assert.NoError(t, errorOf(log.Partition(p).Trim(t.Context(), 0))) })
		}
		all.Wait()
	}
	trimAll()
	await(t, func() bool { return b.open.Load() <= 4 }) // the first one, and one for each leader
	calls.Store(0)
	trimAll()
	require.EqualValues(t, 30, calls.Load(), "each partition has kept the connection to its leader")
}

func TestANewConnectionDoesNotEndTheCallsOnTheOldOne(t *testing.T) {
	b, running, finish := newBalancer(t), make(chan struct{}), make(chan struct{})
	var calls atomic.Int32 // to member 1
	balanceTrimmers(t, b, func(member, partition uint32) *reason.Error {
		if member != 1 {
			return b.refuseUnless(member, 1)
		}
		switch calls.Add(1) {
		case 2:
			close(running)
			<-finish
		case 3: // This refusal makes the client replace the connection of call 2.
			return b.refuseUnless(0, 1)
		}
		return nil
	})
	log, slow := connect(t, b.url, nil).Log("l").Partition(0), make(chan error)
	require.NoError(t, errorOf(log.Trim(t.Context(), 0)))
	go func() { slow <- errorOf(log.Trim(t.Context(), 0)) }()
	<-running
	assert.NoError(t, errorOf(log.Trim(t.Context(), 0)))
	assert.Eventually(t, func() bool { return b.open.Load() == 3 }, time.Minute, time.Millisecond, "the first, the old and the new")
	close(finish)
	require.NoError(t, <-slow)
	require.EqualValues(t, 4, calls.Load(), "call 2 was not repeated")
	await(t, func() bool { return b.open.Load() == 2 })
}

func TestBehindABalancerTheClientLeavesAMemberWithoutALeader(t *testing.T) {
	t.Parallel()
	b := newBalancer(t)
	balanceTrimmers(t, b, func(member, _ uint32) *reason.Error {
		if member == 0 {
			return reason.New(reason.NotLeader, "cut off")
		}
		return nil
	})
	require.NoError(t, errorOf(connect(t, b.url, nil).Log("l").Partition(0).Trim(t.Context(), 0)))
}

func TestAChangeGoesPastADeadMemberBehindABalancer(t *testing.T) {
	b := newBalancer(t)
	go b.serve(ports.Reserve(t), ports.Reserve(t), start(t, nil).Addr)
	require.NoError(t, errorOf(connect(t, b.url, nil).CreateLog(t.Context(), "new", nil)))
}

func TestClusterBehindOneBalancer(t *testing.T) {
	b := newBalancer(t)
	members := startCluster(t, engine.Cluster{ClientAddress: b.url})
	others := members.Others(members.Leader("l", 0))
	go b.serve(others[0].Addr, others[1].Addr, members.Leader("l", 0).Addr)
	c, values := connect(t, b.url, nil), numbers(40)
	log, tailed := c.Log("l"), make(chan []string, 1)
	go func() {
		var got []string
		for r, err := range log.Tail(t.Context(), client.From(0), &client.TailOptions{StopAt: new(uint64(len(values)))}) {
			assert.NoError(t, err)
			got = append(got, string(r.GetValue()))
		}
		tailed <- got
	}()
	put(t, log, values[:10]...)
	putAsync(t, log, values[10:30]...)
	require.NoError(t, errorOf(c.TransferLeadership(t.Context(), others[1].Name())))
	put(t, log, values[30:]...)
	require.NoError(t, log.Flush(t.Context()))
	require.NoError(t, c.CommitOffsets(t.Context(), "g", &client.GroupOffset{Log: "l", Offset: 1}))
	require.Equal(t, values, <-tailed)
}

func TestTheLimitOfAProxyIsReportedAsTooLarge(t *testing.T) {
	t.Parallel()
	s, large := start(t, nil), strings.Repeat("x", 200_000)
	c := connect(t, s.BehindProxy(1000), nil)
	for _, err := range []error{errorOf(c.Log("l").Append(t.Context(), record(large))), errorOf(c.ListLogs(t.Context(), large))} {
		requireReason(t, reason.TooLarge, err)
		require.ErrorContains(t, err, "a proxy")
		require.NotErrorIs(t, err, client.ErrUnreachable)
	}
	put(t, c.Log("l"), "small")
	require.Equal(t, []string{"small"}, contents(t, s))
}
