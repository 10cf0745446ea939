package tail

import (
	"slices"
	"time"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/segment"
	"github.com/tidemark/tidemark/wal/internal/chain"
	"github.com/tidemark/tidemark/wal/internal/supply"
)

// Work has the ops that the leader writes in one turn.
type Work struct {
	Buf  []byte // segment.GroupHeaderSize bytes of room, then the drafts of all ops
	Ops  []Op
	Sync bool // make these ops, and all earlier ones, durable

	retried bool // an op was written twice, since the disk was full: see writeFailed
}

// Op is one append.
type Op struct {
	Seq           uint64 // its position among all ops
	First         LSN    // of its first record; if it has none, of the next op's
	Records       int
	End           int  // where its drafts end in Work.Buf
	Waits         bool // a caller waits for it
	UsesKeptSpace bool // its records may take the space that the log leaves free

	Truncate Truncation
	Back     *segment.Pin // with TruncateBack: where the log ends after the truncation
	Meta     *codec.Meta  // nil: it sets none
}

// Truncation says which records an op drops before it adds its own.
type Truncation uint8

// The truncations.
const (
	TruncateNot  Truncation = iota // drop none
	TruncateBack                   // drop the records after Op.Back
	TruncateAll                    // drop all records
)

// Write writes the ops of Work, and syncs them if Work.Sync. If the disk was full or a file could
// not be made, Write returns a Loss. After any other error the Tail has failed, and Write returns
// nil: see [Tail.State].
func (t *Tail) Write() *Loss {
	work := &t.Work
	t.NoteSync()
	if t.failed != nil {
		return nil
	}
	_ = t.restockFront() // after an error the active segment may still have room
	t.rekeys = t.rekeys || len(work.Ops) > 0
	start := segment.GroupHeaderSize
	for done := 0; done < len(work.Ops); {
		n, err := t.writeGroup(work, start, work.Ops[done:])
		if err != nil {
			if loss, again := t.writeFailed(work, done, start, err); !again {
				return loss
			}
			continue
		}
		start = work.Ops[done+n-1].End
		done += n
		if t.Relaxed {
			t.publish()
		}
	}
	if work.Sync {
		t.Sync()
	}
	if t.failed == nil {
		t.noteClean()
	}
	return nil
}

// Sync makes all written ops durable. After an error the Tail has failed.
func (t *Tail) Sync() {
	if t.failed == nil {
		t.failed = t.syncUntil(time.Now())
	}
}

// writeGroup writes one group, with as many of ops as fit, and returns how many those are. It is at
// least one. Their drafts begin at start in work.Buf. writeGroup puts the group's header before them,
// over bytes that were written already.
func (t *Tail) writeGroup(work *Work, start int, ops []Op) (int, error) {
	var used, room int64
	if ops[0].Truncate == TruncateNot {
		room = t.activeRoom(int64(ops[0].End - start))
	}
	fresh := room == 0
	if fresh {
		used, room = segment.HeaderSize+supply.OpeningRoom, t.supply.NextSize(int64(ops[len(ops)-1].End-start))
	} else {
		used = t.active.Off()
	}
	n := fitting(ops, int64(start)+room-used-segment.GroupHeaderSize)
	end := ops[n-1].End
	if end == start && ops[0].Truncate == TruncateNot { // empty batches
		t.handed, t.written.seq = ops[n-1].Seq, ops[n-1].Seq
		return n, nil
	}
	drafts := work.Buf[start-segment.GroupHeaderSize : end : end]
	if err := t.allow(ops[:n], fresh, used+int64(len(drafts))); err != nil {
		return 0, err
	}
	if fresh {
		if err := t.openSegment(&ops[0], ops[n-1].Seq, drafts); err != nil {
			return 0, err
		}
	} else {
		if err := t.reserve(room, int64(len(drafts))); err != nil {
			return 0, err
		}
		if end == len(work.Buf) && t.active.Header().Reused() { // no drafts follow that Write could overwrite
			work.Buf = slices.Grow(work.Buf, segment.RestRoom)
			drafts = work.Buf[start-segment.GroupHeaderSize : end]
		}
		t.handed = ops[n-1].Seq
		if err := t.active.Write(drafts); err != nil {
			return 0, err
		}
	}
	t.wrote(ops[:n], int64(end-start))
	return n, nil
}

