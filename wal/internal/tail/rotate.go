package tail

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/vfs"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/supply"
)

// This file begins segments.

// nameAfter is the delay before FRONT names an active segment that no seal will name: the first one
// of a run, and one that begins with a truncation at the back. Appends do not wait for that. After
// a full disk has ended the segment before, FRONT names the next one with its first sync.
const nameAfter = 100 * time.Millisecond

// openSegment begins the next segment, with drafts as its first records. o is the first op in
// drafts, and handed the position of the last one. If the segment gets no records, o is nil.
func (t *Tail) openSegment(o *Op, handed uint64, drafts []byte) error {
	if err := t.syncBeforeNext(o); err != nil {
		return err
	}
	pin, at := t.endFor(o)
	w, err := t.supply.Take(int64(len(drafts)), t.sealBound())
	if err != nil {
		return err
	}
	h := w.Header()
	opening := segment.Opening{Prev: pin, Irregular: t.irregular, Time: time.Now().UnixNano(), Compat: t.compat}
	if pin.ID == 0 || pin.ID != h.ID-1 {
		opening.Irregular = h.ID
	}
	if o.truncates() {
		opening.Compat |= segment.CompatTruncates
	}
	opening.SetPast(t.pastOf(h))
	base := t.written.last + 1
	if o != nil {
		base = o.First
		t.handed = max(t.handed, handed)
	}
	meta := t.renewedMeta()
	stored := cmp.Or(meta, &codec.Meta{})
	joined := o.truncates() && (o.Records > 0 || o.Meta != nil)
	if err := w.Open(opening, stored.Stored, stored.Codec, base, drafts, joined); err != nil {
		return t.abandon(w, err)
	}
	t.written.meta = meta
	t.follow(w, opening, at)
	if o.truncates() {
		t.truncated(o, pin, at)
	}
	t.counts.Rotations++
	t.grew()
	t.Events.Rotated(t.newest())
	return nil
}

// pastOf returns the past of the next segment, which has the header h.
func (t *Tail) pastOf(h segment.Header) segment.Past {
	p := t.past
	if t.front.Ended || t.compat&segment.CompatGivenUp != 0 { // a backup may have records that this log has lost
		p.History += max(1, uint16(h.Salt))
	}
	return p
}

// truncates reports whether o, which may be nil, truncates the log.
func (o *Op) truncates() bool { return o != nil && o.Truncate != TruncateNot }

// endFor returns where the log ends before o, and the index of the segment that has this end. If
// the log is empty there, the index is -1.
func (t *Tail) endFor(o *Op) (segment.Pin, int) {
	list := t.next.Segments
	switch {
	case o != nil && o.Truncate == TruncateAll:
		return segment.Pin{}, -1
	case o != nil && o.Truncate == TruncateBack:
		at := list.From(o.Back.ID)
		if at < len(list) && list[at].ID == o.Back.ID {
			return *o.Back, at
		}
		return segment.Pin{}, -1 // a TruncateFront has dropped it since
	case t.active != nil:
		return t.active.End(), len(list) - 1
	case t.pin.ID == 0:
		return segment.Pin{}, -1
	}
	return t.pin, len(list) - 1
}

// follow makes w the active segment, once its opening group is written. w follows the segment at
// index at; -1: none.
func (t *Tail) follow(w *segment.Writer, opening segment.Opening, at int) {
	old := t.active
	pin := opening.Prev
	list := t.next.Segments
	next := segment.Pin{ID: w.Header().ID, Salt: w.Header().Salt}
	t.before = segment.Pin{}
	switch newest := len(list) - 1; {
	case at < 0 || at < newest:
	case old != nil:
		t.retired = append(t.retired, retired{writer: old, segment: list[at], next: next, since: time.Now(), end: pin.Length})
	case t.undamaged && !t.passed && !t.front.Ended: // a checkpoint has no spare space, but it may have a seal
		t.retired = append(t.retired, retired{segment: list[at], end: list[at].End.Load()})
	}
	sealed := old != nil && pin.ID == old.Header().ID && pin.Length == old.Off()
	if !sealed { // no seal will name w, so FRONT must
		t.frontDue = time.Now().Add(t.nameDelay())
	}
	if sealed || old == nil && pin == t.pin {
		t.before = pin
	}
	t.dropped = append(t.dropped, list[at+1:]...)
	t.hasDropped = t.hasDropped || len(t.dropped) > 0
	t.next.Segments = slices.Concat(list[:at+1], chain.List{t.chain.Writing(w)})
	t.next.Relisted = true
	t.active = w
	t.pin = segment.Pin{}
	t.irregular = opening.Irregular
	t.past = opening.Past(next.ID)
}

