// Package seeds lets servers with the same flags found one cluster, and join it without a command.
//
// A seed is a server that all others know by its name and its peer address. Three rules keep the
// seeds from founding a second cluster beside one that has records:
//
//  1. Only the first seed founds a cluster, and only after each other seed has said that it is empty.
//     A seed that does not answer may have data, so the wait has no end.
//  2. No server takes clients until [Min] members vote. So once a record is acknowledged, a seed
//     that loses its disk still finds one that is not empty.
//  3. A server asks to join only while it is empty. So a removed member stays removed.
//
// A server that is no seed may join too. A member without a list of seeds admits nobody.
package seeds

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
	"github.com/tidemark/tidemark/service/reason"
)

// Min is the least number of seeds. A cluster with fewer voters cannot replace one of them.
const Min = 3

const (
	retryEvery = 250 * time.Millisecond
	askFor     = 3 * time.Second
	joinFor    = 10 * time.Second
	quietFor   = 10 * time.Second // between two lines about a wait
)

// Seed is a server's name and its peer address.
type Seed struct{ Name, Address string }

// List has the seeds, with the founder first.
type List []Seed

// Address returns the address of the seed with that name, or "".
func (l List) Address(name string) string {
	if i := slices.IndexFunc(l, func(s Seed) bool { return s.Name == name }); i >= 0 {
		return l[i].Address
	}
	return ""
}

// Server is an engine that also answers the requests to join. It is a cluster.Member.
type Server struct {
	*engine.Engine
	seeds   List
	options engine.Options
	waits   func(context.Context, error)
}

// Open is [engine.Open]. If this is the first seed and it is empty, Open waits until it knows whether
// a cluster exists, and otherwise founds one. With seeds, options needs a Cluster and a Logger.
// Open and [Server.Await] call waits with the cause, each time before they try again.
//
// Start the network only afterwards. If two servers each take themselves for the first, neither
// then answers the other, and neither founds a cluster.
func Open(ctx context.Context, seeds List, options engine.Options, waits func(context.Context, error)) (_ *Server, err error) {
	s := &Server{seeds: seeds, options: options, waits: waits}
	if s.Engine, err = engine.Open(options); err != nil {
		return nil, err
	} else if len(seeds) == 0 || seeds[0].Name != options.Name || s.ClusterID() != "" {
		return s, nil
	}
	var members List
	err = s.retry(ctx, func() (err error) {
		members, err = s.survey(ctx)
		return err
	})
	if err != nil {
		s.Close() // err is the cause
		return nil, err
	} else if len(members) > 0 {
		return s, nil
	}

	options.Logger.Info("founding a cluster, since all seeds are empty")
	founder := *options.Cluster
	founder.Bootstrap, options.Cluster = true, &founder
	if err := s.Close(); err != nil {
		return nil, err
	} else if s.Engine, err = engine.Open(options); err != nil {
		return nil, err
	}
	return s, nil
}

// survey returns the other seeds that are in a cluster. It returns none and no error only if all
// other seeds have said that they are empty.
func (s *Server) survey(ctx context.Context) (members List, err error) {
	ctx, cancel := context.WithTimeout(ctx, askFor)
	defer cancel()
	answers, errs := make([]*peerpb.PeerResponse, len(s.seeds)), make([]error, len(s.seeds))
	var calls sync.WaitGroup
	for i, seed := range s.seeds {
		if seed.Name != s.options.Name {
			calls.Go(func() {
				answers[i], errs[i] = s.call(ctx, seed, &peerpb.PeerRequest{Request: &peerpb.PeerRequest_Identify{Identify: new(peerpb.Identify)}})
			})
		}
	}
	calls.Wait()
	var cluster string
	for i, seed := range s.seeds {
		switch who := answers[i].GetIdentify(); {
		case errs[i] != nil || seed.Name == s.options.Name:
		case who.GetPeer().GetName() != seed.Name:
			errs[i] = fmt.Errorf("the server at %s has the name %.60q, want %q", seed.Address, who.GetPeer().GetName(), seed.Name)
		case who.ClusterId == "":
		case cluster != "" && who.ClusterId != cluster:
			return nil, fmt.Errorf("the seeds %s and %s are in different clusters: stop the wrong one", members[0].Name, seed.Name)
		default:
			cluster, members = who.ClusterId, append(members, seed)
		}
	}
	if len(members) > 0 {
		return members, nil
	}
	return nil, errors.Join(errs...)
}

