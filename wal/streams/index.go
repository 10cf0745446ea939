package streams

import (
	"context"
	"iter"

	"github.com/tidemark/tidemark/internal/format/streamop"
)

// This file writes the index: a describe and places for each stream. Replay then needs no op from
// before the index, so Open reads less, and the log may drop them.
//
// Appends go on meanwhile. Replay ignores the ops of a stream until its describe, which has their
// result, and applies the later ones as usual.

// indexStep returns about how many bytes of the index one append to the log has. Under a heavy load
// the steps are larger, since each waits for the sync of a caller.
func (s *Set) indexStep() int {
	if s.cleaner.pace.patience() > 0 {
		return 128 << 10
	}
	return 32 << 10
}

// saveIndex writes an index, and makes its beginning the start of the set. After an error the old
// start stays. Requires cleaner.working.
func (s *Set) saveIndex(ctx context.Context, kept bool) error {
	s.lock()
	start, all := s.mu.applied+1, s.mu.all
	s.mu.Unlock()
	if err := s.describeAll(ctx, all, kept); err != nil {
		return err
	}
	var ops opList
	for r := range s.runs(all) { // after the describes are visible, so no place is older than they are
		ops.addPlaces(r)
		if ops.size() >= s.indexStep() {
			if err := s.flush(ctx, &ops, kept); err != nil {
				return err
			}
		}
	}
	if err := s.flush(ctx, &ops, kept); err != nil {
		return err
	}
	if err := s.recap(ctx, start, kept); err != nil { // the commit point
		return err
	}
	s.cleaner.fragile = false
	return nil
}

func (l *opList) addPlaces(r run) {
	l.add(op{Kind: streamop.Places, Stream: r.stream.id, LSN: r.first}, streamop.AppendPlaces(l.bodies, r.places))
}

// describeAll describes the streams as they are after all accepted ops. If the log loses one of
// these ops, it loses the describe too.
func (s *Set) describeAll(ctx context.Context, all []*Stream, kept bool) error {
	for len(all) > 0 {
		n := 0
		err := s.step(kept, func(d *draft) {
			s.lock()
			defer s.mu.Unlock()
			metas, ops := s.journal.queuedMetas(), opList{}
			for n = 0; n < len(all) && ops.size() < s.indexStep(); n++ {
				st := all[n]
				meta, queued := metas[st.id]
				if !queued {
					meta = st.meta
				}
				if b := st.accepted(); !b.deleted {
					ops.add(op{Kind: streamop.Describe, Stream: st.id, LSN: b.first, Arg: b.next},
						streamop.Description{Rewinds: b.rewinds, Name: st.name, Meta: meta}.Append(ops.bodies))
				}
			}
			d.ops = append(d.ops, ops.ops...)
		})
		if err == nil {
			err = s.pause(ctx, kept)
		}
		if err != nil {
			return err
		}
		all = all[n:]
	}
	return nil
}

// queuedMetas returns the newest meta of each stream among the ops that are not applied.
func (j *journal) queuedMetas() map[uint64][]byte {
	var o op
	metas := map[uint64][]byte{}
	for rest := j.ops[j.applied:]; len(rest) > 0; {
		if rest, _ = o.DecodeBrief(rest); o.Kind == streamop.Meta {
			metas[o.Stream] = o.Body
		}
	}
	return metas
}

// run has the places of some consecutive records of a stream.
type run struct {
	stream *Stream
	first  LSN
	places []place // valid until the next step
}

const runLen = 1024

// runs returns an iterator over the places of the streams. It has every record that is live from
// the beginning of the loop to its end. The body of the loop runs without a lock.
func (s *Set) runs(all []*Stream) iter.Seq[run] {
	return func(yield func(run) bool) {
		var buf []place
		for _, st := range all {
			for lsn, end := LSN(0), ^LSN(0); lsn < end; lsn += LSN(len(buf)) {
				s.lock()
				lsn, end, buf = max(lsn, st.first), min(end, st.next()), buf[:0]
				for at := lsn; at < end && len(buf) < runLen; at++ {
					buf = append(buf, st.places.at(int(at-st.first)))
				}
				s.mu.Unlock()
				if len(buf) > 0 && !yield(run{st, lsn, buf}) {
					return
				}
			}
		}
	}
}
