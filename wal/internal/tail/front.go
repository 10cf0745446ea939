package tail

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/tidemark/tidemark/internal/frontfile"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/supply"
)

// This file writes FRONT, which says where the log begins. FRONT also names a recent segment, and
// says how far its file has grown. So Open notices if that file is lost or cut short.

// retryFront is how long the Tail waits after an update of FRONT has failed, before the next one.
const retryFront = 10 * time.Second

// growth says that the file of a segment has become larger than its header says.
type growth struct {
	id   uint64
	size int64 // in bytes
}

// first returns what FirstLSN becomes when all written ops are visible.
func (t *Tail) first() LSN {
	for _, r := range slices.Backward(t.next.Rewound) {
		if r.All {
			return r.Next
		}
	}
	return t.chain.First.Load()
}

// frontOf returns the FRONT of the log as it is written, with first as its first LSN. The log needs
// no segment before the one with the id oldest.
func (t *Tail) frontOf(first LSN, oldest uint64) frontfile.Front {
	var f frontfile.Front
	list := t.next.Segments
	if len(list) > 0 {
		f = t.frontUpTo(t.newest(), first, list[list.From(oldest)].ID)
	} else {
		f = t.frontUpTo(nil, first, t.front.Oldest)
	}
	f.Skip = list.SkipTo(first, t.written.last, t.front.Skip)
	return f
}

// frontUpTo returns a FRONT that names no segment after newest, which may be nil. It has no skip, since that would say
// how far a segment is durable. oldest is the id of a segment.
func (t *Tail) frontUpTo(newest *chain.Segment, first LSN, oldest uint64) frontfile.Front {
	f := t.marked()
	f.First = first
	f.Oldest = oldest
	f.Skip = segment.Skip{}
	if newest != nil && newest.ID > f.Newest {
		f.Newest, f.NewestSize = newest.ID, 0
		f.NewestSalt = newest.Salt()
		f.Proved = 0
		f.Ready = 0
	}
	if t.grown.id == f.Newest {
		f.NewestSize = t.grown.size
	}
	return f
}

// updateFront replaces f by to, first in the file and then in memory. Readers of the file tell from
// Chain.FrontWrites that a write is under way.
func (t *Tail) updateFront(f *frontfile.Front, to frontfile.Front) error {
	return t.changeFront(f, to, (*frontfile.Front).Update)
}

// changeFront is updateFront with another way to write.
func (t *Tail) changeFront(f *frontfile.Front, to frontfile.Front, write func(*frontfile.Front, vfs.File, frontfile.Front) error) error {
	t.chain.FrontWrites.Add(1)
	defer t.chain.FrontWrites.Add(1)
	file, err := frontfile.Own(t.Dir, t.Path, filepath.Join(t.Path, segment.FrontName), t.frontFile, f)
	if errors.Is(err, vfs.ErrRemoved) {
		return &supply.FatalError{Err: err}
	}
	if err != nil {
		return &supply.NotReadyError{Err: err}
	}
	t.frontFile = file
	return write(f, file, to)
}

// updateFull repeats an update of FRONT that has returned err, if the disk was too full for it. The
// second one has the spare space of FRONT, and nothing else of the log takes space meanwhile. So
// TruncateFront works on a full disk. Only the leader may call it, while no sync runs.
func (t *Tail) updateFull(f *frontfile.Front, to frontfile.Front, err error) error {
	if !vfs.IsFull(err) || supply.IsFatal(err) {
		return err
	}
	t.supply.Alone(func(freed bool) {
		if f.Yield(t.frontFile) || freed {
			err = t.updateFront(f, to)
			_ = f.Restock(t.frontFile) // the file system may free the old blocks only later
		}
	})
	return err
}

// writeFront writes FRONT at once. All written groups must be durable.
func (t *Tail) writeFront(to frontfile.Front) error {
	err := t.updateFull(&t.front, to, t.updateFront(&t.front, to))
	if err == nil {
		t.frontDue = time.Time{}
	}
	return t.classify(err)
}

// restockFront reserves the spare space of FRONT again, if a truncation on a full disk has used it.
// The leader calls it before it writes appends, since those would take the space. The error says
// that the disk is still full.
func (t *Tail) restockFront() error {
	if t.syncer.running { // it may write FRONT
		return nil
	}
	return t.front.Restock(t.frontFile)
}

