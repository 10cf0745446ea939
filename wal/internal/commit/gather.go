package commit

import (
	"runtime"
	"time"
)

// gather leaves the lead free for a moment, so that more committers share the next fsync.
//
// The committers that a turn released often append again at once. If the first of them led
// immediately, the others would miss its fsync. The committers would split into two groups
// that alternate: half of them per fsync, at twice the latency. Other logs do that. Here
// the last expected committer leads:
//
//	committer A                          committer B
//	leads, settles: two were released    is woken
//	appends 9, waits: B is expected      appends 10: all are there
//	                                     leads for both
//
// Waiting committers are parked. They do not yield: a yield returns only after the computing
// goroutines in the run queue have run, for up to 10 ms each. A goroutine that is woken by
// another one runs much sooner.
//
// In a relaxed log only the sync waits. A caller that needs only a write leads at once, and writes for the committers too.
//
// All of it is under Line.mu.
type gather struct {
	off  bool // no committer waits for others
	left int  // committers that the last turn released or left waiting

	// expected is how many committers must wait before one of them leads. It rises to left,
	// and falls when fewer committers come. After gatherProof complete waits, one miss alone
	// does not lower it: with a single processor, the others may be unable to run during an
	// fsync.
	expected int
	came     int // complete waits since expected rose or a committer was missing
	above    int // how many of the last turns had left above expected

	since time.Time     // when the current wait began; zero: there is none
	found int           // about how many committers waited before it began
	half  time.Duration // how long it took until half of the missing committers came; 0: they have not
	over  bool          // the wait has ended: a waiter or the flusher leads next

	sync     time.Duration // the duration of an fsync, smoothed
	credit   time.Duration // how much time waits may still lose
	gains    int           // waits that gained, since the last one that lost more than a full credit
	pause    time.Duration // the length of the last pause; 0 once the credit was full again
	resume   time.Time     // when the last pause ends
	granted  bool          // see grant
	pausedBy int           // the most committers that have caused a pause

	slow     int // complete waits in a row in which a crowd took longer than an fsync
	overlaps int // turns that are left without waits because of that

	// One timer serves many waits. A timer for each wait would wake a thread each time.
	ticking bool
	used    bool // a wait began since the last tick
}

// If all expected committers come, a wait gains the duration of an fsync, minus its own. If
// a committer is missing, the wait is a loss, and the timer ends it. That committer may have
// stopped, may do something else, or may get no processor. A fraction of each gain is credit
// for later losses. When the credit is used up, expected drops, and cannot rise during a
// pause. Pauses get longer up to gatherMost, until the credit is full again. So waits lose
// only a small share of all time. Gains beyond a full credit are saved: a busy machine stops
// committers for milliseconds, and a pause for that would halve the records of each fsync.
// One large loss after a long run of gains is free: a quota of processor time stops the whole process now and then.
const (
	gatherTime   = 400 * time.Microsecond // the timer ends a wait that is older than this,
	gatherEach   = 4 * time.Microsecond   // plus this for each waiting committer
	gatherTick   = time.Millisecond       // the period of the timer
	gatherProof  = 2                      // complete waits after which one miss is ignored
	gatherSteady = 32                     // turns after which a few more committers are expected
	gatherRun    = 128                    // gains after which one large loss is free
	gatherEarns  = 8                      // a gain, divided by this, is added to the credit,
	gatherCredit = 4 * time.Millisecond   // which is full at this,
	gatherSaves  = 32 * time.Millisecond  // and never more than this
	gatherPause  = 64                     // a pause is at least this many times the last loss
	gatherGrows  = 8                      // and this many times the last pause,
	gatherMost   = 10 * time.Second       // up to this length
	gatherStop   = time.Second            // a longer wait counts as this: the process was stopped

	gatherCrowd   = 128                    // so many committers are a crowd
	gatherOverlap = 64                     // turns after which a slow crowd gets another wait
	gatherBrisk   = 1500 * time.Nanosecond // committers that come at longer intervals have work of their own
)

// gathers reports whether the lead stays free, because n committers wait and more are
// expected. In a relaxed log only the sync waits, and others may lead meanwhile. Requires mu.
func (l *Line) gathers(n int) bool {
	g := &l.mu.gather
	if g.off || g.overlaps > 0 || n == 0 || n >= g.expected || l.mu.syncing {
		return false
	}
	if !l.Relaxed && (len(l.mu.queue.ops) == 0 || l.mu.waiters.others > 0) {
		return false // the next turn syncs anyway, or a caller needs the lead for something else
	}
	if g.since.IsZero() {
		g.begin()
		g.found = n - 1
		if !g.ticking {
			g.ticking = true
			time.AfterFunc(gatherTick, l.tick)
		}
	}
	if g.half == 0 && n >= (g.found+g.expected)/2 {
		g.half = time.Since(g.since)
	}
	return g.waits()
}

func (g *gather) begin() {
	g.since = time.Now()
	g.half = 0
	g.over = false
	g.used = true
}

// stop notes that the lead no longer stays free: a waiter or the flusher leads next.
func (g *gather) stop() { g.over = true }

