package raft

import "time"

const (
	gatherFrom  = time.Millisecond      // after a shorter write, nothing waits: timers are too coarse
	gatherMost  = 25 * time.Millisecond // the longest wait
	gatherBytes = 256 << 10             // proposals of this size are worth a sync of their own
	gatherPause = 1024                  // the longest pause, in rounds
)

// gather holds a leader's proposals back for a moment, so that more of them share a round. A round
// is one write and one sync on each member.
//
// No round begins while the leader still writes the previous one. The new proposals would wait for
// that write anyway, and this way the members get fewer messages.
//
// When a round ends, its writers often append again at once. If the next round began without them,
// they would wait for that round, and then for their own. On a slow disk, a commit would take two
// syncs or more instead of one. So the next round waits until as many new proposals have come as
// the previous round had. It waits at most as long as the previous write took.
//
// If the proposals do not come, the wait has failed. A pause follows: some rounds do not wait. The
// pauses grow while the waits fail, so writers that do not return cost the others little.
type gather struct {
	writing int       // proposals of the round that is being written; 0: there is none
	began   time.Time // of that round

	expected int // proposals; 0: the next round does not wait
	until    time.Time

	pause, skip int // rounds: of the next pause, and left of this pause
}

// begin notes that a round with n proposals begins.
func (g *gather) begin(now time.Time, n int) {
	g.writing, g.began, g.expected = n, now, 0
}

// written notes that no write is under way, and that n proposals wait.
func (g *gather) written(now time.Time, n int) {
	switch took := now.Sub(g.began); {
	case g.writing == 0:
	case g.skip > 0:
		g.skip--
	case took >= gatherFrom && g.writing+n > 1:
		g.expected, g.until = g.writing+n, now.Add(min(took, gatherMost))
	}
	g.writing = 0
}

// wait returns how much longer n proposals wait for others.
func (g *gather) wait(now time.Time, n int) time.Duration {
	switch {
	case g.expected == 0:
	case n >= g.expected:
		g.pause = g.pause * 7 / 8
	case now.Before(g.until):
		return g.until.Sub(now)
	default:
		g.pause = min(2*g.pause+1, gatherPause)
		g.skip = g.pause
	}
	return 0
}

// gathers reports whether the queued proposals must wait. If so, the loop wakes when the wait ends.
func (g *Group) gathers() bool {
	if !g.Gather || !g.leadership.Here {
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
	if g.gather.written(now, n); n == 0 {
		return true // a proposal that comes just now gets a step of its own
	}
	wait := g.gather.wait(now, n)
	if wait > 0 {
		g.alarm.Reset(wait)
	}
	return wait > 0
}