// planFront decides what the job j writes to FRONT: the truncations of the requests, and the newest
// segment if that is due at the time now. Before that, the first job that makes an op of that segment
// durable announces the segment, which takes no sync. So Open notices its loss after a process crash.
// A job announces a growth of the file in the same way.
func (t *Tail) planFront(j *job, now time.Time) {
	first, oldest := t.first(), uint64(0)
	for _, q := range t.requests {
		if q.first >= first {
			first = q.first
			oldest = max(oldest, q.oldest)
			j.truncates = true
		}
	}
	due := !t.frontDue.IsZero() && (len(t.requests) > 0 || !now.Before(t.frontDue))
	j.writes = due || j.truncates
	if t.written.seq != t.synced.seq {
		isNew := !t.frontDue.IsZero() && t.newest().ID > t.announced
		j.grows = t.planGrowth()
		j.announces = !j.writes && (isNew || j.grows)
	}
	if j.announces {
		t.announced = t.newest().ID
	}
	if j.writes || j.announces {
		j.to = t.frontOf(first, oldest)
	}
}

// planGrowth reports whether the next job makes a larger size of the active segment durable. From
// then on each FRONT has that size. The job syncs the segment before anything writes FRONT.
func (t *Tail) planGrowth() bool {
	w := t.active
	if !needsSync(w, t.loose) || w.Reserved() <= w.Header().Size {
		return false
	}
	before := t.grown
	t.grown = growth{id: w.Header().ID, size: w.Reserved()}
	return t.grown != before
}

// noteFront notes what the job j has written to FRONT, and answers the requests of j. All that they
// waited for is durable.
func (t *Tail) noteFront(j *job) {
	if j.writes || j.announces {
		t.front = j.front
	}
	if t.Early && (j.writes || j.announces) && t.active != nil { // this may have been the first sync
		t.supply.MakeAhead(t.active)
	}
	err := j.frontErr
	if missed := err != nil || !t.front.Settled(); j.grows && missed && t.frontDue.IsZero() {
		t.frontDue = time.Now()
	}
	switch {
	case j.announces: // after an error, the update that is due reports it
	case err != nil:
		err = t.classify(err)
		if !t.frontDue.IsZero() {
			t.Logger.Warn("wal: FRONT could not be updated to name the newest segment; the log tries again later", "err", err)
			t.frontDue = time.Now().Add(retryFront)
		}
	case j.writes:
		if t.newest().ID <= t.front.Newest { // else a segment has begun since
			t.frontDue = time.Time{}
		}
		if j.truncates {
			t.dropFront(j.to.First, j.to.Oldest)
		}
	}
	t.answer(j.requests, nil, err)
}

// TruncateFront makes q a request for a log that begins with record first, in the last segment that
// may have that record. If that drops neither a record nor a segment, q stays as it is. All earlier
// ops must be written. The caller then passes q to [Tail.Ask]. For the error, see [Unread].
func (t *Tail) TruncateFront(q *Request, first LSN) error {
	list, was := t.next.Segments, t.first()
	if first < was || len(list) == 0 {
		return nil
	}
	at := len(list) - 1 // TruncateFront never removes the newest segment, since it has the meta
	var err error
	if first <= t.written.last && len(list) > 1 {
		at, err = list.At(first)
	}
	if errors.Is(err, segment.ErrUnreadable) { // at may be a segment too early
		err = nil
	}
	if t.needs != 0 && !t.newest().Written { // no new segment has the end, the salt and the meta yet
		at = min(at, list.From(t.needs))
	}
	at = t.chain.Holds.Oldest(list, at)
	switch {
	case first == was && (err != nil || at == 0):
		return nil
	case err != nil:
		return Unread("TruncateFront", first, err)
	}
	q.first, q.oldest = first, list[at].ID
	return nil
}

// Sweep is TruncateFront to the first LSN that the log has. It drops the segments that a
// [chain.SegmentHold] no longer needs.
func (t *Tail) Sweep(q *Request) error { return t.TruncateFront(q, t.first()) }

// Unread returns the error of a truncation to lsn if the segment with that record could not be
// read, because of err. what is the name of the call. The result is ErrNotReady, unless the segment
// is damaged or of a newer version.
func Unread(what string, lsn LSN, err error) error {
	if errors.Is(err, segment.ErrCorrupt) || errors.Is(err, segment.ErrVersion) {
		return fmt.Errorf("wal: %s to LSN %d: %w", what, lsn, err)
	}
	return fmt.Errorf("%w: %s to LSN %d: %w", ErrNotReady, what, lsn, err)
}

// dropFront makes first the first LSN, and removes the segments before the one with the id oldest.
// FRONT must say the same, and be durable.
func (t *Tail) dropFront(first LSN, oldest uint64) {
	if first > t.chain.First.Load() {
		t.chain.First.Store(first)
		defer t.Events.Truncated(first, t.written.last)
	}
	if at := t.next.Segments.From(oldest); at > 0 {
		dead := t.next.Segments[:at]
		t.next.Segments = slices.Clone(t.next.Segments[at:])
		t.chain.SetList(t.next.Segments)
		t.remove(dead)
	}
	t.chain.News.Fire()
}
