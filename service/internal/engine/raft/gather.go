package raft

import (
	"time"

	"github.com/tidemark/tidemark/service/internal/gather"
)

const (
	maxGatherWait  = 25 * time.Millisecond
	maxGatherBytes = 256 << 10 // proposals of this size are worth a sync of their own
	aloneRounds    = 3         // after so many rounds in a row, a group counts as the only busy one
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
	r.writing = n
	r.began = now
	r.next.End()
}

// noteWritten notes that no write is under way, and that n proposals wait.
func (r *rounds) noteWritten(now time.Time, n int) {
	if took := now.Sub(r.began); r.writing > 0 && took >= gather.MinRound {
		r.next.Expect(r.writing, n, now.Add(min(took, maxGatherWait)))
	}
	r.writing = 0
}

// lastRounds says which group has begun the last rounds of a loop. Only a group that is alone gathers.
// Among several, a writer may go on in another one, and the journal joins their syncs anyway.
type lastRounds struct {
	group  uint64
	inARow int // at most aloneRounds
}

func (r *lastRounds) note(group uint64) {
	if r.group != group {
		*r = lastRounds{group: group}
	}
	r.inARow = min(r.inARow+1, aloneRounds)
}

func (r *lastRounds) isAlone(group uint64) bool { return r.group == group && r.inARow == aloneRounds }

// gatherProposals reports whether the queued proposals must wait. If so, the group gets a step when the wait ends.
func (g *Group) gatherProposals() (gathering bool) {
	if !g.Gather || !g.leadership.Here || !g.loop.lastRounds.isAlone(g.ID) {
		return false
	}
	n, size := g.queuedProposals()
	if size >= maxGatherBytes {
		return false
	}
	if len(g.writes) > 0 {
		return true
	}
	now := time.Now()
	g.rounds.noteWritten(now, n)
	if n == 0 {
		return true // a proposal that comes just now gets a step of its own
	}
	wait := g.rounds.next.Left(n, now)
	if wait > 0 {
		g.gatherTimer.Reset(wait)
	}
	return wait > 0
}
