package commit

import (
	"sync"
	"time"

	"github.com/tidemark/tidemark/internal/spin"
	"github.com/tidemark/tidemark/wal/internal/tail"
)

// When the flusher works.
const (
	// WriteAfter is how long an append stays in the queue if no caller waits for it.
	WriteAfter = time.Millisecond
	// MarkAfter is how long the log must be idle before it writes a mark, which proves that the
	// last group is durable, and before it updates FRONT if that is due.
	MarkAfter = 100 * time.Millisecond
	// RestAfter is how long the log must be idle before it frees the memory of its buffers.
	RestAfter = 900 * time.Millisecond
)

// flusher is the goroutine that leads if no caller does. It writes appends without a waiting
// caller, and makes background syncs and marks. It ends when nothing is due, so thousands of logs
// that wait for their timers keep no stacks.
type flusher struct {
	timer *time.Timer // wakes it at due.armed
	work  func()      // is run; a go statement with it allocates nothing
	ended sync.WaitGroup

	running, stopped bool // under Line.mu
	attended         bool // the same: see Attend
}

// due says when the flusher has work. Each turn updates it.
type due struct {
	armed    time.Time // the flusher's timer; zero: it has none
	turned   time.Time // when the last turn ended
	appended time.Time // when the last append was written; zero: the buffers were freed since
	dirty    time.Time // with written != synced: when the oldest unsynced append was written
	ended    time.Time // when the ended segments need a sync; zero: there are none
	unmarked bool      // no mark proves the last group
	front    bool      // FRONT must name the newest segment
}

// note notes the end of the turn t.
func (d *due) note(t *lead, now tail.State) {
	d.turned = time.Now()
	d.dirty = now.Dirty
	d.ended = now.EndedDue
	d.unmarked = now.Unmarked
	d.front = now.FrontDue
	if len(t.Work.Ops) > 0 {
		d.appended = d.turned
	}
}

// hasOldSegments reports whether the ended segments had waited long enough for their sync when the last turn ended.
func (d *due) hasOldSegments() bool { return !d.ended.IsZero() && !d.turned.Before(d.ended) }

func (f *flusher) start(l *Line) {
	f.work = func() { f.run(l) }
	f.timer = time.AfterFunc(time.Hour, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		f.wake()
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	f.wake()
}

func (f *flusher) end(l *Line) {
	l.mu.Lock()
	f.stopped = true
	f.timer.Stop()
	l.mu.Unlock()
	f.ended.Wait()
}

// wake makes the goroutine call arm. Requires Line.mu.
func (f *flusher) wake() {
	if !f.running && !f.stopped {
		f.running = true
		f.ended.Add(1)
		go f.work()
	}
}

func (f *flusher) run(l *Line) {
	defer f.ended.Done()
	for l.arm() {
		l.flushDue()
	}
}

// wakeFlusher wakes the flusher if something is due before its timer ends. Requires mu, and that
// nobody leads.
func (l *Line) wakeFlusher(now time.Time) {
	switch at, work := l.dueAt(now); {
	case !work, !l.mu.due.armed.IsZero() && !at.Before(l.mu.due.armed):
	case at.After(now):
		l.setTimer(at, now)
	default:
		l.flusher.wake()
	}
}

// arm reports whether the flusher has work now. If not, it sets the timer, and the goroutine must
// end. If something is due and a goroutine leads, the leader does it, or wakes the flusher.
func (l *Line) arm() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	f, now := &l.flusher, time.Now()
	switch at, work := l.dueAt(now); {
	case work && at.After(now):
		l.setTimer(at, now)
	case work && l.mu.freeLead != nil:
		l.mu.due.armed = at
		return true
	default:
		l.mu.due.armed = time.Time{}
		f.timer.Stop()
	}
	f.running = false
	return false
}

// setTimer makes the flusher wake at that time. Requires mu.
func (l *Line) setTimer(at, now time.Time) {
	l.mu.due.armed = at
	l.flusher.timer.Reset(at.Sub(now))
}

