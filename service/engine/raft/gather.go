package raft

import (
	"time"

	"github.com/tidemark/tidemark/service/internal/gather"
)

const (
	gatherMost  = 25 * time.Millisecond // the longest wait
	gatherBytes = 256 << 10             // proposals of this size are worth a sync of their own
	aloneAfter  = 3                     // rounds of one group in a row
)

// rounds holds a leader's proposals back for a moment, so that more of them share a round. A round
// is one write and one sync on each member.
//
// No round begins while the leader still writes the previous one. The new proposals would wait for
// that write anyway, and this way the members get fewer messages. The next round then waits for the
// writers of the previous one, at most as long as its write took. Package gather says why.
type rounds struct {
	writing int       // proposals of the round that is being written; 0: there is none
	began   time.Time // of that round
	next    gather.Wait
}

// begin notes that a round with n proposals begins.
func (r *rounds) begin(now time.Time, n int) {
	r.writing, r.began = n, now
	r.next.End()
}

// written notes that no write is under way, and that n proposals wait.
func (r *rounds) written(now time.Time, n int) {
	if took := now.Sub(r.began); r.writing > 0 && took >= gather.MinRound {
		r.next.Expect(r.writing, n, now.Add(min(took, gatherMost)))
	}
	r.writing = 0
}

// streak is the group that has begun the last rounds of a loop. Only a group that is alone gathers.
// Among several, a writer may go on in another one, and the journal joins their syncs anyway.
type streak struct {
	group  uint64
	rounds int
}

func (s *streak) note(group uint64) {
	if s.group != group {
		*s = streak{group: group}
	}
	s.rounds = min(s.rounds+1, aloneAfter)
}

func (s streak) isAlone(group uint64) bool { return s == streak{group, aloneAfter} }

// gathers reports whether the queued proposals must wait. If so, the loop wakes when the wait ends.
func (g *Group) gathers() bool {
	if !g.Gather || !g.leadership.Here || !g.loop.streak.isAlone(g.ID) {
		return false
	}
	g.mu.Lock()
	n, size := len(g.mu.proposals), g.mu.proposed
	g.mu.Unlock()
	if size >= gatherBytes {
		return false
	} else if len(g.writes) > 0 {
		return true
	}
	now := time.Now()
	if g.rounds.written(now, n); n == 0 {
		return true // a proposal that comes just now gets a step of its own
	}
	wait := g.rounds.next.Left(n, now)
	if wait > 0 {
		g.alarm.Reset(wait)
	}
	return wait > 0
}