// allow returns an error if a group with ops would take the space that the log leaves free. It
// would end at off in the active segment or, with fresh, in the next one. A group without records
// may take that space: an engine needs truncations and metas to free more.
func (t *Tail) allow(ops []Op, fresh bool, off int64) error {
	switch {
	case !slices.ContainsFunc(ops, func(o Op) bool { return o.Records > 0 && !o.UsesKeptSpace }):
		return nil
	case fresh:
		return t.supply.Allow(nil, off)
	}
	return t.supply.Allow(t.active, off)
}

// recordsIn returns the number of records in the ops of one group.
func recordsIn(ops []Op) uint64 {
	last := &ops[len(ops)-1]
	return uint64(last.First-ops[0].First) + uint64(last.Records)
}

// fitting returns how many of ops go into one group, if its drafts may reach up to limit in
// Work.Buf. It is at least one. A truncation always begins a group.
func fitting(ops []Op, limit int64) int {
	n := 1
	for n < len(ops) && ops[n].Truncate == TruncateNot && int64(ops[n].End) <= limit {
		n++
	}
	return n
}

// wrote notes that one group with ops, and size bytes of frames, was written.
func (t *Tail) wrote(ops []Op, size int64) {
	p := &t.written
	if p.seq == t.synced.seq {
		t.dirty = time.Now()
	}
	for i := range ops {
		o := &ops[i]
		p.seq, p.last = o.Seq, o.First+LSN(o.Records)-1
		t.counts.Records += uint64(o.Records)
		if o.Meta != nil {
			p.meta = o.Meta
		}
	}
	t.grew()
	t.unmarked = t.active.Off()
	t.moveEdge()
	t.counts.Groups++
	t.counts.Bytes += uint64(size)
	t.supply.Wrote(size, recordsIn(ops), uint64(p.last+1-t.first()))
	t.supply.MakeAhead(t.active)
}

// grew notes the new end of the active segment.
func (t *Tail) grew() {
	t.next.SetEnd(t.newest(), t.active.Off())
	t.loose = 0
}

// newest returns the newest segment. The log must have one.
func (t *Tail) newest() *chain.Segment { return t.next.Segments[len(t.next.Segments)-1] }

// activeRoom returns how large the active segment may become, in bytes, when it takes a group with
// size bytes of frames. If the group must begin the next segment, activeRoom returns 0. An empty
// segment takes any group. The meta that a segment repeats at its start takes no room from records.
//
// A small segment of a relaxed log grows, up to the limit of the Supply, until the next one is
// ready. So appends do not wait for the syncs that make a segment.
func (t *Tail) activeRoom(size int64) int64 {
	w := t.active
	if w == nil {
		return 0
	}
	made, end := w.Header().Size, w.Off()+segment.GroupHeaderSize+size
	if w.Empty() || end <= made {
		return made
	}
	if grown := t.supply.Grow(w, end); grown > 0 {
		return grown
	}
	opening, _ := w.OpeningEnd()
	meta, grown := max(0, opening-segment.HeaderSize-segment.GroupHeaderSize-supply.OpeningRoom), made
	if t.Relaxed && !t.supply.IsReady() {
		grown = min(max(made, t.supply.Limit(size)), (end-meta+made-1)/made*made)
	}
	grown += meta
	if end > grown || t.supply.Allow(w, grown) != nil || w.Reserve(grown) != nil {
		return 0
	}
	return grown
}

// reserve enlarges the file of the active segment if a group of size bytes does not fit into room.
// One group may be larger than a segment.
func (t *Tail) reserve(room, size int64) error {
	w := t.active
	unit := w.Header().Unit
	need := (w.Off() + size + unit - 1) / unit * unit
	if need <= room {
		return nil
	}
	if err := t.supply.WithRoom(func() error { return w.Reserve(need) }); err != nil {
		return &supply.NotReadyError{Err: err}
	}
	return nil
}
