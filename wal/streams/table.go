package streams

import (
	"errors"
	"fmt"
	"slices"

	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/wal"
)

type op = streamop.Op

// table is the state of all streams after the ops up to a position. It does no I/O. The writer,
// Open and a read-only set all change it with replay, so they cannot disagree.
type table struct {
	set     *Set // of the streams that the table creates
	applied LSN  // the position of the last op
	changed LSN  // the position of the last op that was no recap or pad

	byID   map[uint64]*Stream
	byName map[string]*Stream
	all    []*Stream // oldest first, with some deleted ones. Its entries never change, so it can be shared
	nextID uint64    // higher than that of any stream in the ops

	nameless map[uint64]bool // the ids of the streams that have a lostName
	deletes  uint64          // ops that have deleted a stream

	records   int64 // live records
	bytes     int64 // of their data
	described int64 // bytes of the describes of all streams

	// Counters, in bytes of the log.
	written int64 // of all ops
	dropped int64 // that callers have made dead
	metas   int64 // of the metas since the last record, as queue.keptMetas counts them

	lenient bool    // repair a stream if an op does not fit it
	lost    uint64  // ops that could not be read
	scratch []place // for fill
}

// state is what the table knows of one stream.
type state struct {
	first    LSN
	places   places
	meta     []byte
	metaLent bool   // a caller may have meta
	rewinds  uint64 // counts its backs and resets
	deleted  bool
	proof    proof
}

func (s *state) next() LSN { return s.first + LSN(s.places.len) }

// opBytes is about how many bytes an op takes in the log in addition to its body.
const opBytes = 32

// perOp is opBytes, with the bytes that encryption adds.
func (t *table) perOp() int64 { return opBytes + int64(t.set.codec.Overhead()) }

func newTable(s *Set, root streamop.Root) table {
	return table{set: s, applied: root.Start - 1, nextID: root.Next, lenient: s.options.AcceptLoss,
		byID: map[uint64]*Stream{}, byName: map[string]*Stream{}, nameless: map[uint64]bool{}}
}

// indexBytes returns about how many bytes an index takes in the log, with its recaps.
func (t *table) indexBytes() int64 {
	return 2 * (t.described + 4*t.records + (t.perOp()-opBytes)*int64(len(t.byID)))
}

// liveBytes returns about how many bytes the log would have without any dead ones.
func (t *table) liveBytes() int64 { return t.bytes + t.perOp()*t.records + t.indexBytes() }

// replay applies the ops of a recap up to position last, and returns the other ones. The first op
// has position applied+1.
func (t *table) replay(ops []byte, last LSN) (rest []byte, err error) {
	var o op
	for len(ops) > 0 && t.applied < last {
		if ops, err = o.DecodeBrief(ops); err == nil {
			err = t.apply(t.applied+1, &o)
		}
		if err != nil {
			return nil, t.set.corrupt(t.applied+1, err.Error())
		}
		t.applied++
	}
	return ops, nil
}

var errLostOp = errors.New("an earlier Open could not read this change: set Options.AcceptLoss again")

func (t *table) apply(pos LSN, o *op) error {
	t.written += int64(o.Size) + opBytes
	switch o.Kind {
	case streamop.Recap, streamop.Pad:
		return nil
	case streamop.Lost:
		if t.lost++; !t.lenient {
			return errLostOp
		}
		return nil
	case streamop.Meta:
		t.metas += int64(o.Size) + metaBytes
	case streamop.Append:
		t.metas = 0
	case streamop.Delete:
		t.deletes++
	}
	t.changed, t.nextID = pos, max(t.nextID, o.Stream+1)
	st := t.byID[o.Stream]
	switch {
	case o.Kind == streamop.Describe:
		return t.describe(st, pos, o)
	case st == nil && o.Kind == streamop.Append && t.lost > 0:
		st = t.create(o.Stream, streamop.Description{Name: lostName(o.Stream)}, o.LSN)
	case st == nil:
		return nil
	}
	return t.change(st, pos, o)
}

// change applies an op of the known stream st.
func (t *table) change(st *Stream, pos LSN, o *op) error {
	if err := t.fit(st, o); err != nil {
		return err
	}
	switch at := int(o.LSN - st.first); o.Kind {
	case streamop.Append:
		t.push(st, place{Pos: pos, Size: o.Size, Joined: o.Joined})
		st.wake()
		return nil
	case streamop.Move:
		t.move(st, pos, o)
		return nil
	case streamop.Places:
		return t.fill(st, pos, o)
	case streamop.Meta:
		t.described += int64(o.Size - len(st.meta))
		st.setMeta(o.Body)
	case streamop.Front:
		t.keep(st, at, st.places.len)
	case streamop.Back:
		t.back(st, o.LSN)
	case streamop.Reset:
		t.reset(st, o.LSN)
	case streamop.Delete:
		t.delete(st)
	}
	t.dropped += int64(o.Size) + t.perOp()
	return nil
}

// setMeta copies meta. It reuses the memory of the old one, unless a caller may have that or it is too large.
func (s *state) setMeta(meta []byte) {
	if s.metaLent || cap(s.meta) > 2*len(meta) {
		s.meta = nil
	}
	s.meta = append(s.meta[:0], meta...)
	s.metaLent = false
}

func cloneMeta(meta []byte) []byte { return append([]byte(nil), meta...) }

