package tail

import (
	"cmp"
	"slices"
	"time"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/warnings"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/supply"
)

// This file syncs written groups. Each sync is a job. Unless the log is relaxed, the leader runs
// the job, since appends wait for it. In a relaxed log a goroutine runs it, and other leaders write
// meanwhile:
//
//	leader A                   the job                 leader B
//	writes 7, starts a job
//	for all up to 7; settles   syncs 1.seg             writes 8 to 1.seg; settles
//	                           syncs 2.seg             rotates to 3.seg, writes 9
//	                           is done                 notes that 7 is durable
//
// One job runs at a time. It syncs the segments in their order. So a synced segment proves that all
// earlier ones are synced too. Each opening group says how far the segment before it was durable
// (see package recovery).

// MaxAhead is how many ended segments of a relaxed log may wait for their sync or their seal. Each
// of them keeps a descriptor and an index. The next rotation waits.
const MaxAhead = 16

// job syncs all groups that were written before it was prepared, and serves the requests.
type job struct {
	files []fileSync // in the order of the log
	ended int        // the first ended of Tail.retired can be sealed after the job
	drops int        // the first drops of Tail.dropped can be removed after the job
	at    progress   // durable after the job
	began time.Time

	requests  int             // the first requests of Tail.requests are done after the job
	front     frontfile.Front // FRONT as it is in the file
	to        frontfile.Front // with writes: what the job writes to FRONT
	writes    bool
	truncates bool // to drops records or segments
	grows     bool // to has a new size of the newest file
	announces bool // the job writes to without a sync

	err      error // of a sync; fatal
	frontErr error // of the write of FRONT
}

// fileSync is the sync of one segment.
type fileSync struct {
	writer *segment.Writer
	off    int64 // where the segment ended when the job was prepared
	took   time.Duration
}

// prepare fills in the job for all groups that are not durable, and for all requests. The job also
// writes FRONT if that is due at the time front. prepare returns false if there is nothing to do.
func (t *Tail) prepare(front time.Time) bool {
	j := &t.syncer.job
	*j = job{files: j.files[:0], ended: len(t.retired), drops: len(t.dropped),
		at: t.written, began: time.Now(), requests: len(t.requests), front: t.front}
	for _, r := range t.retired {
		j.add(r.writer, r.end)
	}
	j.add(t.active, t.loose)
	t.planFront(j, front)
	return len(j.files) > 0 || j.writes || j.requests > 0
}

// needsSync reports whether w, which may be nil, is not synced up to end; 0: up to its last group.
func needsSync(w *segment.Writer, end int64) bool {
	return w != nil && w.Synced() < cmp.Or(end, w.Off())
}

// add adds the sync of w, if w needs one up to end.
func (j *job) add(w *segment.Writer, end int64) {
	if needsSync(w, end) {
		j.files = append(j.files, fileSync{writer: w, off: w.Off()})
	}
}

// run syncs the segments, and then writes FRONT if j.writes. Nothing else may write FRONT
// meanwhile.
func (j *job) run(t *Tail) {
	for i := range j.files {
		f, start := &j.files[i], time.Now()
		j.err = f.writer.SyncFile()
		if j.err != nil {
			return
		}
		f.took = time.Since(start)
	}
	if j.writes {
		j.frontErr = t.updateFront(&j.front, j.to)
	} else if j.announces {
		j.frontErr = t.changeFront(&j.front, j.to, (*frontfile.Front).Announce)
	}
}

// note notes what the last job has made durable. This is the commit point of every append that the
// job has synced. An error is fatal.
func (t *Tail) note() error {
	j := &t.syncer.job
	if j.err != nil {
		return j.err
	}
	for _, f := range j.files {
		t.tookSync(f)
	}
	t.dirty = j.began // the oldest append that is not durable was written later
	t.madeDurable(j.at, j.ended, j.drops)
	if j.truncates { // it frees space, so it must not need any
		j.frontErr = t.updateFull(&j.front, j.to, j.frontErr)
	}
	if j.frontErr != nil && supply.IsFatal(j.frontErr) {
		return j.frontErr
	}
	t.noteFront(j)
	return nil
}

// tookSync notes the sync of one segment.
func (t *Tail) tookSync(f fileSync) {
	t.supply.Synced(f.off - f.writer.Synced())
	f.writer.NoteSynced(f.off)
	t.counts.Syncs = append(t.counts.Syncs, f.took)
	if f.took > t.SlowSync {
		t.Logger.WarnContext(warnings.Harmless, "wal: slow sync", "took", f.took, "path", f.writer.Path())
	}
}

// madeDurable notes that all ops up to p are durable. It seals the first ended of the retired
// segments, and removes the first drops of the dropped ones.
func (t *Tail) madeDurable(p progress, ended, drops int) {
	t.seal(t.retired[:ended])
	t.retired = slices.Delete(t.retired, 0, ended)
	if t.synced.seq != p.seq || t.next.Pending() {
		t.synced = p
		t.publish()
		t.chain.Durable.Store(p.last)
	}
	t.remove(t.dropped[:drops])
	t.dropped = slices.Delete(t.dropped, 0, drops)
}

// noteClean notes that all ops are durable if no file needs a sync, as after an empty batch.
func (t *Tail) noteClean() {
	if t.syncer.running || t.written.seq == t.synced.seq || needsSync(t.active, t.loose) || len(t.retired) > 0 {
		return
	}
	t.madeDurable(t.written, 0, len(t.dropped))
}

// publish makes all written ops visible to readers.
func (t *Tail) publish() {
	if !t.next.Pending() {
		return
	}
	rewound := t.next.Rewound
	t.chain.Publish(&t.next, t.written.last, t.written.meta)
	for _, r := range rewound {
		t.Events.Truncated(t.chain.First.Load(), r.Next-1)
	}
	t.chain.News.Fire()
}

// syncAll makes all written groups durable, and serves the requests. An error is fatal.
func (t *Tail) syncAll() error { return t.syncUntil(time.Time{}) }

// syncUntil is syncAll. It also writes FRONT if that is due at the time front.
func (t *Tail) syncUntil(front time.Time) error {
	if t.failed != nil {
		return t.failed
	}
	if err := t.join(); err != nil {
		return err
	}
	t.prepare(front)
	t.syncer.job.run(t)
	return t.note()
}
