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
// the job, since appends wait for it. In a relaxed log it runs without the lead, and other leaders write
// meanwhile:
//
//	leader A                   the job                 leader B
//	writes 7, starts a job
//	for all up to 7; settles   syncs 1.seg             writes 8 to 1.seg; settles
//	                           syncs 2.seg             rotates to 3.seg, writes 9
//	                           is done                 notes that 7 is durable
//
// One job runs at a time. No watermark claims a segment before all earlier ones are synced, or dropped. So
// a watermark proves those too. Each opening group says how far the segment before it was durable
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

	dead    []fileSync // before files: the truncation drops them, so they need a sync only if it fails
	spares  bool       // the job makes no op durable, and has no files: see lazy.go
	opening fileSync   // with spares: the segment whose opening the job syncs; zero: none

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
	if j.truncates {
		j.setDeadAside()
	}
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

// setDeadAside moves the files that the truncation drops to j.dead.
func (j *job) setDeadAside() {
	for len(j.files) > 0 && j.files[0].writer.Header().ID < j.to.Oldest {
		j.dead = append(j.dead, j.files[0])
		j.files = slices.Delete(j.files, 0, 1)
	}
}

// run syncs the segments, and then writes FRONT if j.writes. Nothing else may write FRONT
// meanwhile.
func (j *job) run(t *Tail) {
	if j.opening.writer != nil {
		j.err = j.opening.run()
	}
	j.syncFrom(0)
	if j.err != nil {
		return
	}
	if j.writes {
		j.frontErr = t.updateFront(&j.front, j.to)
	} else if j.announces {
		j.frontErr = t.changeFront(&j.front, j.to, (*frontfile.Front).Announce)
	}
	if j.frontErr != nil { // the dead segments may stay in the log
		synced := len(j.files)
		j.files = append(j.files, j.dead...)
		j.syncFrom(synced)
	}
}

// syncFrom syncs the files from that index on, until one fails.
func (j *job) syncFrom(at int) {
	for ; at < len(j.files) && j.err == nil; at++ {
		j.err = j.files[at].run()
	}
}

func (f *fileSync) run() error {
	start := time.Now()
	err := f.writer.SyncFile()
	f.took = time.Since(start)
	return err
}

// note notes what the last job has made durable. This is the commit point of every append that the
// job has synced. An error is fatal.
func (t *Tail) note() error {
	j := &t.syncer.job
	if j.err != nil {
		return j.err
	}
	for _, f := range j.files {
		t.supply.Synced(f.off - f.writer.Synced())
		f.writer.NoteSynced(f.off)
		t.tookSync(f)
	}
	if j.opening.writer != nil {
		t.noteOpened(j.opening.writer)
		t.tookSync(j.opening)
	}
	if !j.spares {
		t.dirty = j.began // the oldest append that is not durable was written later
		t.madeDurable(j.at, j.ended, j.drops)
	}
	if j.truncates { // it frees space, so it must not need any
		j.frontErr = t.updateFull(&j.front, j.to, j.frontErr)
	}
	if j.frontErr != nil && supply.IsFatal(j.frontErr) {
		return j.frontErr
	}
	if j.spares && j.truncates && j.frontErr == nil {
		t.retired = slices.DeleteFunc(t.retired, func(r retired) bool { return r.segment.ID < j.to.Oldest })
		t.chain.Durable.Store(max(t.chain.Durable.Load(), j.to.First-1)) // no crash changes what became of those records
	}
	t.noteFront(j)
	return nil
}

// tookSync counts the sync of one segment.
func (t *Tail) tookSync(f fileSync) {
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
