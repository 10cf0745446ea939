package streams

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/tidemark/tidemark/internal/format/codec"
	"github.com/tidemark/tidemark/internal/format/streamop"
	"github.com/tidemark/tidemark/wal"
)

// Read appends the data of record lsn to dst and returns the result, which belongs to the caller.
// After an error it returns dst.
//
// The errors are those of [wal.Log.Read], and [ErrDeleted]. The LSN in a [wal.CorruptError] is a
// position.
func (st *Stream) Read(lsn LSN, dst []byte) ([]byte, error) {
	var o op
	data := dst
	if st.set.readOnly {
		st.set.refresh()
	}
	err := st.read(lsn, nil, &o, func(p place) (err error) {
		defer st.set.confirm()
		if data, err = st.set.log.Read(p.Pos, dst); err != nil {
			return err
		}
		return st.set.decode(p.Pos, data[len(dst):], &o)
	})
	if err != nil {
		return dst, err
	}
	if o.Method != 0 {
		buf := codec.Borrow()
		defer buf.Return()
		if o.Body, err = st.expand(buf, lsn, &o); err != nil {
			return dst, err
		}
	}
	return append(data[:len(dst)], o.Body...), nil
}

// confirm follows each read of the log. A read-only set so learns whether the writer has moved the record, or replaced the log.
func (s *Set) confirm() {
	if s.readOnly {
		s.refresh()
	}
}

// read finds record lsn, and calls fetch, which sets o to the op at that place and then calls confirm. If that fails, the
// set may have moved the record meanwhile, so read looks again. r is the loop that reads, or nil.
func (st *Stream) read(lsn LSN, r *reader, o *op, fetch func(place) error) error {
	s := st.set
	var tried place
	var failed error
	for {
		s.lock()
		p, err := st.locate(lsn, r)
		losses, stale := s.losses.Load(), s.mu.viewErr
		s.mu.Unlock()
		switch {
		case err != nil:
			return st.fail(err)
		case p.Pos == 0:
			return st.failAt(lsn, s.corrupt(0, "the record is lost"))
		case p != tried:
		case stale != nil:
			return st.failAt(lsn, stale)
		case errors.Is(failed, wal.ErrTruncated):
			return st.failAt(lsn, s.corrupt(p.Pos, "the record was damaged, and its segment is gone"))
		default:
			return st.failAt(lsn, failed)
		}
		if tried, failed = p, fetch(p); failed == nil {
			failed = st.verify(lsn, p, o)
		}
		if s.readOnly && s.losses.Load() != losses { // another log may have had a record at p
			tried = place{}
			continue
		}
		if failed == nil {
			return nil
		}
	}
}

// verify returns an error unless o, which is at p, has record lsn of st.
func (st *Stream) verify(lsn LSN, p place, o *op) error {
	if o.Stream == st.id && o.LSN == lsn && (o.Kind == streamop.Append || o.Kind == streamop.Move) {
		return nil
	}
	return st.set.corrupt(p.Pos, fmt.Sprintf("%v of stream %d at LSN %d, want a record of stream %d", o.Kind, o.Stream, o.LSN, st.id))
}

// locate returns the place of record lsn. r is the loop that reads it, or nil. Requires mu.
func (st *Stream) locate(lsn LSN, r *reader) (place, error) {
	if err := st.reaches(lsn, r); err != nil {
		return place{}, err
	}
	if lsn == st.next() || r != nil && r.lacksProof(lsn) {
		return place{}, cmp.Or(st.set.mu.viewErr, above(lsn, lsn-1))
	}
	at := int(lsn - st.first)
	if r != nil { // from here on, a truncation of this record ends the loop
		r.next, r.read, r.more = lsn+1, true, at+1 < st.places.len && st.places.at(at+1).Joined
	}
	return st.places.at(at), nil
}

// reaches returns an error unless st has record lsn, or the next append gets that LSN. Requires mu.
func (st *Stream) reaches(lsn LSN, r *reader) error {
	switch {
	case st.set.closed.Load():
		return wal.ErrClosed
	case st.deleted:
		return ErrDeleted
	case r != nil && r.rewound != nil:
		return r.rewound
	case lsn < st.first:
		return below(lsn, st.first)
	case lsn > st.next():
		return cmp.Or(st.set.mu.viewErr, above(lsn, st.next()-1))
	}
	return nil
}

// Records returns an iterator over the records from the given LSN to the one that is the last when
// the loop begins. It works like [wal.Log.Records], and may also end with [ErrDeleted]. Data is
// valid until the next step. More says that the next record of this stream is of the same batch.
func (st *Stream) Records(from LSN) iter.Seq2[wal.Record, error] {
	return func(yield func(wal.Record, error) bool) {
		r, end, err := st.newReader(from)
		if err == nil {
			defer r.close()
		}
		for lsn := from; err == nil && lsn < end; lsn++ {
			var record wal.Record
			if record, err = r.record(context.Background(), lsn); err == nil && !yield(record, nil) {
				return
			}
			if errors.Is(err, wal.ErrNotFound) { // a truncation has dropped records that the loop has not read
				return
			}
		}
		if err != nil {
			yield(wal.Record{}, err)
		}
	}
}