// nameDelay returns how long FRONT may wait to name the segment that begins now: see nameAfter.
func (t *Tail) nameDelay() time.Duration {
	if isFirst := len(t.next.Segments) == 0 || !t.newest().Written; t.active != nil || isFirst {
		return nameAfter
	}
	return 0
}

// truncated notes that the active segment begins with the truncation of o. The log before it ends
// at pin, in the segment at index at; -1: the log before it is empty.
func (t *Tail) truncated(o *Op, pin segment.Pin, at int) {
	if at >= 0 {
		t.next.SetEnd(t.next.Segments[at], pin.Length)
	}
	t.next.Rewound = append(t.next.Rewound, chain.Rewind{Next: o.First, All: o.Truncate == TruncateAll})
	t.written.last = o.First - 1
	t.rewound = o.Seq
	if o.Truncate == TruncateAll {
		t.reset, t.resetTo = o.Seq, o.First
	}
}

// abandon gives up the segment w, since its opening group could not be written. If the log can go
// on, abandon removes the file and syncs the directory. So no part of the group comes back after a
// crash.
func (t *Tail) abandon(w *segment.Writer, err error) error {
	if cerr := w.Close(); cerr != nil {
		t.Logger.Warn("wal: an unused segment could not be closed", "path", w.Path(), "err", cerr)
	}
	if !vfs.IsNoSpace(err) && !vfs.IsNotOpen(err) {
		return err
	}
	if rerr := errors.Join(t.Dir.Remove(w.Path()), t.Dir.SyncDir(t.Path)); rerr != nil {
		return &supply.FatalError{Err: fmt.Errorf("%w; and removing it: %w", err, rerr)}
	}
	return &supply.NotReadyError{Err: err}
}

// Used returns the id of the newest segment if it has records, or if it is active and has got a meta. Otherwise it returns 0.
func (t *Tail) Used() uint64 {
	if len(t.next.Segments) > 0 && (t.newestHasRecords() || t.active != nil && !t.active.Empty()) {
		return t.newest().ID
	}
	return 0
}

// Rotate begins a new segment if the one with the given id is still the newest, or if the meta lacks the
// newest key. id is a result of Used. After ErrNoSpace or ErrNotReady the log goes on without a new
// segment.
func (t *Tail) Rotate(id uint64) error {
	if !t.rekey() && (id == 0 || t.Used() != id) {
		return nil
	}
	return t.beginNext()
}

// beginNext begins a segment without records, and shows it to readers. The errors are those of
// Rotate.
func (t *Tail) beginNext() error {
	err := t.openEmpty()
	if err == nil && t.Relaxed {
		t.publish()
	}
	return t.classify(err)
}

// openEmpty begins a segment without records.
func (t *Tail) openEmpty() error {
	err := t.openSegment(nil, 0, make([]byte, segment.GroupHeaderSize))
	if err == nil {
		t.unmarked = t.active.Off()
	}
	return err
}

// syncBeforeNext syncs all written groups before o begins a segment. If the log is relaxed and o
// truncates nothing, syncBeforeNext only keeps the number of ended segments without a sync at
// MaxAhead.
func (t *Tail) syncBeforeNext(o *Op) error {
	if !o.truncates() { // the next segment says that all of the active one is durable, its marks included
		t.loose = 0
	}
	if !t.Relaxed || o.truncates() {
		return t.syncAll()
	}
	if len(t.retired) < MaxAhead {
		return nil
	}
	if err := t.join(); err != nil || len(t.retired) < MaxAhead {
		return err
	}
	return t.syncAll()
}

// FindSpace makes the next segment, with room for an append of size bytes, before that append gets
// its position. If the disk is full, FindSpace waits for the files that are being removed. The
// error is ErrNoSpace or ErrNotReady, unless the Tail has failed.
func (t *Tail) FindSpace(size int64) error {
	err := t.syncBeforeNext(nil)
	if err == nil {
		err = t.join() // the running sync may write FRONT
	}
	if err == nil {
		err = t.supply.WithRoom(t.restockFront)
	}
	if err == nil {
		err = t.supply.Allow(nil, segment.HeaderSize+supply.OpeningRoom+segment.GroupHeaderSize+size)
	}
	if err == nil {
		err = t.supply.Prepare(size, t.sealBound())
	}
	return t.classify(err)
}
