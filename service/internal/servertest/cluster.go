package servertest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/internal/ports"
)

// patience is the time after which a wait fails the test.
const patience = time.Minute

// Cluster is a cluster with real connections. Use it from the goroutine of the test.
type Cluster struct {
	Members []*Server // named a, b, c and so on. The first one has founded the cluster

	t       testing.TB
	options Options
	ports   *ports.Set // outlasts all members, since they dial each other to the end
}

// StartCluster starts n voters, and returns when all have settled. Each gets the options, with a
// name and a directory of its own. For manual elections, set options.Engine.Cluster.Manual.
func StartCluster(t testing.TB, n int, options Options) *Cluster {
	t.Helper()
	c := &Cluster{t: t, options: options, ports: newPorts(t)}
	founder := c.StartSpare()
	for range n - 1 {
		s := c.StartSpare()
		require.NoError(t, founder.Engine.AddMember(t.Context(), &pb.AddMemberRequest{Id: s.Name(), PeerAddress: s.PeerAddr}))
	}
	c.Settle()
	return c
}

// StartSpare starts a server that waits to be added, and appends it to Members.
func (c *Cluster) StartSpare() *Server {
	c.t.Helper()
	options, member := c.options, engine.Cluster{}
	if options.Engine.Cluster != nil {
		member = *options.Engine.Cluster
	}
	member.Bootstrap = len(c.Members) == 0
	options.Engine.Cluster, options.Engine.Dir, options.Engine.Name = &member, "", string(rune('a'+len(c.Members)))
	if logger := options.Engine.Logger; logger != nil {
		options.Engine.Logger = logger.With("server", options.Engine.Name)
	}
	s := start(c.t, options, c.ports)
	c.Members = append(c.Members, s)
	return s
}

// URLs returns the addresses of all members, as a client takes them.
func (c *Cluster) URLs() string {
	var urls []string
	for _, s := range c.Members {
		urls = append(urls, s.URL)
	}
	return strings.Join(urls, ",")
}

// Others returns all members except s.
func (c *Cluster) Others(s *Server) []*Server {
	return slices.DeleteFunc(slices.Clone(c.Members), func(m *Server) bool { return m == s })
}

// Settle waits until each reachable member knows a leader for everything, and sees that all
// reachable members have their roles and have caught up. It ignores servers that were not added.
func (c *Cluster) Settle() {
	c.t.Helper()
	c.await("the cluster to settle", func() bool {
		return !slices.ContainsFunc(c.reachable(), func(s *Server) bool { return !c.settled(s) })
	})
}

func (c *Cluster) settled(s *Server) bool {
	if s.Engine.ClusterID() == "" {
		return true
	}
	status := s.Engine.Status(c.t.Context())
	for _, m := range status.Members {
		reachable := slices.ContainsFunc(c.reachable(), func(s *Server) bool { return s.Name() == m.Id })
		if reachable && (!m.Live || !m.Settled || m.Behind || m.LagEntries > 0) {
			return false
		}
	}
	return status.LeaderId != "" && status.Leaderless == 0
}

// Leader waits until a reachable member leads the partition, and returns it.
func (c *Cluster) Leader(log string, partition uint32) *Server {
	c.t.Helper()
	return c.find("a leader of "+log, func(e *engine.Engine) bool {
		l, err := e.Log(log)
		if err != nil {
			return false
		}
		p, err := l.Partition(partition)
		return err == nil && p.Leader().Here
	})
}

// Coordinator waits until a reachable member leads the meta log, and returns it.
func (c *Cluster) Coordinator() *Server {
	c.t.Helper()
	return c.find("a leader of the meta log", func(e *engine.Engine) bool { return e.Coordinator().Here })
}

func (c *Cluster) find(what string, is func(*engine.Engine) bool) (found *Server) {
	c.t.Helper()
	c.await(what, func() bool {
		for _, s := range c.reachable() {
			if is(s.Engine) {
				found = s
			}
		}
		return found != nil
	})
	return found
}

// reachable returns the members that run and are not isolated.
func (c *Cluster) reachable() []*Server {
	return slices.DeleteFunc(slices.Clone(c.Members), func(s *Server) bool {
		return s.stop == nil || s.isolated.Load() || s.Engine.Err() != nil
	})
}

func (c *Cluster) await(what string, done func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(patience); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			for _, s := range c.reachable() {
				c.t.Logf("%s: %v", s.Name(), s.Engine.Status(c.t.Context()))
			}
			c.t.Fatalf("waited %v for %s", patience, what)
		}
	}
}

// Name returns the name of a member.
func (s *Server) Name() string { return s.Options.Engine.Name }

// Isolate cuts a member off from the others, also across a restart. Clients still reach it.
func (s *Server) Isolate() { s.isolated.Store(true) }

// Starve makes a member lose all entries that the others send, also across a restart.
func (s *Server) Starve() { s.starved.Store(true) }

// Deafen makes a member lose the packets and calls of one other member.
func (s *Server) Deafen(to *Server) { s.deafTo.Store(to.Engine.Self().Id) }

// Rejoin undoes Isolate, Deafen and Starve.
func (s *Server) Rejoin() {
	s.isolated.Store(false)
	s.starved.Store(false)
	s.deafTo.Store(0)
}

// Wipe restarts a member with an empty directory. It then waits to be added as a replacement.
func (s *Server) Wipe() {
	s.t.Helper()
	s.Stop()
	s.Options.Engine.Dir, s.Options.Engine.Cluster.Bootstrap = s.t.TempDir(), false
	s.t.Cleanup(s.Stop) // before the new directory is removed
	s.Restart()
}

var errIsolated = errors.New("the test has isolated the member")

// link is the way out of a member.
type link struct {
	from *Server
	engine.Network
}

func (l link) Send(to *pb.Peer, p engine.Packet) {
	if !l.from.isolated.Load() {
		l.Network.Send(to, p)
	}
}

func (l link) Call(ctx context.Context, to *pb.Peer, req *peerpb.PeerRequest) (*peerpb.PeerResponse, error) {
	if l.from.isolated.Load() {
		return nil, errIsolated
	}
	return l.Network.Call(ctx, to, req)
}

// inlet is the way into a member.
type inlet struct {
	to     *Server
	engine *engine.Engine
}

func (i inlet) passes(h *peerpb.Hello) bool {
	from := h.GetFrom().GetId()
	return !i.to.isolated.Load() && (from == 0 || from != i.to.deafTo.Load())
}

func (i inlet) Receive(p engine.Packet) {
	if i.to.starved.Load() {
		p.Messages = slices.DeleteFunc(p.Messages, func(m engine.Message) bool { return len(m.Entries) > 0 })
	}
	if i.passes(p.Hello) {
		i.engine.Receive(p)
	}
}

func (i inlet) Answer(ctx context.Context, req *peerpb.PeerRequest) *peerpb.PeerResponse {
	if !i.passes(req.Hello) {
		return &peerpb.PeerResponse{Error: errIsolated.Error()}
	}
	return i.engine.Answer(ctx, req)
}