// fit returns an error if o contradicts the bounds of st, as it may after a lost op. A lenient
// table gives st the bounds that o implies instead.
func (t *table) fit(st *Stream, o *op) error {
	lowest, next := st.first, st.next()
	switch o.Kind {
	case streamop.Append:
		lowest = next
	case streamop.Front, streamop.Back:
	case streamop.Reset:
		lowest, next = 1, wal.MaxFirstLSN
	default:
		return nil
	}
	switch {
	case o.LSN != 0 && lowest <= o.LSN && o.LSN <= next:
	case !t.lenient || o.LSN == 0 || o.Kind == streamop.Reset:
		return fmt.Errorf("%v of stream %q at LSN %d, want %d to %d", o.Kind, st.name, o.LSN, lowest, next)
	case o.LSN < st.first || o.LSN > next && uint64(o.LSN-next) > min(t.lost, uint64(t.applied)-uint64(t.records)):
		t.reset(st, o.LSN)
	case o.LSN < next:
		t.back(st, o.LSN)
	default:
		t.pushUnknown(st, o.LSN)
	}
	return nil
}

func (t *table) describe(known *Stream, pos LSN, o *op) error {
	if known != nil && (t.lost == 0 || !t.nameless[known.id]) {
		return nil // only a stream without its name needs another describe
	}
	d, err := streamop.DecodeDescription(o.Body)
	namesake := t.byName[d.Name]
	switch {
	case err != nil || known != nil && known == namesake:
		return err
	case o.LSN == 0 || o.Arg < o.LSN || o.Arg-o.LSN > pos-LSN(t.records): // each record has had a position
		return fmt.Errorf("stream %q cannot have the LSNs from %d to below %d", d.Name, o.LSN, o.Arg)
	case namesake != nil && !t.lenient:
		return fmt.Errorf("two streams have the name %q", d.Name)
	case known != nil:
		t.delete(known)
	}
	st := t.create(o.Stream, d, o.LSN)
	st.createdAt = pos
	t.pushUnknown(st, o.Arg)
	return nil
}

func (t *table) create(id uint64, d streamop.Description, first LSN) *Stream {
	if old := t.byName[d.Name]; old != nil { // its delete is lost
		t.delete(old)
	}
	st := &Stream{set: t.set, id: id, name: d.Name, state: state{first: first, meta: cloneMeta(d.Meta), rewinds: d.Rewinds}}
	t.byID[id], t.byName[st.name], t.all = st, st, append(t.all, st)
	t.described += st.describeBytes()
	if isLostName(st.name, id) {
		t.nameless[id] = true
	}
	return st
}

func (st *Stream) describeBytes() int64 { return int64(opBytes + len(st.name) + len(st.meta)) }

func (t *table) delete(st *Stream) {
	t.keep(st, st.places.len, st.places.len)
	t.described -= st.describeBytes()
	t.dropped += st.describeBytes()
	st.meta, st.deleted = nil, true
	delete(t.byID, st.id)
	delete(t.byName, st.name)
	delete(t.nameless, st.id)
	if len(t.all) > 2*len(t.byID) {
		t.all = slices.DeleteFunc(slices.Clone(t.all), func(st *Stream) bool { return st.deleted })
	}
	st.wake()
}

func (t *table) push(st *Stream, p place) {
	st.places.push(p)
	t.count(1, int64(p.Size))
}

// pushUnknown adds records without a position, until the next LSN of st is next.
func (t *table) pushUnknown(st *Stream, next LSN) {
	for st.next() < next {
		t.push(st, place{})
	}
}

func (t *table) count(records int, bytes int64) {
	t.records += int64(records)
	t.bytes += bytes
}

// keep drops all records of st except for those with an index in [from, to).
func (t *table) keep(st *Stream, from, to int) {
	records := st.places.len - (to - from)
	bytes := st.places.keep(from, to)
	st.first += LSN(from)
	t.count(-records, -bytes)
	t.dropped += bytes + t.perOp()*int64(records)
}

func (t *table) back(st *Stream, next LSN) {
	t.keep(st, 0, int(next-st.first))
	st.rewinds++
	st.rewind(next, false)
	st.proof.truncateBack(next - 1)
}

func (t *table) reset(st *Stream, next LSN) {
	t.keep(st, 0, 0)
	st.first = next
	st.rewinds++
	st.rewind(next, true)
	st.proof = proof{}
}

// move gives a record its new position. The stream may have dropped or replaced the record since
// the set copied it. Then its old position is gone from the table, and the copy is dead.
func (t *table) move(st *Stream, pos LSN, o *op) {
	if o.LSN < st.first || o.LSN >= st.next() {
		return
	}
	at := int(o.LSN - st.first)
	if p := st.places.at(at); p.Pos == o.Arg {
		p.Pos = pos
		st.places.set(at, p)
		st.proof.noteMove(o.LSN, o.Arg)
	}
}

// fill supplies the positions that are unknown since the describe of st. A known position is of a
// later append, which may have replaced the record that o means.
func (t *table) fill(st *Stream, pos LSN, o *op) (err error) {
	if t.scratch, err = streamop.DecodePlaces(t.scratch[:0], o.Body); err != nil {
		return err
	}
	for i, p := range t.scratch {
		lsn := o.LSN + LSN(i)
		if p.Pos >= pos {
			return fmt.Errorf("record %d of stream %q is at position %d, want one below %d", lsn, st.name, p.Pos, pos)
		}
		if at := int(lsn - st.first); st.first <= lsn && lsn < st.next() && p.Pos != 0 && st.places.at(at).Pos == 0 {
			st.places.set(at, p)
			t.count(0, int64(p.Size))
		}
	}
	return nil
}
