package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/reason"
)

// leaderWait is how long a request waits for an election or a hand-over to end. A member that is
// cut off makes each request wait that long, before the client can try another member.
const leaderWait = 500 * time.Millisecond

const notAdded = "the server waits to be added to a cluster"

// inTouch reports whether this server is the leader, or has heard from it in the last second.
func (s *Server) inTouch(l engine.Leader) bool {
	return l.Here || l.Peer != nil && slices.ContainsFunc(s.config.Engine.Peers(), func(p *pb.Peer) bool { return p.Id == l.Peer.Id })
}

// awaitLeader returns the leader of p, once it is this server or one that a client can go to. After
// leaderWait, it returns what it has.
func (s *Server) awaitLeader(c *call, p engine.Partition) engine.Leader {
	for timeout := time.After(leaderWait); ; {
		changed, l := p.Changed(), p.Leader()
		if _, closed := p.Bounds(); closed != nil && !p.Stats().Remote || l.Here || s.inTouch(l) && l.Peer.Id != s.config.Engine.Self().Id {
			return l
		}
		select {
		case <-changed:
		case <-timeout:
			return l
		case <-c.ctx.Done():
			return l
		}
	}
}

// lead returns nil if this server may order the append. All appends of a stream must have the same
// epoch. Otherwise one could succeed after a change of the leader has dropped an earlier one.
func (s *Server) lead(c *call, p engine.Partition, req *pb.AppendRequest) error {
	l := p.Leader()
	if !l.Here && c.epoch == 0 {
		l = s.awaitLeader(c, p)
	}
	if c.epoch = cmp.Or(c.epoch, l.Epoch); l.Here && l.Epoch == c.epoch {
		return nil
	} else if _, closed := p.Bounds(); closed != nil {
		return closed
	}
	where := fmt.Sprintf("log %s, partition %d", cmp.Or(req.Log, DefaultLog), req.Partition)
	return cmp.Or[error](l.Err(where), reason.New(reason.NotLeader, "%s has had an election: open another stream", where))
}

// sharesAddress reports whether err names another member as the leader, at the address of this one.
// Both are then behind one balancer, and only a new connection can reach the leader.
func (s *Server) sharesAddress(err error) bool {
	info := reason.InfoOf(err)
	if info.GetLeaderAddress() == "" {
		return false
	}
	self := s.config.Engine.Self()
	return info.LeaderAddress == self.ClientAddress && info.LeaderId != self.Name
}

// refresh catches up with the changes of logs if a majority answers soon. Otherwise a list shows
// what this member knows, because an operator needs it most during an outage.
func (s *Server) refresh(ctx context.Context) error {
	e := s.config.Engine
	if e.ClusterID() == "" {
		return reason.New(reason.NotLeader, notAdded)
	} else if s.inTouch(e.Coordinator()) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		e.Barrier(ctx)
	}
	return nil
}