// reader is a loop over the records of a stream.
type reader struct {
	stream *Stream
	fetcher
	op    op
	plain codec.Buffer  // has the last record, if that was compressed
	news  chan struct{} // holds one: the stream has changed; nil: the loop does not wait

	onlyDurable bool // the loop follows a read-only set, and stops at DurableLSN
	bufferEnd   LSN  // the fetcher has the positions below it in memory: see fetchUntil

	// Under Set.mu.
	next    LSN
	read    bool  // the loop has read a record
	more    bool  // wal.Record.More of the last one
	rewound error // the stream has dropped records below next
}

// newReader returns a reader, and the LSN after the last record.
func (st *Stream) newReader(from LSN) (r *reader, end LSN, err error) {
	st.set.look()
	defer st.set.mu.Unlock()
	r, err = st.addReader(from)
	return r, st.next(), err
}

// addReader requires mu.
func (st *Stream) addReader(from LSN) (*reader, error) {
	if err := st.reaches(from, nil); err != nil {
		return nil, st.fail(err)
	}
	r := &reader{stream: st, fetcher: fetcher{set: st.set}, next: from}
	st.readers = append(st.readers, r)
	return r, nil
}

func (r *reader) close() {
	st := r.stream
	st.set.mu.Lock()
	defer st.set.mu.Unlock()
	at := slices.Index(st.readers, r)
	if st.readers = slices.Delete(st.readers, at, at+1); len(st.readers) == 0 {
		st.readers = nil
	}
}

// record returns record lsn. After the error of ctx, only close may be called.
func (r *reader) record(ctx context.Context, lsn LSN) (wal.Record, error) {
	if err := r.stream.read(lsn, r, &r.op, func(p place) error { return r.fetchUntil(ctx, p) }); err != nil {
		return wal.Record{}, cmp.Or(ctx.Err(), err)
	}
	data, err := r.stream.expand(&r.plain, lsn, &r.op)
	if err != nil {
		return wal.Record{}, err
	}
	return wal.Record{LSN: lsn, Data: data, More: r.more}, nil
}

// rewind ends the loops that have passed next, which is now the next LSN of st. With all, it also
// ends those that have read any record. Requires mu.
func (st *Stream) rewind(next LSN, all bool) {
	for _, r := range st.readers {
		if r.rewound == nil && (next < r.next || all && r.read) {
			r.rewound = fmt.Errorf("%w: the next LSN was %d, the stream went on at %d", wal.ErrRewound, r.next, next)
		}
	}
	st.wake()
}

// fetcher reads ops from the log. If they are close together, it reads many with one call of the
// file system.
type fetcher struct {
	set    *Set
	reader *wal.Reader
	next   LSN    // the position that reader reads next; 0: it must seek
	buf    []byte // for a record that reader has not found

	hole *wal.UnreadableError // the last one, since each read of a bad sector may take seconds
}

// nearBytes is about how many bytes of other ops a fetcher passes instead of seeking.
const nearBytes = 4 << 10

// fetch sets o to the op at p. Its body is valid until the next call.
func (f *fetcher) fetch(p place, o *op) (err error) {
	if h := f.hole; h != nil && h.LSN <= p.Pos && p.Pos < h.Next {
		return h
	}
	switch {
	case f.reader == nil:
		f.reader, err = f.set.log.NewReader(p.Pos)
	case f.next == 0 || p.Pos < f.next || p.Pos-f.next > LSN(nearBytes/(p.Size+256)):
		err = f.reader.Seek(p.Pos)
	}
	if err == nil && f.readUpTo(p.Pos) {
		return f.set.decode(p.Pos, f.reader.Record().Data, o)
	}
	// The error may be of another record.
	f.next = 0
	if f.buf, err = f.set.log.Read(p.Pos, f.buf[:0]); err != nil {
		errors.As(err, &f.hole)
		return err
	}
	return f.set.decode(p.Pos, f.buf, o)
}

// readUpTo reports whether the reader has come to the record at pos.
func (f *fetcher) readUpTo(pos LSN) bool {
	for f.reader.Next() {
		if f.reader.Record().LSN == pos {
			f.next = pos + 1
			return true
		}
	}
	f.next = 0
	return false
}

func (s *Set) decode(pos LSN, record []byte, o *op) error {
	if err := o.Decode(record); err != nil {
		return s.corrupt(pos, err.Error())
	}
	return nil
}
