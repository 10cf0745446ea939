package tail

import (
	"slices"
	"time"

	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
)

// This file keeps records that are dropped soon away from the disk. It is for a lazy log, in which no append has a time limit for its sync.
//
// Such a log lets ended segments wait for their sync. If a truncation drops one meanwhile, the log deletes the file, and the
// operating system never writes it. But FRONT may begin with a segment only once the opening of that segment is durable,
// since the opening has the meta and the first LSN. So the log syncs each new segment once, while that is almost empty:
//
//	write 2.seg    the opening
//	sync 2.seg     no watermark claims this sync, since that would prove 1.seg too
//	write 2.seg    more groups
//	write FRONT    the log begins with 2.seg
//	sync FRONT
//	remove 1.seg
//
// Before the sync of FRONT, a power loss finds a torn 1.seg, and ends the log there. After it, the files are as if the log had
// synced all groups up to that opening, and had then dropped 1.seg. So the recovery needs no rule for a lazy log.

// lazyAhead is how many ended segments may wait without a sync. Appends can fill as many again during that sync.
const lazyAhead = MaxAhead / 2

// lazyFor is how long an ended segment may wait. Linux writes it to the disk by then, so more time would save nothing.
const lazyFor = 30 * time.Second

// worthEnding is how many unsynced bytes of dropped records cost more than the syncs that make a new segment.
const worthEnding = 512 << 10

// endedAreDue reports whether the ended segments need a sync now, whatever their age.
func (t *Tail) endedAreDue() bool {
	if !t.Lazy || len(t.retired) == 0 {
		return len(t.retired) > 0
	}
	var unsynced int64
	for _, r := range t.retired {
		if !needsSync(r.writer, r.end) { // it only waits for the next opening, and then frees space
			return true
		}
		unsynced += r.end - r.writer.Synced()
	}
	return len(t.retired) >= lazyAhead || unsynced > t.supply.Patience()
}

// endedDue returns when the ended segments need a sync at the latest. It is zero if there are none.
func (t *Tail) endedDue() time.Time {
	if len(t.retired) == 0 {
		return time.Time{}
	}
	return t.retired[0].since.Add(lazyFor)
}

// openingIsDue reports whether the active segment needs the sync of its opening, since it follows segments that wait.
func (t *Tail) openingIsDue() bool { return len(t.retired) > 0 && !t.hasOpened(t.active) }

// hasOpened reports whether the opening of w is durable. w may be nil.
func (t *Tail) hasOpened(w *segment.Writer) bool {
	return w == nil || w.Synced() > segment.HeaderSize || slices.Contains(t.opened, w.Header().ID)
}

// noteOpened notes that a job has synced the opening of w.
func (t *Tail) noteOpened(w *segment.Writer) {
	t.opened = append(t.opened, w.Header().ID)
	if len(t.opened) > MaxAhead { // the oldest one is synced or dropped by now
		t.opened = slices.Delete(t.opened, 0, 1)
	}
}

// writerOf returns the writer of s if s is active or waits for its sync. Otherwise it returns nil.
func (t *Tail) writerOf(s *chain.Segment) *segment.Writer {
	if s == t.newest() {
		return t.active
	}
	if at := slices.IndexFunc(t.retired, func(r retired) bool { return r.segment == s }); at >= 0 {
		return t.retired[at].writer
	}
	return nil
}

// maySpare reports whether the next job may leave the written ops unsynced, if no caller waits for them. An archive
// must get all records, and a truncation at the back has ended the segments in a way that only a sync makes safe.
func (t *Tail) maySpare() bool {
	if t.endedAreDue() || slices.ContainsFunc(t.requests, func(q *Request) bool { return !q.saved }) {
		return false
	}
	if len(t.requests) == 0 {
		return true
	}
	return t.Lazy && t.active != nil && t.written.seq != t.synced.seq && t.rewound <= t.synced.seq && len(t.chain.Holds.All()) == 0
}

// prepareSparing is prepare for a job that makes no op durable. The job syncs an opening, and serves the requests.
func (t *Tail) prepareSparing() {
	j := &t.syncer.job
	*j = job{files: j.files[:0], spares: true, began: time.Now(), requests: len(t.requests), front: t.front}
	list := t.next.Segments
	first, at := t.first(), 0
	for _, q := range t.requests {
		first = max(first, min(q.first, t.synced.last+1)) // FRONT must never begin after the durable records of its oldest segment
		at = max(at, list.From(q.oldest))
	}
	if t.openingIsDue() {
		j.opening.writer = t.active
	}
	if w := t.writerOf(list[at]); at > 0 && w != nil {
		first = max(first, w.Base())
		if !t.hasOpened(w) { // the next job has the active one
			j.opening.writer = w
		}
	}
	if at > 0 || first > t.first() {
		j.writes = true
		j.truncates = true
		j.to = t.frontUpTo(t.newestDurable(at), first, list[at].ID)
	}
}

// newestDurable returns the newest segment that FRONT may name without a sync, if the log begins with the one at that index.
func (t *Tail) newestDurable(oldest int) *chain.Segment {
	list := t.next.Segments
	for _, s := range slices.Backward(list[oldest:]) {
		if w := t.writerOf(s); w == nil || w.Synced() > segment.HeaderSize {
			return s
		}
	}
	return list[oldest]
}

// IsWorthEnding reports whether a truncation that drops all records should end the active segment, so that it needs no sync.
func (t *Tail) IsWorthEnding() bool {
	return t.Lazy && t.active != nil && t.active.Off()-t.active.Synced() >= worthEnding
}

// EndDropped begins a new segment if a truncation to first drops all records, and that is worth it. If no segment is ready,
// or the disk is full, the truncation syncs the active one instead.
func (t *Tail) EndDropped(first LSN) {
	if first > t.written.last && t.IsWorthEnding() && len(t.retired) < lazyAhead && t.supply.IsReady() {
		_ = t.beginNext() // after a fatal error the Tail has failed
	}
}