// waits reports whether committers wait for more of them.
func (g *gather) waits() bool {
	return !g.since.IsZero() && !g.over
}

// tick ends a wait that takes too long. The timer runs only while there are waits.
func (l *Line) tick() {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := &l.mu.gather
	if !g.since.IsZero() && time.Since(g.since) >= gatherTime+running(l.mu.waiters.durable) {
		g.stop()
		if l.Relaxed && l.mu.waiters.durable == 0 { // all have left, so no sync will end the wait
			g.end(asProxy, 0)
		}
		if l.mu.freeLead != nil {
			l.passLead()
		}
	}
	g.ticking = g.used || !g.since.IsZero()
	if g.ticking {
		time.AfterFunc(gatherTick, l.tick)
	}
	g.used = false
}

// running returns how long n committers may use a processor between two appends.
func running(n int) time.Duration {
	return time.Duration(n) * gatherEach
}

// end ends the current wait, if any: a leader takes the queue, and n others wait.
func (g *gather) end(by leader, n int) {
	if by == asCommitter {
		n++
	}
	if !g.since.IsZero() {
		g.account(n, time.Since(g.since))
	}
	g.since = time.Time{}
}

// account updates credit and expected after a wait in which n committers came.
func (g *gather) account(n int, took time.Duration) {
	won, fallback := -took, n // fallback: the new expected if the credit is used up
	switch {
	case n >= g.expected:
		// Time in which committers arrive one after another is no loss: a processor was busy.
		won += g.sync + min(2*g.half, running(n))
		fallback = 1
		g.came++
		g.notePace()
	case g.over:
		if g.came < gatherProof {
			g.expected = n
		}
		g.came = 0
	default: // another caller needed the lead while the committers were on their way
		won += min(took, running(max(n-g.found, 0)))
	}
	if won >= 0 {
		g.gains++
		g.credit += min(won, max(gatherTime, running(n))) / gatherEarns
		if g.credit >= gatherCredit {
			g.credit = min(g.credit, g.mostCredit())
			g.pause = 0
		}
		return
	}
	if -won > gatherCredit {
		free := g.gains >= gatherRun
		g.gains = 0
		if free {
			return
		}
	}
	g.credit += won
	if g.credit < 0 {
		g.expected = fallback
		g.pause = max(gatherPause*min(-won, gatherStop), min(gatherGrows*g.pause, gatherMost))
		g.credit = min(g.pause/gatherPause, gatherCredit) / 4 // or the smallest loss would begin a longer pause
		g.resume = time.Now().Add(g.pause)
		g.pausedBy = max(g.pausedBy, g.left)
	}
}

// notePace notes how fast the committers of a complete wait came. If a crowd needs longer than an fsync, two groups
// are faster than one: the disk syncs one while the processors run the other. That does not hold for committers
// with work of their own: they keep the processors busy, and each further fsync takes time from them.
func (g *gather) notePace() {
	if 4*g.found > 3*g.expected { // too few were missing to tell
		return
	}
	all := g.timeForAll()
	if g.expected < gatherCrowd || all <= g.sync || all > time.Duration(g.expected)*gatherBrisk {
		g.slow = 0
		return
	}
	g.slow++
	if g.slow > gatherProof && runtime.GOMAXPROCS(0) > 1 {
		g.overlaps = gatherOverlap
	}
}

// timeForAll returns how long all expected committers would take to come, at the pace of the current wait.
func (g *gather) timeForAll() time.Duration {
	missing := g.expected - g.found
	return 2 * g.half * time.Duration(g.expected) / time.Duration(missing)
}

// mostCredit lets only many committers save. Few would spend it on one that comes now and then.
func (g *gather) mostCredit() time.Duration {
	return max(gatherCredit, gatherSaves*time.Duration(min(g.expected, 64))/64)
}

// settle updates expected after a turn that released that many waiters. n others wait.
// syncs has the durations of its fsyncs.
func (g *gather) settle(by leader, released, n int, syncs []time.Duration) {
	g.left = released + n
	if by == asCommitter {
		g.left++
	}
	g.overlaps = max(g.overlaps-1, 0)
	g.above++
	if g.left <= g.expected {
		g.above = 0
	} else if g.mayRise() {
		g.expected = g.left
		g.came = 0
		g.above = 0
		g.grant()
	}
	for _, took := range syncs {
		if g.sync == 0 {
			g.sync = took
		}
		g.sync += (took - g.sync) / 8
	}
}

// grant gives the first crowd its savings in advance. Its first waits often fail, since its goroutines
// are still starting.
func (g *gather) grant() {
	if g.expected >= gatherCrowd && !g.granted {
		g.credit = gatherSaves
		g.granted = true
	}
}

// mayRise reports whether expected rises to left, which is higher. Up to an eighth more committers
// must first prove steady. They may be background work that appends now and then: to wait for them
// would gain little, and to miss them stalls all others. A pause does not hold for a load with more
// than twice the committers.
func (g *gather) mayRise() bool {
	if g.left <= g.expected+g.expected/8 && g.above < gatherSteady {
		return false
	}
	return g.left > 2*max(g.pausedBy, 2) || !time.Now().Before(g.resume)
}
