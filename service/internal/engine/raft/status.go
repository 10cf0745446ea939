package raft

import (
	"math"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	pb "github.com/tidemark/tidemark/service/gen/commitlog/v1"
	"github.com/tidemark/tidemark/service/internal/gen/peerpb"
)

// Count returns the numbers of groups that this member leads, and that get ticks.
func (l *Loop) Count() (leads, awake int) {
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	return l.leaderships.count, len(l.awake)
}

// Standing describes a group at one moment.
type Standing struct {
	Group uint64
	Leadership
	Applied uint64
	Seats   *pb.Seats // the configuration, as it is on the disk; do not change it
	Placed  bool      // the configuration follows a placement, and not the roster
	Joining bool      // see Group.Joining
}

// Survey returns the standing of all groups, by id.
func (l *Loop) Survey() []Standing {
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	all := make([]Standing, len(l.groups))
	for i, g := range l.groups {
		all[i] = Standing{
			Group:      g.ID,
			Leadership: g.leadership,
			Applied:    g.log.machineIndex,
			Seats:      g.members.durableConf,
			Placed:     g.members.isPlaced(),
			Joining:    g.Joining(),
		}
	}
	return all
}

// Leads returns the partitions that this member leads, and a stamp. If the stamp is still since, it returns nil.
func (l *Loop) Leads(since uint64) (leads *peerpb.Leads, stamp uint64) {
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	if since == l.leaderships.version {
		return nil, since
	}
	leads = new(peerpb.Leads)
	for _, g := range l.groups {
		if g.leadership.Here && g.ID != metaGroup {
			leads.Groups = append(leads.Groups, g.ID)
			leads.Terms = append(leads.Terms, g.leadership.Term)
		}
	}
	return leads, l.leaderships.version
}

// Voters returns the replicas that vote. The caller must not change them.
func (g *Group) Voters() []uint64 { return g.State().Seats.GetVoters() }

// Lagging returns the members with a replica that has not caught up. Only a leader knows any.
func (g *Group) Lagging() (members []uint64) {
	g.loop.stepMu.Lock()
	defer g.loop.stepMu.Unlock()
	for _, id := range replicasIn(g.members.conf) {
		if g.leadership.Here && id != g.Self && !g.isCaughtUp(id) {
			members = append(members, MemberOf(id))
		}
	}
	return members
}

// Needed returns the lowest index that a live follower may lack. Only a leader knows that: on any
// other member the result is math.MaxUint64.
func (g *Group) Needed() uint64 {
	g.loop.stepMu.Lock()
	defer g.loop.stepMu.Unlock()
	needed := uint64(math.MaxUint64)
	if g.running && g.node.BasicStatus().RaftState == etcd.StateLeader {
		g.node.WithProgress(func(id uint64, _ etcd.ProgressType, p tracker.Progress) {
			if id != g.Self && g.policy.isLive(id) {
				needed = min(needed, p.Match+1)
			}
		})
	}
	return needed
}

// End describes the end of a log.
type End struct {
	Fork            *pb.Fork
	Next, Committed uint64 // the offsets after the last entry, and after the last applied one
}

// End returns the end of the log. If the group runs, entries that are not durable yet count too,
// and Fork lacks the term.
func (g *Group) End() (end End, err error) {
	g.loop.stepMu.Lock()
	defer g.loop.stepMu.Unlock()
	err = catch(func() {
		term, _ := g.Stored().Term(g.log.last)
		end = End{
			Fork:      &pb.Fork{Group: g.ID, Index: g.log.last, Term: term, Commit: g.log.applied.index},
			Next:      g.log.lastHeader().Next(),
			Committed: g.log.applied.header.Next(),
		}
	})
	return end, err
}
