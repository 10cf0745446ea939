package seeds

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

var abc = List{{"a", "a:1"}, {"b", "b:1"}, {"c", "c:1"}}

// world is a network in memory, with real engines. It also takes their log lines. It lives in a
// bubble, so the engines wait for their timers in fake time.
type world struct {
	slog.Handler
	t       *testing.T
	ctx     context.Context
	servers sync.Map    // by address
	causes  chan string // of the waits, as far as the test listens
}

func newWorld(t *testing.T) *world {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return &world{Handler: slog.NewTextHandler(t.Output(), nil), t: t, ctx: ctx, causes: make(chan string)}
}

func (w *world) Send(to *pb.Peer, p engine.Packet) {
	if s, ok := w.servers.Load(to.PeerAddress); ok {
		s.(*Server).Receive(p)
	}
}

func (w *world) Call(ctx context.Context, to *pb.Peer, req *peerpb.PeerRequest) (*peerpb.PeerResponse, error) {
	if s, ok := w.servers.Load(to.PeerAddress); ok {
		return s.(*Server).Answer(ctx, req), nil
	}
	return nil, errors.New(to.Name + " is down")
}

func (w *world) Handle(ctx context.Context, r slog.Record) error {
	for a := range r.Attrs {
		if a.Key == "cause" {
			select {
			case w.causes <- a.Value.String():
			default:
			}
		}
	}
	return w.Handler.Handle(ctx, r)
}

func (w *world) options(name, address string) engine.Options {
	return engine.Options{Dir: w.t.TempDir(), Name: name, Reserve: -1, Logger: slog.New(w), Cluster: &engine.Cluster{Network: w, PeerAddress: address}}
}

func ignoreWait(context.Context, error) {}

// open opens a server, and connects it.
func (w *world) open(seeds List, o engine.Options) *Server {
	s, err := Open(w.ctx, seeds, o, ignoreWait)
	require.NoError(w.t, err)
	w.t.Cleanup(func() { s.Close() })
	w.servers.Store(o.Cluster.PeerAddress, s)
	return s
}

func (w *world) empty(name string) *Server { return w.open(abc, w.options(name, name+":1")) }

// founder opens a server that has a cluster of its own, and no seeds.
func (w *world) founder(name string) *Server {
	o := w.options(name, name+":1")
	o.Cluster.Bootstrap = true
	return w.open(nil, o)
}

func (w *world) stop(s *Server) {
	w.servers.Delete(s.Self().PeerAddress)
	s.Close()
}

func (w *world) await(servers ...*Server) {
	var all errgroup.Group
	for _, s := range servers {
		all.Go(func() error { return s.Await(w.ctx, "first") })
	}
	require.NoError(w.t, all.Wait())
}

func (w *world) cluster() (a, b, c *Server) {
	b, c, a = w.empty("b"), w.empty("c"), w.empty("a")
	w.await(a, b, c)
	return a, b, c
}

// stalls returns the cause that do logs for its wait.
func (w *world) stalls(do func(context.Context) error) (cause string) {
	w.t.Helper()
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	done := make(chan error)
	go func() { done <- do(ctx) }()
	select {
	case cause = <-w.causes:
		cancel()
		require.Equal(w.t, context.Canceled, <-done)
	case err := <-done:
		require.Fail(w.t, "the server has not waited", "error: %v", err)
	}
	return cause
}

func (w *world) stallsInOpen(name string) string {
	return w.stalls(func(ctx context.Context) error {
		s, err := Open(ctx, abc, w.options(name, name+":1"), ignoreWait)
		if err == nil {
			s.Close()
		}
		return err
	})
}

func (w *world) stallsInAwait(s *Server) string {
	return w.stalls(func(ctx context.Context) error { return s.Await(ctx, "first") })
}

func TestOnlyTheFirstSeedFounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.open(nil, w.options("a", "a:1"))
		w.empty("c")
		require.Equal(t, "the first seed, a, has founded no cluster", w.stallsInAwait(w.empty("b")))
	})
}

func TestASilentSeedPreventsTheFounding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.empty("b")
		require.Equal(t, "c is down", w.stallsInOpen("a"))
	})
}

func TestAnotherServerDoesNotAnswerForASeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.servers.Store("c:1", w.empty("b"))
		require.Equal(t, `the server at c:1 has the name "b", want "c"`, w.stallsInOpen("a"))
	})
}

func TestSeedsInTwoClustersAreNotJoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.founder("b")
		w.founder("c")
		require.Contains(t, w.stallsInOpen("a"), "b and c are in different clusters")
	})
}

func TestAMemberWithoutSeedsAddsNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.founder("b")
		require.Contains(t, w.stallsInAwait(w.empty("a")), "b refuses: it runs without --seeds")
	})
}

func TestTwoVotersTakeNoClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		b, c, a := w.empty("b"), w.empty("c"), w.empty("a")
		for a.voters(w.ctx) < 2 {
			w.stallsInAwait(b)
		}
		require.Contains(t, w.stallsInAwait(a), "when 3 members vote")
		w.await(a, b, c)
		require.Equal(t, Min, a.voters(w.ctx))
	})
}

func TestTheFirstSeedReplacesItselfAndAFourthServerJoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		lost, b, _ := w.cluster()
		w.stop(lost)
		a, d := w.empty("a"), w.empty("d")
		w.await(a, d)
		require.Equal(t, []string{b.ClusterID(), b.ClusterID()}, []string{a.ClusterID(), d.ClusterID()})
		require.NoError(t, b.Barrier(w.ctx))
		require.Len(t, b.Members(), 4)
	})
}

func TestARunningMemberIsNotReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.cluster()
		require.Contains(t, w.stallsInAwait(w.open(abc, w.options("c", "twin:1"))), "the member c still runs at c:1")
	})
}

func TestARemovedMemberStaysRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, _, c := w.cluster()
		require.NoError(t, a.SetRole(w.ctx, "c", pb.Peer_REMOVED))
		for range 2 {
			select {
			case <-c.Down():
			case <-w.ctx.Done():
			}
			require.ErrorContains(t, c.Err(), "was removed")
			w.stop(c)
			c = w.open(abc, c.options)
			w.await(c)
		}
		require.NoError(t, a.Barrier(w.ctx))
		require.Len(t, a.Members(), 2)
	})
}
