package client_test

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect/v2/connecthttp"
	"github.com/stretchr/testify/require"

	rpc "connectrpc.com/connect/v2"

	"github.com/tidemark/tidemark/service/client"
	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/gen/commitlog/v1/commitlogv1connect"
	"github.com/tidemark/tidemark/service/internal/ports"
	"github.com/tidemark/tidemark/service/reason"
)

// In these tests, the members are several ways to one server, or stand-ins.

// standIn answers each call with the error of its function.
type standIn struct {
	*httptest.Server
	calls, probes atomic.Int32
}

func newStandIn(t *testing.T, start func(*httptest.Server), answer func(*standIn) *reason.Error) *standIn {
	s, mux := new(standIn), http.NewServeMux()
	methods := rpc.NewServer(func(rpc.ServerFunc) rpc.ServerFunc {
		return func(context.Context, rpc.Spec, rpc.ServerStream) error {
			s.calls.Add(1)
			return answer(s).RPC()
		}
	})
	commitlogv1connect.RegisterLogServiceHandler(methods, commitlogv1connect.UnimplementedLogServiceHandler{})
	connecthttp.Mount(mux, methods)
	mux.HandleFunc("/livez", func(http.ResponseWriter, *http.Request) { s.probes.Add(1) })
	s.Server = httptest.NewUnstartedServer(mux)
	s.EnableHTTP2, s.Config.Protocols = true, new(http.Protocols)
	s.Config.Protocols.SetHTTP2(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	start(s.Server)
	t.Cleanup(s.Close)
	return s
}

var inClear, withTLS = (*httptest.Server).Start, (*httptest.Server).StartTLS

func ledBy(url string) func(*standIn) *reason.Error {
	return func(*standIn) *reason.Error {
		return &reason.Error{Info: &pb.ErrorInfo{Reason: reason.NotLeader, LeaderAddress: url}}
	}
}

func TestRedirectIsFollowedOnceAndRemembered(t *testing.T) {
	for name, options := range modes {
		s := start(t, nil)
		follower := newStandIn(t, inClear, ledBy(s.URL))
		c := connect(t, follower.URL, options)
		putAsync(t, c.Log("l"), numbers(100)...)
		require.NoError(t, c.Log("l").Flush(t.Context()), name)
		require.Len(t, must(c.Log("l").Read(t.Context(), 0, nil)).Records, 100)
		require.Equal(t, numbers(100), contents(t, s))
		require.EqualValues(t, 1, follower.calls.Load(), name)
	}
}

func TestRedirectNeverGivesUpTLS(t *testing.T) {
	leader := newStandIn(t, inClear, ledBy(""))
	follower := newStandIn(t, withTLS, ledBy(leader.URL))
	config := &tls.Config{RootCAs: follower.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs}
	c := connect(t, follower.URL, &client.Options{TLS: config, Token: "secret", RetryFor: -1})
	requireReason(t, reason.NotLeader, errorOf(c.Log("l").Offsets(t.Context())))
	require.Zero(t, leader.calls.Load())
}

func TestPinnedClientStaysAndDoesNotRetry(t *testing.T) {
	follower := newStandIn(t, inClear, ledBy(start(t, nil).URL))
	log := connect(t, follower.URL, &client.Options{Pinned: true}).Log("l")
	requireReason(t, reason.NotLeader, errorOf(log.Append(t.Context(), record("x"))))
	requireReason(t, reason.NotLeader, errorOf(log.Offsets(t.Context())))
	require.EqualValues(t, 2, follower.calls.Load())
	requireReason(t, reason.Invalid, errorOf(client.New("a:1,b:1", &client.Options{Pinned: true})))
}

func TestClientPassesDeadLeaderlessAndStaleMembers(t *testing.T) {
	s, dead := start(t, nil), "http://"+ports.Reserve(t)
	leaderless, stale := newStandIn(t, inClear, ledBy("")), newStandIn(t, inClear, ledBy(dead))
	addresses := strings.Join([]string{dead, leaderless.URL, stale.URL, s.URL}, ", ")
	put(t, connect(t, addresses, &client.Options{NoIdempotence: true}).Log("l"), "0", "1")
	require.EqualValues(t, 1, must(connect(t, addresses, nil).Log("l").Partition(0).Trim(t.Context(), 1)))
}

func TestCircleOfRedirectsEnds(t *testing.T) {
	var b *standIn
	a := newStandIn(t, inClear, func(s *standIn) *reason.Error { return ledBy(b.URL)(s) })
	b = newStandIn(t, inClear, ledBy(a.URL))
	c := connect(t, a.URL, &client.Options{RetryFor: -1})
	requireReason(t, reason.NotLeader, errorOf(c.Log("l").Offsets(t.Context())))
	require.EqualValues(t, 2, a.calls.Load()+b.calls.Load())
}

func TestClientLeavesASilentMember(t *testing.T) {
	t.Parallel()
	s := start(t, nil)
	p := newProxy(t, s.Addr)
	c := connect(t, p.address+","+s.Addr, nil)
	careless := connect(t, p.address+","+s.Addr, &client.Options{NoIdempotence: true})
	put(t, c.Log("l"), "0")
	put(t, careless.Log("default"), "0")
	p.hold(down)
	lost := putAsync(t, careless.Log("default"), "1")[0]
	put(t, c.Log("l"), "1", "2")
	require.Equal(t, numbers(3), contents(t, s))
	require.Equal(t, client.Stats{Batches: 3, Resent: 1, Duplicates: 1}, c.Stats())

	_, err := lost.Wait(t.Context())
	requireReason(t, reason.UnknownOutcome, err)
	require.EqualValues(t, 2, must(careless.Log("default").Append(t.Context(), record("2"))))
	connections, _ := p.counts()
	require.Equal(t, 2, connections)
}

func TestClientWaitsForASlowMember(t *testing.T) {
	t.Parallel()
	slow := newStandIn(t, inClear, func(s *standIn) *reason.Error {
		await(t, func() bool { return s.probes.Load() >= 7 }) // That takes longer than a probe may.
		return reason.New(reason.Conflict, "at last")
	})
	log := connect(t, slow.URL+","+start(t, nil).URL, nil).Log("l")
	require.ErrorContains(t, errorOf(log.Append(t.Context(), record("x"))), "at last")
	require.EqualValues(t, 1, slow.calls.Load())
}
