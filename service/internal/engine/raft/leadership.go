package raft

import (
	"context"
	"log/slog"

	etcd "go.etcd.io/raft/v3"
)

// Leadership says who leads a group, as far as this member knows.
type Leadership struct {
	Term   uint64
	Leader uint64 // the id of a member; 0: there is none, or it is transferring the leadership

	// Here is true if this member leads, and has applied all entries of earlier terms. While it is
	// true, raft takes each proposal for this term, in order.
	Here bool
}

// leaderships counts the groups of a loop for which Leadership.Here is true.
type leaderships struct {
	count   int
	version uint64 // rises if the set of these groups changes, or the term of one
}

func (l *leaderships) noteChange(old, next Leadership) {
	if old.Here || next.Here {
		l.version++
	}
	if old.Here {
		l.count--
	}
	if next.Here {
		l.count++
	}
}

// term returns raft's term. Within a step it may be newer than g.leadership.Term.
func (g *Group) term() uint64 { return g.node.BasicStatus().GetTerm() }

// updateLeadership announces raft's leader. This replica counts as the leader only while it can take proposals.
func (g *Group) updateLeadership() {
	status := g.node.BasicStatus()
	next := Leadership{Term: status.GetTerm(), Leader: MemberOf(status.Lead)}
	if status.RaftState == etcd.StateLeader {
		g.timers.ledAt = max(g.clock.now, 1) // 0 would mean never
		g.pin.noteLeading(next.Term, g.policy.Roster.GetVersion(), g.loop.clock.now)
		if status.LeadTransferee != 0 || g.log.applied.term != next.Term {
			g.announceNoLeader(next.Term)
			return
		}
		next.Here = true
	}
	g.leader = status.Lead
	g.announce(next)
}

func (g *Group) announceNoLeader(term uint64) {
	g.leader = etcd.None
	g.announce(Leadership{Term: term})
}

// announce tells the machine if the leadership has changed. The open reads then go to the new leader.
func (g *Group) announce(next Leadership) {
	if next == g.leadership {
		return
	}
	g.loop.leaderships.noteChange(g.leadership, next)
	level := slog.LevelDebug // thousands of groups may change at once: see Loop.Count
	if g.ID == metaGroup {
		level = slog.LevelInfo
	}
	if next.Here {
		g.Logger.Log(context.Background(), level, "leading", "epoch", next.Term)
	} else if g.leadership.Here && g.running {
		g.Logger.Log(context.Background(), level, "no longer leading", "epoch", g.leadership.Term)
	}
	g.leadership = next
	g.machine.Lead(next)
	if next.Leader != 0 {
		for _, r := range g.reads {
			g.requestReadIndex(r)
		}
	}
}