func (s *Server) call(ctx context.Context, to Seed, req *peerpb.PeerRequest) (*peerpb.PeerResponse, error) {
	response, err := s.options.Cluster.Network.Call(ctx, &pb.Peer{Name: to.Name, PeerAddress: to.Address}, req)
	if err == nil && response.GetError() != "" {
		return nil, fmt.Errorf("%s refuses: %s", to.Name, response.Error)
	}
	return response, err
}

// Await returns once this server may take clients: it is a member, and its cluster has had a log.
// The coordinator creates firstLog once [Min] members vote. The network must run.
func (s *Server) Await(ctx context.Context, firstLog string) error {
	return s.retry(ctx, func() error {
		if s.ClusterID() == "" {
			return s.join(ctx)
		}
		// A member that still replays the meta log looks new, until the barrier.
		if s.IsNew() && s.Coordinator().Here && s.voters(ctx) >= Min && s.Barrier(ctx) == nil && s.IsNew() {
			if _, err := s.CreateLog(firstLog, nil); err != nil {
				return err
			}
		}
		if s.IsNew() {
			return fmt.Errorf("this member knows no log yet; a new cluster gets its first one when %d members vote", Min)
		}
		return nil
	})
}

func (s *Server) voters(ctx context.Context) int {
	return len(slices.DeleteFunc(s.Status(ctx).Members, func(m *pb.Member) bool { return !m.Settled || m.Learner || m.Leaving }))
}

// join asks the seeds in turn to add this server. It returns why this server is still no member.
func (s *Server) join(ctx context.Context) error {
	members, err := s.survey(ctx)
	if err == nil && len(members) == 0 {
		return fmt.Errorf("the first seed, %s, has founded no cluster", s.seeds[0].Name)
	}
	for _, member := range members {
		ctx, cancel := context.WithTimeout(ctx, joinFor)
		_, refusal := s.call(ctx, member, &peerpb.PeerRequest{Hello: &peerpb.Hello{From: s.Self()}, Request: &peerpb.PeerRequest_Join{Join: new(peerpb.Join)}})
		if cancel(); refusal == nil {
			return errors.New("the cluster has added this server, and has not reached it yet")
		}
		err = errors.Join(err, refusal)
	}
	return err
}

// Answer is [engine.Engine.Answer]. With TLS, the network has checked the name in the hello.
func (s *Server) Answer(ctx context.Context, req *peerpb.PeerRequest) *peerpb.PeerResponse {
	if req.GetJoin() == nil {
		return s.Engine.Answer(ctx, req)
	} else if err := s.admit(ctx, req.GetHello().GetFrom()); err != nil {
		return &peerpb.PeerResponse{Error: reason.Text(err.Error())}
	}
	return new(peerpb.PeerResponse)
}

// admit adds a server, in place of the member that has its name. AddMember calls the server back,
// and checks that it is empty.
func (s *Server) admit(ctx context.Context, p *pb.Peer) error {
	if len(s.seeds) == 0 {
		return errors.New("it runs without --seeds, so only tidemark members add or replace changes its members")
	} else if err := s.Barrier(ctx); err != nil {
		return err
	}
	members := s.Members()
	i := slices.IndexFunc(members, func(m *pb.Peer) bool { return m.Name == p.GetName() })
	switch {
	case i < 0:
	case members[i].ServerId == p.ServerId:
		return nil // a repeated request
	case slices.ContainsFunc(s.Peers(), func(live *pb.Peer) bool { return live.Id == members[i].Id }):
		return fmt.Errorf("the member %s still runs at %s: give each server its own --name", p.Name, members[i].PeerAddress)
	}
	err := s.AddMember(ctx, &pb.AddMemberRequest{Id: p.GetName(), PeerAddress: p.GetPeerAddress(), Replace: i >= 0})
	if err == nil {
		s.options.Logger.Info("added a server at its request", "member", p.Name, "address", p.PeerAddress, "replaces", i >= 0)
	}
	return err
}

// retry calls try until it succeeds, ctx ends, or the member stops. It logs why it waits.
func (s *Server) retry(ctx context.Context, try func() error) error {
	for due := time.Now().Add(time.Second); ; {
		err := try()
		if err == nil {
			return nil
		} else if time.Now().After(due) && ctx.Err() == nil {
			due = time.Now().Add(quietFor)
			s.options.Logger.Warn("waiting for the cluster of --seeds", "cause", strings.ReplaceAll(err.Error(), "\n", "; "))
		}
		s.waits(ctx, err)
		select {
		case <-time.After(retryEvery):
		case <-s.Down():
			return fmt.Errorf("this member has stopped: %w", s.Err())
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
