// Package gather decides how long requests wait for others, so that more of them share a commit.
//
// A round is a group of requests that are committed together. When a round ends, its writers often
// append again at once. If the next round began without them, they would wait for that round, and
// then for their own. On a slow disk, a commit would take two syncs or more instead of one. So the
// next round waits until those writers are back, for a limited time.
//
// If they do not come back, the wait has failed. A pause follows: some rounds do not wait. The
// pauses grow while the waits fail, so writers that do not return cost the others little.
package gather

import "time"

// MinRound is the shortest round that is worth a wait. Timers are too coarse for shorter ones.
const MinRound = time.Millisecond

const maxPause = 1024 // rounds

// Wait is the wait before the next round. The zero value does not wait. It is not safe for
// concurrent use.
type Wait struct {
	expected int // requests; 0: the next round does not wait
	until    time.Time

	pause, skip int // rounds: of the next pause, and left of this pause
}

// Expect notes that a round has ended. writers is the number of its writers that may return, and
// queued is the length of the queue. The next round waits for them, at most until the given time.
// If it waits already, it keeps its first deadline.
func (w *Wait) Expect(writers, queued int, until time.Time) {
	if w.skip > 0 {
		w.skip--
		return
	}
	if w.expected == 0 {
		w.until = until
	}
	w.expected = max(w.expected, queued) + writers
}

// Left returns how much longer the queued requests wait. Once it has returned 0, the wait is over.
func (w *Wait) Left(queued int, now time.Time) time.Duration {
	switch {
	case w.expected <= 1: // a lone writer says nothing about the use of waiting
	case queued >= w.expected:
		w.pause = w.pause * 7 / 8
	case now.Before(w.until):
		return w.until.Sub(now)
	default:
		w.pause = min(2*w.pause+1, maxPause)
		w.skip = w.pause
	}
	w.End()
	return 0
}

// End ends the wait, because a round begins anyway.
func (w *Wait) End() { w.expected = 0 }
