package streams

import (
	"bytes"
	"errors"
	"math"

	"github.com/tidemark/tidemark/wal"
)

// This file lets a read-only set follow the writer.

// refresh applies the ops that the writer has added. If it cannot read them all, it loads the set
// again: the writer may have dropped them, or a recap may repeat a damaged one.
func (s *Set) refresh() {
	s.order.Lock()
	defer s.order.Unlock()
	if s.closed.Load() {
		return
	}
	err := s.readOn()
	if err != nil {
		err = s.reload(err)
	}
	s.mu.Lock()
	s.mu.viewErr = err
	s.mu.Unlock()
}

// readOn applies the new ops, a whole batch at a time. Requires order.
func (s *Set) readOn() error {
	var o op
	var batch journal
	r := s.order.reader
	if r == nil {
		return s.mu.viewErr // only refresh changes it
	}
	for last := s.log.LastLSN(); r.Next(); {
		record := r.Record()
		if err := o.Decode(record.Data); err != nil {
			return err
		}
		if batch.add(&o); record.More {
			continue
		}
		s.mu.Lock()
		err := batch.apply(&s.mu.table, math.MaxUint64)
		s.mu.Unlock()
		if batch.discard(batch.applied, 0); err != nil || record.LSN >= last {
			return err
		}
	}
	return r.Err()
}

// reload replaces the table. cause is why the old one cannot go on. Requires order, except in Open.
func (s *Set) reload(cause error) error {
	s.order.reader = nil
	for {
		meta := s.log.Meta()
		l, err := s.load()
		if err == nil {
			s.order.reader, err = s.log.NewReader(l.applied + 1)
		}
		if err == nil {
			s.mu.Lock()
			s.adopt(&l.table, !errors.Is(cause, wal.ErrTruncated))
			s.mu.Unlock()
			return nil
		}
		if bytes.Equal(meta, s.log.Meta()) { // otherwise the writer may have dropped what load needed
			return err
		}
	}
}

// adopt makes t the table of s. The streams that callers have get their states from t. If another
// log may have replaced the old one, all readers end. Requires mu.
func (s *Set) adopt(t *table, replaced bool) {
	for i, fresh := range t.all {
		st := s.mu.byID[fresh.id]
		if fresh.deleted || st == nil || st.name != fresh.name {
			continue
		}
		if replaced || st.rewinds != fresh.rewinds {
			st.rewind(min(st.first, fresh.first), true)
		}
		st.state = fresh.state
		t.all[i], t.byID[st.id], t.byName[st.name] = st, st, st
		st.wake()
	}
	for _, st := range s.mu.byID {
		if t.byID[st.id] != st {
			s.mu.delete(st)
		}
	}
	s.mu.table = *t
}