// dueAt returns when the flusher must do something, or false. Requires mu.
func (l *Line) dueAt(now time.Time) (at time.Time, work bool) {
	at, work = l.writeAt(now)
	if rest, rests := l.restAt(); rests && (!work || rest.Before(at)) {
		return rest, true
	}
	return at, work
}

// writeAt returns when the flusher must write or sync, or false. Requires mu.
func (l *Line) writeAt(now time.Time) (at time.Time, work bool) {
	switch q := &l.mu.queue; {
	case l.mu.failed != nil, l.mu.closed, !l.Relaxed && l.mu.gather.waits():
		return at, false
	case len(q.buf) > WriteSize, l.passiveWaits(), l.syncer.Finished():
		return now, true
	case len(q.ops) > 0 && q.since.IsZero():
		return now.Add(l.writeAfter()), true
	case len(q.ops) > 0:
		return q.since.Add(l.writeAfter()), true
	case l.mu.syncing:
		return at, false
	case l.mu.written == l.mu.synced:
		return l.mu.due.turned.Add(MarkAfter), l.mu.due.front || l.mu.due.unmarked
	case l.SyncAfter == 0:
		return l.mu.due.ended, !l.mu.due.ended.IsZero()
	}
	return l.mu.due.dirty.Add(l.SyncAfter), true
}

// Attend says that a caller soon waits for each append. So the flusher need not hurry to write them.
func (l *Line) Attend() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.flusher.attended = true
}

// writeAfter returns how long an append stays in the queue if no caller waits for it. Requires mu.
func (l *Line) writeAfter() time.Duration {
	if l.flusher.attended {
		return MarkAfter // in a busy log, the timer for the mark ends sooner, so no append has to move it
	}
	return WriteAfter
}

// passiveWaits reports whether a caller that cannot lead needs a leader. Requires mu.
func (l *Line) passiveWaits() bool {
	return l.mu.riders.n > 0 && !l.syncWaits() || l.needsLeader(true) != nil
}

// syncDue reports whether SyncAfter has passed since the oldest unsynced write. Requires mu.
func (l *Line) syncDue() bool {
	return l.SyncAfter != 0 && !l.mu.syncing && l.mu.written != l.mu.synced && time.Since(l.mu.due.dirty) >= l.SyncAfter
}

// restAt returns when to free the buffers and the watches. rests is false if they are free, or in use. Requires mu.
func (l *Line) restAt() (at time.Time, rests bool) {
	inUse := len(l.mu.queue.ops) > 0 || l.mu.riders.n+l.mu.turnRiders.n > 0
	return l.mu.due.appended.Add(RestAfter), !l.mu.due.appended.IsZero() && !inUse && !l.mu.closed
}

// flushDue leads, if something is due and nobody else leads.
func (l *Line) flushDue() {
	l.mu.Lock()
	now := time.Now()
	if at, work := l.dueAt(now); !work || l.mu.freeLead == nil || now.Before(at) {
		l.mu.Unlock()
		return
	}
	if rest, rests := l.restAt(); rests && !now.Before(rest) {
		t := l.beginRest()
		l.mu.Unlock()
		t.Rest()
		l.settle(t, want{seq: nothing})
		return
	}
	idle := l.isIdle()
	front := idle && l.mu.due.front
	t := l.begin(l.take(), want{seq: nothing, durable: front && l.Relaxed})
	l.mu.Unlock()
	spin.GrowStack()
	t.loss = t.Write()
	if front && !l.Relaxed {
		t.Sync()
	}
	if idle {
		t.MarkLater()
	}
	l.settle(t, want{seq: nothing})
}

// isIdle reports whether all appends are durable, and a leader has noted that. Requires mu.
func (l *Line) isIdle() bool {
	return len(l.mu.queue.ops) == 0 && l.mu.written == l.mu.synced && !l.syncer.Finished()
}

// beginRest frees the buffers, and begins a turn in which the tail frees its own. Requires mu, and
// that nobody leads.
func (l *Line) beginRest() *lead {
	l.mu.due.appended = time.Time{}
	l.mu.queue, l.mu.spare = queue{}, queue{}
	l.mu.queue.clear()
	l.mu.waiters.forget()
	l.mu.watches.dropAll()
	t := l.take()
	t.beginOther()
	return t
}
